/** The groups that a host has opened, the nodes of the others, and the callers that wait for a group to open. */
import type { Index, Micros } from "../../core/types.js";
import { type Outcome, RaftError } from "../api/errors.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { type GiveUp, groupRemoved, type Settle, settleNow } from "../group/outcomes.js";
import { memberId } from "../member-id.js";
import { perform, type Task } from "../task.js";
import { ForeignNodes, type HoldWeakly } from "./foreign-nodes.js";
import { type GroupRecord, markOf } from "./group-files.js";
import type { HostView } from "./host-view.js";

/** @internal The local replica of a group. */
export interface HostedGroup<Machine extends StateMachine> {
  readonly record: GroupRecord;
  readonly node: Group<Machine>;
  /** A group that was removed is `ending`, and the host no longer lists it. */
  state: "opening" | "open" | "ending";
  /** Why it could not be opened. */
  refusal: string | null;
}

export type SettleGroup<Machine extends StateMachine> = Settle<HostedGroup<Machine>>;

type NewNode<Machine extends StateMachine> = (record: GroupRecord, isForeign: boolean) => Group<Machine>;

/** Why a caller's group did not open. Only the caller knows whether its own call has taken effect. */
type Failure = (outcome: Outcome) => RaftError;
type Waiter<Machine extends StateMachine> = (result: HostedGroup<Machine> | Failure) => void;

const failure =
  (code: RaftError["code"], message: string, retry: RaftError["retry"], subject = {}): Failure =>
  (outcome) =>
    new RaftError(code, message, { outcome, retry, ...subject });

const CLOSED = failure("closed", "the host was closed before it had started the group", "elsewhere");
const ABORTED = failure("aborted", "the group exists, but the signal was aborted before this host had started it", "now");
const REMOVED = failure("failed", "the group was created, but has since been removed", "never", { reason: "groupNotFound" });

export class LocalGroups<Machine extends StateMachine> {
  readonly #host: Pick<HostView, "census" | "root">;
  readonly #newNode: NewNode<Machine>;
  readonly foreign: ForeignNodes<Machine>;
  readonly #byNumber = new Map<number, HostedGroup<Machine>>();
  /** After a restart, a removed group and its successor can both be open until the list has caught up. The newer one has the name. */
  readonly #byName = new Map<string, HostedGroup<Machine>>();
  readonly #waiting = new Map<number, Set<Waiter<Machine>>>();
  #standIn: string | undefined;
  /** Why the last attempt to start a group failed, while a caller waits for it. */
  readonly #obstacles = new Map<number, string>();
  /** The removal marker that startup has found. */
  startupMarker: Index = 0;
  isClosed = false;

  constructor(host: Pick<HostView, "census" | "root">, newNode: NewNode<Machine>, holdWeakly: HoldWeakly) {
    this.#host = host;
    this.#newNode = newNode;
    this.foreign = new ForeignNodes((record) => newNode(record, true), holdWeakly);
  }

  get all(): Iterable<HostedGroup<Machine>> {
    return this.#byNumber.values();
  }

  get(group: number): HostedGroup<Machine> | undefined {
    return this.#byNumber.get(group);
  }

  /** Looking at a group never opens it. A group that this host must open is unknown until it has begun to. */
  find(name: string): HostedGroup<Machine> | null {
    const hosted = this.#byName.get(name);
    if (hosted !== undefined) return hosted;
    const record = this.#host.root.running?.runner.machine.find(name) ?? null;
    return record !== null && this.isForeign(record) ? this.#foreignGroup(record) : null;
  }

  /** The listed groups of which this host has only the record. */
  *foreignRecords(): Iterable<GroupRecord> {
    for (const record of this.#host.root.running?.runner.machine.groups ?? [])
      if (this.isForeign(record) && !this.#byName.has(record.name)) yield record;
  }

  isForeign(record: GroupRecord): boolean {
    return !this.#byNumber.has(record.group) && !this.isInitialMember(record);
  }

  /** The host that restores a group counts too. Its stand-in has its incarnation (restore-group.ts). */
  isInitialMember({ founding }: GroupRecord): boolean {
    const { running, storage } = this.#host.root;
    this.#standIn ??= memberId("", storage?.incarnation ?? 0n);
    return founding.members.some(({ id }) => id === running?.raft.id || id === this.#standIn);
  }

  #foreignGroup(record: GroupRecord): HostedGroup<Machine> {
    const node = this.foreign.get(record);
    const { failure: hostFailure } = this.#host.root;
    if (this.isClosed) node.close(() => undefined);
    else if (hostFailure !== null) node.fail(hostFailure);
    return { record, node, state: "open", refusal: null };
  }

  /** True after a restart, while the list may still have groups whose removal this host has confirmed. */
  get isListStale(): boolean {
    return this.startupMarker > (this.#host.root.running?.runner.machine.knownThrough ?? 0);
  }

  isRemoved(group: number): boolean {
    return this.#host.root.running?.runner.machine.hasRemoved(group) === true;
  }

  /** Adds a node that is not open yet. */
  add(record: GroupRecord, isForeign = false): HostedGroup<Machine> {
    const { group, name } = record;
    const node = this.foreign.take(group) ?? this.#newNode(record, isForeign);
    const hosted: HostedGroup<Machine> = { record, node, state: "opening", refusal: null };
    // A restored group is opened a second time.
    const previous = this.#byNumber.get(group);
    if (previous !== undefined) this.forget(previous);
    this.#host.census.add(hosted.node);
    this.#byNumber.set(group, hosted);
    if (group > (this.#byName.get(name)?.record.group ?? 0)) this.#byName.set(name, hosted);
    return hosted;
  }

  forget(hosted: HostedGroup<Machine>): void {
    const { group, name } = hosted.record;
    if (this.#byName.get(name) === hosted) this.#byName.delete(name);
    this.#byNumber.delete(group);
    this.#host.census.delete(hosted.node);
  }

  /** Hides and stops a group that was removed. Returns its node, which must still be closed. */
  end(group: number): Group<Machine> | null {
    const hosted = this.#byNumber.get(group);
    if (hosted === undefined) return null;
    hosted.state = "ending";
    this.forget(hosted);
    hosted.node.discard(groupRemoved(hosted.record.name));
    return hosted.node;
  }

  /** A group that fails to open does not affect the others. */
  *open(hosted: HostedGroup<Machine>): Task<void> {
    const { node, record } = hosted;
    if (this.isClosed || hosted.state === "ending") return;
    yield* perform((done) =>
      node.open((error) => {
        if (hosted.state === "opening") {
          hosted.state = "open";
          hosted.refusal = error?.message ?? null;
          if (error !== null) this.#host.root.warning(`group "${record.name}" cannot be opened on this node: ${error.message}`);
          this.settleWaiting(hosted);
        }
        done(null);
      }),
    );
  }

  /** `outcome` is that of the caller's call, if the group does not open. */
  whenOpen(group: number, expiresAt: Micros, outcome: Outcome, settle: SettleGroup<Machine>): GiveUp | null {
    const finish: Waiter<Machine> = (result) =>
      typeof result === "function" ? settleNow(settle, result(outcome)) : settle(null, result);
    const hosted = this.#byNumber.get(group);
    const record = this.#host.root.running?.runner.machine.get(group);
    const foreign = record !== undefined && this.isForeign(record) ? this.#foreignGroup(record) : null;
    const opened = hosted?.state === "open" ? resultOf(hosted) : foreign;
    const known = this.isClosed ? CLOSED : this.isRemoved(group) ? REMOVED : opened;
    if (known !== null) {
      finish(known);
      return null;
    }
    const { clock } = this.#host.root;
    const waiters = this.#waiting.get(group) ?? new Set();
    const waiter: Waiter<Machine> = (result) => {
      if (!waiters.delete(waiter)) return;
      if (waiters.size === 0) for (const byGroup of [this.#waiting, this.#obstacles]) byGroup.delete(group);
      clock.clearTimer(timer);
      finish(result);
    };
    const timer = clock.setTimer(expiresAt, () => waiter(this.#timedOut(group)));
    this.#waiting.set(group, waiters.add(waiter));
    return () => waiter(ABORTED);
  }

  explain(records: readonly GroupRecord[], obstacle: string): void {
    for (const { group } of records) if (this.#waiting.has(group)) this.#obstacles.set(group, obstacle);
  }

  #timedOut(group: number): Failure {
    const stale = `its list of groups has not reached the removal marker ${markOf(this.startupMarker)}. If that marker was copied from another directory, stop the host and move it aside`;
    const why = this.#obstacles.get(group) ?? (this.isListStale ? stale : "see its warnings");
    return failure("timeout", `the group exists, but this host has not been able to start it yet: ${why}`, "now");
  }

  settleWaiting(hosted: HostedGroup<Machine>): void {
    this.#settle(hosted.record.group, resultOf(hosted));
  }

  /** Fails the callers whose groups were removed before they could start here. */
  settleRemoved(): void {
    for (const group of this.#waiting.keys()) if (this.isRemoved(group)) this.#settle(group, REMOVED);
  }

  close(): void {
    this.isClosed = true;
    for (const node of this.foreign.all) node.close(() => undefined);
    for (const group of this.#waiting.keys()) this.#settle(group, CLOSED);
  }

  #settle(group: number, result: HostedGroup<Machine> | Failure): void {
    for (const waiter of [...(this.#waiting.get(group) ?? [])]) waiter(result);
  }
}

function resultOf<Machine extends StateMachine>(hosted: HostedGroup<Machine>): HostedGroup<Machine> | Failure {
  const { refusal, record } = hosted;
  if (refusal === null) return hosted;
  return failure("failed", `the group "${record.name}" exists, but cannot be opened on this node: ${refusal}`, "elsewhere");
}
