/**
 * Tests snapshot files across several restarts. Snapshots are written locally, received, written and received concurrently,
 * aborted, rewritten under the same name, and pruned. After a crash, the two newest completed snapshots must load, and no
 * snapshot may be corrupt or incomplete.
 */
import type { SnapshotMetadata } from "../../../src/core/index.js";
import type { SnapshotChunk } from "../../../src/runtime/group/machine/machine-runner.js";
import { BodyWriter } from "../../../src/runtime/group/snapshots/snapshot-body.js";
import { openSnapshots, type SnapshotStore } from "../../../src/runtime/group/snapshots/snapshot-store.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { perform } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { LOG_OWNER } from "./log-case.js";
import { isSameBytes } from "./log-model.js";
import { RecordingDisk } from "./recording-disk.js";
import type { CrashCase } from "./run.js";
import { runSync } from "./run-sync.js";

interface Taken {
  readonly metadata: SnapshotMetadata;
  readonly chunks: readonly Uint8Array[];
}

/** Snapshots by their index. */
export interface ExpectedSnapshots {
  /** Completed, and not pruned. */
  readonly complete: readonly number[];
  /** Every snapshot that was begun. */
  readonly begun: ReadonlyMap<number, Taken>;
}

export interface SnapshotFound {
  readonly newest: SnapshotMetadata | null;
  readonly damaged: readonly string[];
  /** The content of each file, or the error when loading it. */
  readonly loaded: ReadonlyMap<number, readonly Uint8Array[] | string>;
}

/** Options of `snapshotCase`. */
export interface SnapshotCaseOptions {
  readonly seed: number;
  readonly operations: number;
  readonly wrap?: (disk: Disk) => Disk;
}

/** Snapshots that are taken, received, given up and deleted. */
export function snapshotCase(options: SnapshotCaseOptions): CrashCase<ExpectedSnapshots, SnapshotFound> {
  return {
    name: `the snapshots, seed ${options.seed}`,
    recording: record(options),
    nothing: { complete: [], begun: new Map() },
    recover,
    judge: findError,
    // A start removes only unfinished files.
    whileRecovering: (expected) => expected,
    afterRecovery: (expected) => expected,
    unread: (path) => path.endsWith(".tmp"),
  };
}

function recover(disk: Disk): SnapshotFound {
  const { store, newest, damaged, cleanUp } = runSync(() => openSnapshots(disk, LOG_OWNER));
  runSync(cleanUp);
  const loaded = new Map<number, readonly Uint8Array[] | string>();
  runSync(function* () {
    let names: readonly string[] = [];
    yield* perform((done) =>
      disk.list("snapshots", (error, found) => {
        names = found ?? [];
        done(error);
      }),
    );
    for (const name of names) {
      const [index, term] = name.split(/[-.]/, 2).map((part) => Number.parseInt(part, 16));
      if (index === undefined || term === undefined || !name.endsWith(".snapshot")) continue;
      const chunks: Uint8Array[] = [];
      const take = ({ bytes }: SnapshotChunk): void => void chunks.push(bytes);
      const atOnce = (next: () => void): void => next();
      yield* perform((done) =>
        store.load({ index, term }, take, atOnce, (error) => {
          loaded.set(index, error === null ? chunks : error.message);
          done(null);
        }),
      );
    }
  });
  return { newest, damaged, loaded };
}

function findError({ newest, damaged, loaded }: SnapshotFound, { complete, begun }: ExpectedSnapshots): string | null {
  if (damaged.length > 0) return `a crash alone was reported as damage: ${damaged.join("; ")}`;
  for (const [index, chunks] of loaded) {
    if (typeof chunks === "string") return `the snapshot at ${index} does not load: ${chunks}`;
    const expected = begun.get(index)?.chunks;
    if (expected === undefined) return `found a snapshot at ${index} that was never started`;
    if (
      chunks.length !== expected.length ||
      chunks.some((chunk, position) => !isSameBytes(chunk, expected[position] ?? new Uint8Array(0)))
    )
      return `the snapshot at ${index} differs from what was written`;
  }
  for (const index of complete) if (!loaded.has(index)) return `the snapshot at ${index} was reported complete, but is missing`;
  const newestComplete = Math.max(0, ...complete);
  if ((newest?.lastIncludedIndex ?? 0) < newestComplete)
    return `the newest snapshot found is at ${newest?.lastIncludedIndex ?? 0}, but one at ${newestComplete} was reported complete`;
  const expected = begun.get(newest?.lastIncludedIndex ?? 0)?.metadata;
  if (newest !== null && (expected === undefined || !isSameMetadata(newest, expected)))
    return `the metadata of the snapshot at ${newest.lastIncludedIndex} differs from what was written`;
  return null;
}

function isSameMetadata(one: SnapshotMetadata, other: SnapshotMetadata): boolean {
  return isSameBytes(new BodyWriter().metadata(one), new BodyWriter().metadata(other));
}

function record({ seed, operations, wrap = (disk) => disk }: SnapshotCaseOptions): RecordingDisk<ExpectedSnapshots> {
  const random = new SeededRandom(seed, 1);
  const recording = new RecordingDisk<ExpectedSnapshots>();
  let expected: ExpectedSnapshots = { complete: [], begun: new Map() };
  const expect = (change: Partial<ExpectedSnapshots>): void => {
    expected = { ...expected, ...change };
    recording.expect(expected);
  };
  const open = (): SnapshotStore => {
    const { store, cleanUp } = runSync(() => openSnapshots(wrap(recording.mount()), LOG_OWNER));
    runSync(cleanUp);
    return store;
  };
  let store = open();
  let index = 0;

  const next = (): Taken => {
    index += random.between(1, 40);
    const metadata: SnapshotMetadata = {
      lastIncludedIndex: index,
      lastIncludedTerm: 1 + Math.floor(index / 50),
      configuration: {
        voters: ["a#1"],
        votersOutgoing: [],
        learners: [],
        members: [{ id: "a#1", name: "a", address: "a:1" }],
        leases: false,
        staged: null,
      },
      configurationIndex: 0,
    };
    const chunks = Array.from({ length: random.below(5) }, () => {
      const chunk = new Uint8Array(random.pick([0, 1, 300, 700, 5000, 70_000]) ?? 0).fill(index % 251);
      if (chunk.length > 8) new DataView(chunk.buffer).setUint32(1, index);
      return chunk;
    });
    return { metadata, chunks };
  };
  const begin = (taken: Taken): void =>
    expect({ begun: new Map([...expected.begun, [taken.metadata.lastIncludedIndex, taken]]) });
  const reported =
    ({ metadata }: Taken) =>
    (error: Error | null): void => {
      if (error !== null) throw error;
      expect({
        complete: [...expected.complete.filter((each) => each !== metadata.lastIncludedIndex), metadata.lastIncludedIndex],
      });
    };
  const fine = (error: Error | null): void => {
    if (error !== null) throw error;
  };
  /** A generator that yields between chunks, so that two can be written at the same time. */
  function* take(taken: Taken, isGivenUp: boolean): Generator<void> {
    begin(taken);
    const writing = store.begin(taken.metadata);
    for (const chunk of taken.chunks) {
      writing.add(chunk, fine);
      yield;
    }
    if (isGivenUp) writing.abort();
    else writing.finish(reported(taken));
  }
  function* receive(taken: Taken, isGivenUp: boolean): Generator<void> {
    begin(taken);
    const writer = new BodyWriter();
    const parts = [writer.metadata(taken.metadata), ...taken.chunks.map((chunk) => writer.chunk(chunk)), writer.end()];
    const body = new Uint8Array(parts.reduce((sum, part) => sum + part.length, 0));
    let length = 0;
    for (const part of parts) {
      body.set(part, length);
      length += part.length;
    }
    const size = random.pick([700, 4000, 30_000]) ?? 700;
    const { lastIncludedIndex, lastIncludedTerm } = taken.metadata;
    const receiving = store.receive({ index: lastIncludedIndex, term: lastIncludedTerm });
    for (let at = 0; at < body.length; at += size) {
      receiving.write(at, body.subarray(at, at + size), fine);
      yield;
    }
    if (isGivenUp) receiving.abort();
    else receiving.finish(reported(taken));
  }

  while (recording.operations < operations) {
    const first = next();
    const running = [take(first, random.chance(150))];
    if (random.chance(500)) running.push(receive(next(), random.chance(150)));
    // A leader may send a snapshot that is already there.
    else if (random.chance(300)) running.push(receive(first, false));
    while (running.length > 0) {
      const position = random.below(running.length);
      if (running[position]?.next().done === true) running.splice(position, 1);
    }
    if (random.chance(700)) {
      const newest = [...expected.complete].sort((a, b) => b - a).slice(0, 2);
      expect({ complete: newest });
      store.prune(fine);
    }
    if (random.chance(200)) store = open();
  }
  return recording;
}
