/**
 * The groups that a host has opened, by number and by name. A listed group that it neither has opened nor must open is *foreign*,
 * and gets a node only if a program asks for it (foreign-nodes.ts). That includes a group that it has closed (group-closer.ts).
 */
import type { MemberId } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { groupRemoved } from "../../group/outcomes.js";
import type { FindGroup } from "../../process/data-directory.js";
import { perform, runTask, type Task } from "../../task.js";
import { Timers } from "../../timers.js";
import type { GroupCensus } from "../common/group-census.js";
import { listOf, ownIdOf, type Root } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import { lacksKind } from "../list/object-names.js";
import { standInId } from "../list/stand-in.js";
import { ForeignNodes, type HoldWeakly } from "./foreign-nodes.js";
import { fenceFileOf, isEmptied, type StoredTombstone } from "./group-files.js";
import { type GroupPhases, OPEN } from "./group-phases.js";
import { OpenWaiters } from "./open-waiters.js";
import type { RemovalFence } from "./removal-fence.js";

/** No group starts, and the host does not close, while it waits for `durable.destroy`. */
const DESTROY_WAIT_MICROS = 5_000_000;

export const STILL_DESTROYING = "its state machine's durable.destroy has not called done yet";

/** The local replica of a group. */
export interface HostedGroup<Machine extends StateMachine> {
  readonly record: GroupRecord;
  readonly node: Group<Machine>;
  /**
   * What callers see of this node, whereas the phase (group-phases.ts) says what the host has left to do for the group. It stays
   * `opening` in the phase `open` until `node.open` has called back, with or without a `refusal`. A removed group is `ending`.
   */
  state: "opening" | "open" | "ending";
  /** Why it could not be opened. */
  refusal: string | null;
}

/** Here, `isForeign` only means that this host is not an initial member, so the node starts as joining instead of founding. */
type NewNode<Machine extends StateMachine> = (record: GroupRecord, isForeign: boolean) => Group<Machine>;

interface Parts<Machine extends StateMachine> {
  readonly root: Root;
  readonly census: Pick<GroupCensus, "add" | "delete">;
  readonly phases: GroupPhases;
  readonly fence: Pick<RemovalFence, "atStartup">;
  readonly newNode: NewNode<Machine>;
  readonly holdWeakly: HoldWeakly;
  readonly kinds: ReadonlyMap<string, unknown>;
}

export class LocalGroups<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly foreign: ForeignNodes<Machine>;
  readonly waiters: OpenWaiters<Machine>;
  readonly #byNumber = new Map<number, HostedGroup<Machine>>();
  /** After a restart, a removed group and its successor can both be open until the list has caught up. The newer one has the name. */
  readonly #byName = new Map<string, HostedGroup<Machine>>();
  /** The tombstones in the groups' files. Each lasts as long as its file, whatever the phase, because every rewrite must keep it. */
  readonly tombstones = new Map<number, StoredTombstone>();
  /** The results of `durable.destroy` that no deletion has taken yet. One is undefined while its call is in progress. */
  readonly #destructions = new Map<number, { result?: Error | null }>();
  /** Computed on first use, because the directory's incarnation is not known before. */
  #ownStandIn: MemberId | undefined;
  #isClosed = false;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    this.foreign = new ForeignNodes((record) => parts.newNode(record, true), parts.holdWeakly);
    this.waiters = new OpenWaiters({
      root: parts.root,
      opened: (group) => this.#opened(group),
      isClosed: () => this.#isClosed,
      reasonForDelay: (group) => this.#reasonForDelay(group),
    });
  }

  get isClosed(): boolean {
    return this.#isClosed;
  }

  /** Group 0 holds the lock of the directory, so nothing may be written once it has stopped, or the host is closing. */
  get isStopped(): boolean {
    return this.#isClosed || this.#parts.root.hasStopped;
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
    const list = listOf(this.#parts.root);
    const record = list === "notStarted" ? null : list.find(name);
    return record !== null && this.isForeign(record) ? this.#foreignGroup(record) : null;
  }

  /** The listed groups of which this host has only the record. */
  *foreignRecords(): Iterable<GroupRecord> {
    const list = listOf(this.#parts.root);
    if (list === "notStarted") return;
    for (const record of list.groups) if (this.isForeign(record) && !this.#byName.has(record.name)) yield record;
  }

  isForeign(record: GroupRecord): boolean {
    return !this.#byNumber.has(record.group) && !this.startsAsMember(record);
  }

  /** Why this host cannot run an object, or null if it can, or the group is not an object. */
  missingKindOf({ kind }: GroupRecord): string | null {
    return kind === undefined || this.#parts.kinds.has(kind) ? null : lacksKind(kind);
  }

  /** False if the group's node is `joining` until it has loaded its log. */
  startsAsMember(record: GroupRecord): boolean {
    const { group } = record;
    return this.#parts.phases.closedReportOf(group) === null && !this.tombstones.has(group) && this.isInitialMember(record);
  }

  /** The host that restores a group counts too, although the group lists only its stand-in (../list/stand-in.ts). */
  isInitialMember({ founding }: GroupRecord): boolean {
    const { root } = this.#parts;
    if (root.storage !== null) this.#ownStandIn ??= standInId(root.storage.incarnation);
    return founding.members.some(({ id }) => id === ownIdOf(root) || id === this.#ownStandIn);
  }

  /** The group as `whenOpen` reports it, or null if the caller has to wait. A foreign group needs no opening. */
  #opened(group: number): HostedGroup<Machine> | null {
    const hosted = this.#byNumber.get(group);
    if (hosted !== undefined) return hosted.state === "open" ? hosted : null;
    const list = listOf(this.#parts.root);
    const record = list === "notStarted" ? undefined : list.get(group);
    return record !== undefined && this.isForeign(record) ? this.#foreignGroup(record) : null;
  }

  /** The node of a foreign group shares the fate of its host, even if it is created afterwards. */
  #foreignGroup(record: GroupRecord): HostedGroup<Machine> {
    const node = this.foreign.get(record);
    const { failure: hostFailure } = this.#parts.root;
    if (this.isClosed) node.close(() => undefined);
    else if (hostFailure !== null) node.fail(hostFailure);
    return { record, node, state: "open", refusal: null };
  }

  /** True after a restart, while the list may still have groups whose removal this host has confirmed. */
  get isListStale(): boolean {
    const { root, fence } = this.#parts;
    const list = listOf(root);
    return list === "notStarted" ? fence.atStartup > 0 : fence.atStartup > list.knownThrough;
  }

  #reasonForDelay(group: number): string {
    const { root, phases, fence } = this.#parts;
    const staleList = `its list of groups has not reached the removal marker ${fenceFileOf(fence.atStartup)}. If that marker was copied from another directory, stop the host and move it aside`;
    const cause = phases.failureOf(group) ?? (this.isListStale ? staleList : root.health.stall);
    if (cause !== null) return `this host has not been able to start it yet: ${cause}`;
    const starting = phases.count("queued", "writingFile", "loading");
    const busy = starting > 1 ? `, because it is busy starting ${starting} groups` : "";
    return `this host has not finished starting it${busy}: repeat the call, or raise timeoutMs`;
  }

  /** Gives a group a node that is not open yet. If a program holds its foreign node, that one becomes the replica. */
  add(record: GroupRecord, isForeign = false): HostedGroup<Machine> {
    const { group, name } = record;
    const node = this.foreign.take(group) ?? this.#parts.newNode(record, isForeign);
    const hosted: HostedGroup<Machine> = { record, node, state: "opening", refusal: null };
    // Startup gives a second node to a group that cannot be recovered.
    const previous = this.#byNumber.get(group);
    if (previous !== undefined) this.forget(previous);
    this.#parts.census.add(hosted.node);
    this.#byNumber.set(group, hosted);
    if (group > (this.#byName.get(name)?.record.group ?? 0)) this.#byName.set(name, hosted);
    return hosted;
  }

  /** Unlists a node, without stopping it. */
  forget(hosted: HostedGroup<Machine>): void {
    const { group, name } = hosted.record;
    if (this.#byName.get(name) === hosted) this.#byName.delete(name);
    this.#byNumber.delete(group);
    this.#parts.census.delete(hosted.node);
  }

  /** Turns the replica of a former member into a foreign node. See `Group.unload` for `done`. */
  unload(hosted: HostedGroup<Machine>, done: (nextRequestId: number) => void): void {
    this.forget(hosted);
    this.foreign.adopt(hosted.node);
    hosted.node.unload(done);
  }

  /** Passes a closed group to startup's checks, without listing a node for it. Data that is being deleted needs none. */
  *findClosed(record: GroupRecord, find: FindGroup): Task<void> {
    if (isEmptied(this.tombstones.get(record.group))) return;
    const { loader } = this.#parts.newNode(record, true);
    yield* find(loader);
    loader.close((message) => this.#parts.root.warning(message));
  }

  /** Tells a closed group's on-disk state machine to delete its storage. If that takes long, it throws, and a later call has the result. */
  *destroyMachine(record: GroupRecord): Task<void> {
    // An object has no storage of its own, and this host may lack its kind.
    if (record.kind !== undefined) return;
    // The group was removed, which the list has yet to show after a restart. The same storage may now belong to its successor.
    if (this.#byName.has(record.name)) return;
    if (!this.#destructions.has(record.group)) yield* perform((resume) => this.#beginDestruction(record, () => resume(null)));
    const result = this.#destructions.get(record.group)?.result;
    if (result === undefined) throw new Error(STILL_DESTROYING);
    this.#destructions.delete(record.group);
    if (result !== null) throw result;
  }

  /** Calls back once it has ended, or the wait is over. */
  #beginDestruction(record: GroupRecord, resume: () => void): void {
    const destruction: { result?: Error | null } = {};
    this.#destructions.set(record.group, destruction);
    const wait = new Timers(this.#parts.root.clock).after(DESTROY_WAIT_MICROS, resume);
    runTask(
      () => this.#destroy(record),
      (error) => {
        destruction.result = error;
        if (!wait.isPending) return;
        wait.cancel();
        resume();
      },
    );
  }

  *#destroy(record: GroupRecord): Task<void> {
    const { loader } = this.#parts.newNode(record, true);
    try {
      yield* loader.destroyMachine();
    } finally {
      loader.close((message) => this.#parts.root.warning(message));
    }
  }

  /** Whether the on-disk state machine of a group that is not running has data that `destroyMachine` would leave. */
  keepsStoredData(record: GroupRecord): boolean {
    if (record.kind !== undefined) return false;
    const { loader } = this.#parts.newNode(record, true);
    try {
      return loader.keepsStoredData();
    } finally {
      loader.close((message) => this.#parts.root.warning(message));
    }
  }

  /** Hides and stops a group that was removed. Returns its node, which must still be closed. */
  end(group: number): Group<Machine> | null {
    this.#destructions.delete(group);
    const hosted = this.#byNumber.get(group);
    if (hosted === undefined) return null;
    hosted.state = "ending";
    this.forget(hosted);
    hosted.node.discard(groupRemoved(hosted.record.name));
    return hosted.node;
  }

  /** Never throws: a group that fails to open keeps its node with a `refusal`, and does not affect the others. */
  *open(hosted: HostedGroup<Machine>): Task<void> {
    const { phases } = this.#parts;
    const { node, record } = hosted;
    if (this.isClosed || hosted.state === "ending") return;
    yield* perform((done) =>
      node.open((error) => {
        if (node.running !== null && phases.of(record.group).is === "reopening") phases.enter(record.group, OPEN);
        if (hosted.state === "opening") {
          hosted.state = "open";
          hosted.refusal = error?.message ?? null;
          if (error !== null) this.#parts.root.warning(`group "${record.name}" cannot be opened on this node: ${error.message}`);
          this.waiters.settleOpened(hosted);
        }
        done(null);
      }),
    );
  }

  /** Closes the foreign nodes, and fails the waiting callers. The host closes the other nodes itself. */
  close(): void {
    this.#isClosed = true;
    for (const node of this.foreign.all) node.close(() => undefined);
    this.waiters.settleClosed();
  }
}
