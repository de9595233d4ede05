/**
 * Makes the removal of groups permanent, in batches that share one marker and one sync (group-files.ts). The groups have already
 * stopped serving. It runs beside the creation of other groups, which never waits for it.
 *
 * A marker is written even if this host has no file of a removed group. Otherwise it could start that group after a crash, while it
 * replays the group list, although it had confirmed the removal.
 */
import type { Index } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { SLICE_MICROS } from "../group/shared/time-slices.js";
import type { Ports, TimerHandle } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import { OneByOne, perform, type Task } from "../task.js";
import { markRemoved } from "./group-files.js";
import { groupsText, RETRY_MICROS } from "./host-view.js";
import { Sweeper } from "./sweeper.js";

/** What is left of a removed group. */
export interface Remains {
  readonly node: Group | null;
  readonly mayHaveFile: boolean;
}

interface Parts extends Pick<Ports, "clock" | "disk"> {
  readonly directory: () => Directory | null;
  readonly isStopped: () => boolean;
  /** Returns once none of these groups is still being created, which writes its file and adds it to the directory. */
  readonly awaitCreation: (groups: readonly number[]) => Task<void>;
  readonly warn: (message: string) => void;
  /** Every removal up to this index of the group list is now permanent. */
  readonly onRemoved: (through: Index) => void;
}

export class GroupRemover {
  readonly #parts: Parts;
  readonly #sweeper: Sweeper;
  readonly #pending = new Map<number, Remains>();
  readonly #batches = new OneByOne();
  /** The markers that may exist, in ascending order. */
  #markers: readonly Index[] = [];
  #durableMarker: Index = 0;
  #lastRemoval: Index = 0;
  #isQueued = false;
  #retry: TimerHandle | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#sweeper = new Sweeper(parts.disk, parts.isStopped, parts.warn);
  }

  /** Takes the durable markers that startup has found. */
  begin(markers: readonly Index[]): void {
    this.#markers = markers.toSorted((a, b) => a - b);
    this.#durableMarker = this.marker;
  }

  get marker(): Index {
    return this.#markers.at(-1) ?? 0;
  }

  /** `groups` must complete those that were removed up to `lastRemoval`, and of which this host has anything. */
  remove(groups: ReadonlyMap<number, Remains>, lastRemoval: Index): void {
    if (groups.size === 0 && lastRemoval <= this.#lastRemoval) return;
    for (const [group, remains] of groups) this.#pending.set(group, remains);
    this.#lastRemoval = Math.max(this.#lastRemoval, lastRemoval);
    this.#queueBatch();
  }

  /** Closes the state machine of a removed group now, because a new group with its name may need the same resources. */
  release(name: string): void {
    for (const { node } of this.#pending.values()) if (node?.name === name) node.close(() => undefined);
  }

  /** Calls back once nothing uses the disk any more. */
  close(done: () => void): void {
    if (this.#retry !== null) this.#parts.clock.clearTimer(this.#retry);
    const nodes = Array.from(this.#pending.values(), ({ node }) => node);
    this.#batches.run(
      function* () {
        for (const node of nodes) if (node !== null) yield* perform((closed) => node.close(() => closed(null)));
      },
      () => this.#sweeper.whenIdle(done),
    );
  }

  #queueBatch(): void {
    if (this.#isQueued) return;
    this.#isQueued = true;
    const { clock, isStopped, warn } = this.#parts;
    this.#batches.run(
      () => this.#removeBatch(),
      (error) => {
        if (error === null || isStopped()) return;
        const names = [...this.#pending].map(([group, { node }]) => node?.name ?? `#${group}`);
        const what = names.length === 0 ? "a removed group" : groupsText(names);
        warn(`the files of ${what} cannot be removed from this node: ${error.message}; retrying`);
        this.#retry ??= clock.setTimer(clock.now() + RETRY_MICROS, () => {
          this.#retry = null;
          this.#queueBatch();
        });
      },
    );
  }

  *#removeBatch(): Task<void> {
    const { clock, disk, isStopped, awaitCreation, onRemoved } = this.#parts;
    // Leave the turn that applied the removal.
    yield* perform((done) => clock.setImmediate(() => done(null)));
    this.#isQueued = false;
    const [batch, through] = [[...this.#pending], this.#lastRemoval];
    yield* awaitCreation(batch.map(([group]) => group));
    yield* this.#closeNodes(batch.map(([, { node }]) => node));
    if (isStopped()) return;
    const files = batch.filter(([, { mayHaveFile }]) => mayHaveFile).map(([group]) => group);
    let failures: ReadonlyMap<number, Error> = new Map();
    if (files.length > 0 || through > this.#durableMarker) {
      // A higher marker from before a restart stays. The new one may exist even if the attempt fails.
      const marker = Math.max(through, this.marker);
      const older = this.#markers.filter((index) => index < marker);
      this.#markers = [...older, marker];
      failures = yield* markRemoved(disk, marker, older, files);
      this.#markers = [marker];
      this.#durableMarker = marker;
    }
    for (const [group, { node }] of batch) if (!failures.has(group)) this.#forget(group, node);
    for (const error of failures.values()) throw error;
    onRemoved(through);
  }

  *#closeNodes(nodes: readonly (Group | null)[]): Task<void> {
    const { clock } = this.#parts;
    let sliceEnd = clock.now() + SLICE_MICROS;
    for (const node of nodes) {
      node?.close(() => undefined);
      if (clock.now() < sliceEnd) continue;
      yield* perform((done) => clock.setImmediate(() => done(null)));
      sliceEnd = clock.now() + SLICE_MICROS;
    }
  }

  /** The group stays pending until its snapshot store has closed, so that `close` waits for it. */
  #forget(group: number, node: Group | null): void {
    const sweep = (): void => {
      if (this.#pending.delete(group)) this.#sweeper.add(group);
    };
    this.#parts.directory()?.forgetGroup(group);
    this.#pending.set(group, { node, mayHaveFile: false });
    if (node === null) sweep();
    else node.close(sweep);
  }
}
