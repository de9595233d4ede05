/** The callers that wait for a listed group to open on this host, such as `createGroup` and `locate`. */

import { type Outcome, RaftError } from "../../api/errors.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { GiveUp } from "../../group/outcomes.js";
import type { AbortableCall, Interruption } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { isRemoved, type Root } from "../common/host-view.js";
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

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  /** The group, if opening it has ended, even with a refusal. */
  readonly opened: (group: number) => HostedGroup<Machine> | null;
  readonly isClosed: () => boolean;
  /** Why a group is not open yet, phrased to follow "the group exists, but". */
  readonly reasonForDelay: (group: number) => string;
}

type Result<Machine extends StateMachine> = HostedGroup<Machine> | Failure;

export class OpenWaiters<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #byGroup = new Map<number, Set<(result: Result<Machine>) => void>>();

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
  }

  /** `outcome` is that of the caller's own call, for the error if the group does not open. */
  *whenOpen(call: AbortableCall, group: number, outcome: Outcome): Task<HostedGroup<Machine>> {
    const { root, opened, isClosed } = this.#parts;
    const hosted = opened(group);
    const known = isClosed() ? CLOSED : isRemoved(root, group) ? REMOVED : hosted && resultOf(hosted);
    const explain = (cause: Interruption): RaftError => errorOf(cause === "timeout" ? this.#timedOut(group) : ABORTED, outcome);
    const result =
      known ?? (yield* call.wait<Result<Machine>>((done) => this.#listen(group, (each) => done(null, each)), { explain }));
    if ("node" in result) return result;
    throw errorOf(result, outcome);
  }

  #listen(group: number, listener: (result: Result<Machine>) => void): GiveUp {
    const listeners = this.#byGroup.getOrInsertComputed(group, () => new Set()).add(listener);
    return () => {
      if (listeners.delete(listener) && listeners.size === 0 && this.#byGroup.get(group) === listeners)
        this.#byGroup.delete(group);
    };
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

  #settleAll(group: number, result: Result<Machine>): void {
    const listeners = this.#byGroup.get(group) ?? [];
    this.#byGroup.delete(group);
    for (const listener of listeners) listener(result);
  }
}

function resultOf<Machine extends StateMachine>(hosted: HostedGroup<Machine>): Result<Machine> {
  const { refusal, record } = hosted;
  if (refusal === null) return hosted;
  const message = `the group "${record.name}" exists, but cannot be opened on this node: ${refusal}`;
  return { code: "failed", message, retry: "elsewhere" };
}

function errorOf({ code, message, retry, subject }: Failure, outcome: Outcome): RaftError {
  return new RaftError(code, message, { outcome, retry, ...subject });
}
