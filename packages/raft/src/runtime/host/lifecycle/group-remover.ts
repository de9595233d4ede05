/**
 * Makes the removal of groups permanent. The groups have already stopped serving, and the list has freed them. They are removed in batches, each of which:
 *
 * 1. waits until none of its groups is being started, or a file could appear after its removal;
 * 2. closes the groups' state machines;
 * 3. replaces their files by one removal marker, with one sync (removal-markers.ts);
 * 4. drops them from the shared log, which is safe only now, and leaves their folders to sweeper.ts;
 * 5. reports the removals as durable.
 *
 * A batch that fails is repeated. Starting other groups never waits for a batch.
 */
import type { Index } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { SLICE_MICROS } from "../../group/shared/time-slices.js";
import type { Clock, Ports } from "../../ports.js";
import type { Directory } from "../../process/data-directory.js";
import { OneByOne, perform, type Task } from "../../task.js";
import { type Timer, Timers } from "../../timers.js";
import { groupsText, RETRY_MICROS } from "../host-view.js";
import type { RemovalMarkers } from "./removal-markers.js";
import { Sweeper } from "./sweeper.js";

/** What is left of a removed group. */
export interface Remains {
  readonly node: Group | null;
  readonly mayHaveFile: boolean;
}

interface Parts extends Pick<Ports, "clock" | "disk"> {
  readonly markers: RemovalMarkers;
  readonly local: { readonly tombstones: Map<number, unknown> };
  readonly directory: () => Directory | null;
  readonly isStopped: () => boolean;
  /** Returns once none of these groups is still being started, which writes its file and adds it to the directory. */
  readonly awaitStart: (groups: readonly number[]) => Task<void>;
  readonly warn: (message: string) => void;
  /** Every removal up to this index of the group list is now permanent. */
  readonly onRemoved: (through: Index) => void;
}

export class GroupRemover {
  readonly #parts: Parts;
  readonly #sweeper: Sweeper;
  readonly #pending = new Map<number, Remains>();
  /** The index of the latest removal in the group list. */
  #lastRemoval: Index = 0;
  readonly #batches = new OneByOne();
  /** True while a batch has yet to take the pending groups. Further removals join that batch. */
  #isBatchOpen = false;
  readonly #timers: Timers;
  readonly #retry: Timer;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#sweeper = new Sweeper(parts.disk, parts.isStopped, parts.warn);
    this.#timers = new Timers(parts.clock);
    this.#retry = this.#timers.create();
  }

  /**
   * Every removal up to the index `lastRemoval` will be reported as durable. `groups` must therefore have all groups that were removed
   * up to that index, except those of earlier calls, and those of which this host has nothing.
   */
  remove(groups: ReadonlyMap<number, Remains>, lastRemoval: Index): void {
    if (groups.size === 0 && lastRemoval <= this.#lastRemoval) return;
    for (const [group, remains] of groups) this.#pending.set(group, remains);
    this.#lastRemoval = Math.max(this.#lastRemoval, lastRemoval);
    this.#openBatch();
  }

  /** Closes the state machine of a removed group now, because a new group with its name may need the same resources. */
  freeName(name: string): void {
    for (const { node } of this.#pending.values()) if (node?.name === name) node.close(() => undefined);
  }

  /** The removed groups whose files may still exist. */
  get undeleted(): readonly number[] {
    return [...this.#pending.keys(), ...this.#sweeper.unswept];
  }

  /** It runs between two batches, which rename the marker. */
  *eraseNames(): Task<void> {
    if (this.#parts.isStopped()) throw new Error("the host is closing");
    yield* perform((done) => this.#batches.run(() => this.#parts.markers.empty(), done));
  }

  /** Calls back once nothing uses the disk any more. */
  close(done: () => void): void {
    this.#timers.stop();
    const nodes = Array.from(this.#pending.values(), ({ node }) => node);
    this.#batches.run(
      function* () {
        for (const node of nodes) if (node !== null) yield* perform((closed) => node.close(() => closed(null)));
      },
      () => this.#sweeper.whenIdle(done),
    );
  }

  #openBatch(): void {
    if (this.#isBatchOpen) return;
    this.#isBatchOpen = true;
    this.#batches.run(
      () => this.#removeBatch(),
      (error) => {
        if (error !== null && !this.#parts.isStopped()) this.#retryLater(error);
      },
    );
  }

  #retryLater({ message }: Error): void {
    const names = [...this.#pending].map(([group, { node }]) => node?.name ?? `#${group}`);
    const what = names.length === 0 ? "a removed group" : groupsText(names);
    this.#parts.warn(`the files of ${what} cannot be removed from this node: ${message}; retrying`);
    this.#retry.startIfIdle(RETRY_MICROS, () => this.#openBatch());
  }

  *#removeBatch(): Task<void> {
    const { clock, markers, isStopped, awaitStart, onRemoved } = this.#parts;
    // Leave the turn that applied the removal.
    yield* perform((done) => clock.setImmediate(() => done(null)));
    this.#isBatchOpen = false;
    const batch = [...this.#pending];
    const through = this.#lastRemoval;
    yield* awaitStart(batch.map(([group]) => group));
    yield* closeNodes(
      clock,
      batch.map(([, { node }]) => node),
    );
    if (isStopped()) return;
    const withFile = batch.filter(([, { mayHaveFile }]) => mayHaveFile).map(([group]) => group);
    const failures = yield* markers.record(through, withFile);
    for (const [group, { node }] of batch) if (!failures.has(group)) this.#forget(group, node);
    const [failure] = failures.values();
    if (failure !== undefined) throw failure;
    onRemoved(through);
  }

  /** The group stays pending until its snapshot store has closed, so that `close` waits for it. */
  #forget(group: number, node: Group | null): void {
    const sweep = (): void => {
      if (this.#pending.delete(group)) this.#sweeper.add(group);
    };
    this.#parts.directory()?.forgetGroup(group);
    this.#parts.local.tombstones.delete(group);
    this.#pending.set(group, { node, mayHaveFile: false });
    if (node === null) sweep();
    else node.close(sweep);
  }
}

/** Closing a state machine can be slow, so this yields the thread after each time slice. */
export function* closeNodes(clock: Clock, nodes: readonly (Group | null)[]): Task<void> {
  let sliceEnd = clock.now() + SLICE_MICROS;
  for (const node of nodes) {
    node?.close(() => undefined);
    if (clock.now() < sliceEnd) continue;
    yield* perform((done) => clock.setImmediate(() => done(null)));
    sliceEnd = clock.now() + SLICE_MICROS;
  }
}
