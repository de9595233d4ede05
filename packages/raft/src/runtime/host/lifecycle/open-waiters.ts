/** The callers that wait for a listed group to open on this host, such as `createGroup` and `locate`. */
import type { Micros } from "../../../core/types.js";
import { type Outcome, RaftError } from "../../api/errors.js";
import type { StateMachine } from "../../api/state-machine.js";
import { type GiveUp, type Settle, settleNow } from "../../group/outcomes.js";
import { type Timer, Timers } from "../../timers.js";
import { isRemoved, type Root } from "../host-view.js";
import type { HostedGroup } from "./local-groups.js";

/** Why a group did not open. It becomes a RaftError with the `outcome` of each caller. */
interface Failure extends Pick<RaftError, "code" | "message" | "retry"> {
  readonly subject?: { readonly reason: "groupNotFound" };
}

const CLOSED: Failure = { code: "closed", message: "the host was closed before it had started the group", retry: "elsewhere" };
const ABORTED: Failure = {
  code: "aborted",
  message: "the group exists, but the signal was aborted before this host had started it",
  retry: "now",
};
const REMOVED: Failure = {
  code: "failed",
  message: "the group was created, but has since been removed",
  retry: "never",
  subject: { reason: "groupNotFound" },
};

interface Waiter<Machine extends StateMachine> {
  readonly group: number;
  readonly outcome: Outcome;
  readonly settle: Settle<HostedGroup<Machine>>;
  readonly timeout: Timer;
}

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  /** The group, if opening it has ended, even with a refusal. */
  readonly opened: (group: number) => HostedGroup<Machine> | null;
  readonly isClosed: () => boolean;
  /** Why a group is not open yet, phrased to follow "the group exists, but". */
  readonly reasonForDelay: (group: number) => string;
}

export class OpenWaiters<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #timers: Timers;
  readonly #byGroup = new Map<number, Set<Waiter<Machine>>>();

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    this.#timers = new Timers(parts.root.clock);
  }

  /** `outcome` is that of the caller's own call, for the error if the group does not open. */
  whenOpen(group: number, expiresAt: Micros, outcome: Outcome, settle: Settle<HostedGroup<Machine>>): GiveUp | null {
    const { root, opened, isClosed } = this.#parts;
    if (isClosed()) return settleNow(settle, errorOf(CLOSED, outcome));
    if (isRemoved(root, group)) return settleNow(settle, errorOf(REMOVED, outcome));
    const waiter = { group, outcome, settle, timeout: this.#timers.create() };
    this.#byGroup.getOrInsertComputed(group, () => new Set()).add(waiter);
    const hosted = opened(group);
    if (hosted !== null) {
      this.#settle(waiter, resultOf(hosted));
      return null;
    }
    waiter.timeout.startAt(expiresAt, () => this.#settle(waiter, this.#timedOut(group)));
    return () => this.#settle(waiter, ABORTED);
  }

  /** A group has opened, or has a `refusal`. */
  settleOpened(hosted: HostedGroup<Machine>): void {
    this.#settleAll(hosted.record.group, resultOf(hosted));
  }

  /** Fails the callers whose groups were removed before they could start here. */
  settleRemoved(): void {
    for (const group of this.#byGroup.keys()) if (isRemoved(this.#parts.root, group)) this.#settleAll(group, REMOVED);
  }

  settleClosed(): void {
    for (const group of this.#byGroup.keys()) this.#settleAll(group, CLOSED);
  }

  #timedOut(group: number): Failure {
    return { code: "timeout", message: `the group exists, but ${this.#parts.reasonForDelay(group)}`, retry: "now" };
  }

  #settleAll(group: number, result: HostedGroup<Machine> | Failure): void {
    for (const waiter of [...(this.#byGroup.get(group) ?? [])]) this.#settle(waiter, result);
  }

  /** Ignores a waiter that has already been settled. */
  #settle(waiter: Waiter<Machine>, result: HostedGroup<Machine> | Failure): void {
    const { group, outcome, settle, timeout } = waiter;
    const waiters = this.#byGroup.get(group);
    if (waiters?.delete(waiter) !== true) return;
    if (waiters.size === 0) this.#byGroup.delete(group);
    timeout.cancel();
    if ("node" in result) settle(null, result);
    else settle(errorOf(result, outcome), null);
  }
}

function resultOf<Machine extends StateMachine>(hosted: HostedGroup<Machine>): HostedGroup<Machine> | Failure {
  const { refusal, record } = hosted;
  if (refusal === null) return hosted;
  const message = `the group "${record.name}" exists, but cannot be opened on this node: ${refusal}`;
  return { code: "failed", message, retry: "elsewhere" };
}

function errorOf({ code, message, retry, subject }: Failure, outcome: Outcome): RaftError {
  return new RaftError(code, message, { outcome, retry, ...subject });
}
