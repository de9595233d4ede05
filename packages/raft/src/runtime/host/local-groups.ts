/** The groups that a host has a node for, and the callers that wait for one to open. */
import type { Micros } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { type Settle, unknownOutcome } from "../group/outcomes.js";
import type { Clock } from "../ports.js";
import { perform, type Task } from "../task.js";
import type { GroupCensus } from "./group-census.js";
import type { GroupRecord } from "./group-files.js";

/** @internal The local replica of a group. */
export interface HostedGroup<Machine extends StateMachine> {
  readonly record: GroupRecord;
  readonly node: Group<Machine>;
  state: "opening" | "open" | "ending";
  /** Why it could not be opened. */
  refusal: string | null;
}

export type SettleGroup<Machine extends StateMachine> = Settle<HostedGroup<Machine>>;

interface Parts<Machine extends StateMachine> {
  readonly clock: Clock;
  readonly census: GroupCensus;
  readonly newNode: (record: GroupRecord) => Group<Machine>;
  readonly warn: (message: string) => void;
  /** A group has opened or was forgotten, or a caller has begun to wait. */
  readonly onChange: (record?: GroupRecord) => void;
}

export class LocalGroups<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #groups = new Map<number, HostedGroup<Machine>>();
  /** The numbers of the groups with each name, oldest first. A name can be reused before its previous group is gone here. */
  readonly #numbersByName = new Map<string, readonly number[]>();
  /** Callers waiting until a group has opened locally, or has failed to. */
  readonly #waiting = new Set<{ readonly group: number; readonly settle: SettleGroup<Machine> }>();
  isClosed = false;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
  }

  get all(): Iterable<HostedGroup<Machine>> {
    return this.#groups.values();
  }

  get(group: number): HostedGroup<Machine> | undefined {
    return this.#groups.get(group);
  }

  find(name: string): HostedGroup<Machine> | null {
    for (const number of this.#numbersByName.get(name) ?? []) {
      const hosted = this.#groups.get(number);
      if (hosted !== undefined && hosted.state !== "ending") return hosted;
    }
    return null;
  }

  /** Adds a node that is not open yet. */
  add(record: GroupRecord): HostedGroup<Machine> {
    const { group, name } = record;
    const hosted: HostedGroup<Machine> = { record, node: this.#parts.newNode(record), state: "opening", refusal: null };
    // A restored group is opened a second time.
    if (this.#groups.has(group)) this.forget(record);
    this.#parts.census.add(hosted.node);
    this.#numbersByName.set(name, [...(this.#numbersByName.get(name) ?? []), group]);
    this.#groups.set(group, hosted);
    return hosted;
  }

  forget(record: GroupRecord): void {
    const { group, name } = record;
    const others = this.#numbersByName.get(name)?.filter((number) => number !== group) ?? [];
    if (others.length > 0) this.#numbersByName.set(name, others);
    else this.#numbersByName.delete(name);
    const hosted = this.#groups.get(group);
    if (hosted !== undefined) this.#parts.census.delete(hosted.node);
    this.#groups.delete(group);
    this.#parts.onChange(record);
  }

  /** A group that fails to open does not affect the others. */
  *open(hosted: HostedGroup<Machine>): Task<void> {
    const { node, record } = hosted;
    if (this.isClosed) return;
    yield* perform((done) =>
      node.open((error) => {
        hosted.refusal = error?.message ?? null;
        if (hosted.state === "opening") hosted.state = "open";
        if (error !== null) this.#parts.warn(`group "${record.name}" cannot be opened on this node: ${error.message}`);
        this.settleWaiting(hosted);
        done(null);
      }),
    );
    // It may have been removed while it was being opened.
    this.#parts.onChange();
  }

  whenOpen(group: number, expiresAt: Micros, settle: SettleGroup<Machine>): void {
    const hosted = this.#groups.get(group);
    if (this.isClosed) return settle(closedError(), null);
    if (hosted !== undefined && hosted.state !== "opening") return settleOpened(hosted, settle);
    const { clock } = this.#parts;
    const waiter = {
      group,
      settle: (error: RaftError | null, opened: HostedGroup<Machine> | null) => {
        clock.clearTimer(timer);
        this.#waiting.delete(waiter);
        settle(error, opened);
      },
    };
    const timer = clock.setTimer(expiresAt, () =>
      waiter.settle(
        executed("timeout", "the group was created, but this process has not been able to start it yet; see its warnings", "now"),
        null,
      ),
    );
    this.#waiting.add(waiter);
    this.#parts.onChange();
  }

  settleWaiting(hosted: HostedGroup<Machine>): void {
    for (const { group, settle } of [...this.#waiting]) if (group === hosted.record.group) settleOpened(hosted, settle);
  }

  /** Fails the callers whose groups were created and removed before they could start here. */
  settleRemoved(isRemoved: (group: number) => boolean): void {
    for (const { group, settle } of [...this.#waiting])
      if (isRemoved(group) && !this.#groups.has(group))
        settle(executed("failed", "the group was created, but has since been removed", "never"), null);
  }

  close(): void {
    this.isClosed = true;
    for (const { settle } of [...this.#waiting]) settle(closedError(), null);
  }
}

function settleOpened<Machine extends StateMachine>(hosted: HostedGroup<Machine>, settle: SettleGroup<Machine>): void {
  const { refusal, record } = hosted;
  if (refusal === null) settle(null, hosted);
  else
    settle(
      executed("failed", `the group "${record.name}" exists, but cannot be opened on this node: ${refusal}`, "elsewhere"),
      null,
    );
}

function executed(code: "timeout" | "failed", message: string, retry: RaftError["retry"]): RaftError {
  return new RaftError(code, message, { outcome: "executed", retry });
}

export function closedError(): RaftError {
  return unknownOutcome("closed", "the process was closed");
}
