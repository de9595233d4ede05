/**
 * Holds what is left of the removed groups, which have already stopped serving, until the list has freed them. It then removes
 * them permanently, in batches, each of which:
 *
 * 1. waits until none of its groups is being started, or a file could appear after its removal;
 * 2. closes the groups' state machines;
 * 3. replaces their files with the removal fence, with one sync (removal-fence.ts);
 * 4. drops them from the shared log, which is safe only now, and leaves their folders to sweeper.ts;
 * 5. drops their stop reports (group-stopper.ts), and confirms the removals as durable.
 *
 * A batch that fails is repeated. Starting other groups never waits for a batch.
 */
import { invariant } from "../../../core/invariants.js";
import type { Index } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import type { Disk } from "../../ports.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { OneByOne, perform, type Task } from "../../task.js";
import { SLICE_MICROS, type Timer, Timers } from "../../timers.js";
import { groupsText } from "../common/host-view.js";
import { BatchWorker, nextTurn, type WorkerParts } from "./batch-worker.js";
import type { GroupStarter } from "./group-starter.js";
import type { GroupStopper } from "./group-stopper.js";
import type { LocalGroups } from "./local-groups.js";
import type { RemovalFence } from "./removal-fence.js";
import { Sweeper } from "./sweeper.js";

/** Most groups are freed sooner than this, and their batch then closes them. */
const CLOSE_AFTER_MICROS = 1_000_000;

/** What is left of a removed group. */
interface Remains {
  readonly node: Group | null;
  readonly mayHaveFile: boolean;
}

interface Parts extends WorkerParts {
  readonly disk: Disk;
  readonly hostProcess: Pick<ProcessResources, "directory">;
  readonly local: Pick<LocalGroups<StateMachine>, "get" | "isStopped" | "tombstones">;
  readonly fence: Pick<RemovalFence, "advance" | "empty">;
  readonly starter: Pick<GroupStarter<StateMachine>, "awaitBatchOf">;
  readonly stopper: Pick<GroupStopper, "forgetThrough">;
  /** Returns once no restore writes the files of these groups. */
  readonly endFills: (isMeant: (group: number) => boolean) => Task<void>;
  /** Every removal up to this index of the group list is now permanent. */
  readonly onRemoved: (through: Index) => void;
}

export class GroupRemover {
  readonly #parts: Parts;
  /** The groups that the list has yet to free. */
  readonly #held = new Map<number, Remains>();
  /** Those of `#held` whose nodes `#closeHeld` has yet to take. */
  readonly #unclosed = new Map<number, Remains>();
  /** The groups that are free, until the sweeper takes them. */
  readonly #freed = new Map<number, Remains>();
  /** The index of the latest removal in the group list. */
  #lastRemoval: Index = 0;
  readonly #batches: BatchWorker;
  readonly #sweeper: Sweeper;
  readonly #closings = new OneByOne();
  readonly #timers: Timers;
  readonly #nextClosing: Timer;

  constructor(parts: Parts) {
    const { clock, disk, root, local } = parts;
    this.#parts = parts;
    const explain = (cause: string): string => `the files of ${this.#freedText} cannot be removed from this node: ${cause}`;
    this.#batches = new BatchWorker(parts, () => this.#removeBatch(), explain);
    this.#sweeper = new Sweeper({ clock, disk, root, local });
    this.#timers = new Timers(clock);
    this.#nextClosing = this.#timers.create();
  }

  /** Takes over a group that has stopped. Its data stays until `remove` is called with it. */
  hold(group: number, remains: Remains): void {
    this.#held.set(group, remains);
    if (remains.node !== null) this.#unclosed.set(group, remains);
  }

  /**
   * Call this after each review of the list. Every removal up to the index `lastRemoval` will be confirmed, so `groups` must have
   * all groups that were freed up to that index, except those of earlier calls. Groups that are not held are ignored.
   */
  remove(groups: readonly number[], lastRemoval: Index): void {
    const isDue = lastRemoval > this.#lastRemoval || groups.some((group) => this.#held.has(group));
    for (const group of groups) {
      const remains = this.#held.get(group);
      if (remains !== undefined) this.#freed.set(group, remains);
      this.#held.delete(group);
      this.#unclosed.delete(group);
    }
    this.#lastRemoval = Math.max(this.#lastRemoval, lastRemoval);
    if (isDue) this.#batches.request("nextTurn");
    if (this.#unclosed.size > 0) this.#nextClosing.startIfIdle(CLOSE_AFTER_MICROS, () => this.#closeHeld());
  }

  /** Closes the state machine of a removed group now, because a new group with its name may need the same resources. */
  freeName(name: string): void {
    for (const { node } of this.#freed.values()) if (node?.name === name) node.close(() => undefined);
  }

  /** The freed groups whose files may still exist. */
  get undeleted(): readonly number[] {
    return [...this.#freed.keys(), ...this.#sweeper.unswept];
  }

  /** Empties the removal fence. This runs between two batches, because a batch renames the fence. */
  *eraseNames(): Task<void> {
    if (this.#parts.local.isStopped) throw new Error("the host is closing");
    yield* this.#batches.between(() => this.#parts.fence.empty());
  }

  /** Returns once nothing uses the disk any more. */
  *close(): Task<void> {
    this.#timers.stop();
    yield* perform((done) => this.#closings.whenIdle(() => done(null)));
    yield* this.#batches.close();
    for (const { node } of [...this.#held.values(), ...this.#freed.values()])
      if (node !== null) yield* perform((done) => node.close(() => done(null)));
    yield* this.#sweeper.close();
  }

  get #freedText(): string {
    const names = [...this.#freed].map(([group, { node }]) => node?.name ?? `#${group}`);
    return names.length === 0 ? "a removed group" : groupsText(names);
  }

  /**
   * A removal can wait for days. Until its node is closed, a group holds file descriptors, and its segments of the shared log.
   */
  #closeHeld(): void {
    const batch = new Map(this.#unclosed);
    this.#unclosed.clear();
    const close = (): Task<void> => this.#closeNodes(batch);
    this.#closings.run(close, () => undefined);
  }

  /** Steps 1 and 2. Closing a state machine can be slow, so this yields the thread after each time slice. */
  *#closeNodes(batch: ReadonlyMap<number, Remains>): Task<void> {
    const { clock, local, starter, endFills } = this.#parts;
    yield* endFills((group) => batch.has(group));
    yield* starter.awaitBatchOf((group) => batch.has(group));
    let sliceEnd = clock.now() + SLICE_MICROS;
    for (const [group, { node }] of batch) {
      invariant(local.get(group) === undefined, "a removed group never runs again", `group ${group}`);
      node?.close(() => undefined);
      if (clock.now() < sliceEnd) continue;
      yield* nextTurn(clock);
      sliceEnd = clock.now() + SLICE_MICROS;
    }
  }

  *#removeBatch(): Task<void> {
    const { local, fence, stopper, onRemoved } = this.#parts;
    const [batch, through] = [new Map(this.#freed), this.#lastRemoval];
    yield* this.#closeNodes(batch);
    if (local.isStopped) return;
    const withFile = [...batch].filter(([, { mayHaveFile }]) => mayHaveFile).map(([group]) => group);
    const failures = yield* fence.advance(through, withFile);
    for (const [group, { node }] of batch) if (!failures.has(group)) this.#forget(group, node);
    const [failure] = failures.values();
    if (failure !== undefined) throw failure;
    stopper.forgetThrough(through);
    onRemoved(through);
  }

  /** Step 4. The group stays in `#freed` until its snapshot store has closed, so that `close` waits for it. */
  #forget(group: number, node: Group | null): void {
    const sweep = (): void => {
      if (this.#freed.delete(group)) this.#sweeper.add(group);
    };
    this.#parts.hostProcess.directory?.forgetGroup(group);
    this.#parts.local.tombstones.delete(group);
    this.#freed.set(group, { node, mayHaveFile: false });
    if (node === null) sweep();
    else node.close(sweep);
  }
}
