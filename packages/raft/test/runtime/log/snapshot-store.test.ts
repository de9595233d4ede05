/** Snapshot files: only complete files are used, the two newest are kept, and data is verified before it is sent. */
import { describe, expect, test } from "vitest";
import type { SnapshotContent, SnapshotMetadata, SnapshotPieceRead } from "../../../src/core/index.js";
import {
  type FoundSnapshots,
  openSnapshots,
  type SnapshotReceiving,
} from "../../../src/runtime/group/snapshots/snapshot-store.js";
import { type Clock, DiskError } from "../../../src/runtime/ports.js";
import { OneByOne, perform, runTask } from "../../../src/runtime/task.js";
import { Throttle } from "../../../src/runtime/throttle.js";
import { configurationOf } from "../../core/golden-cluster.js";
import { runSync } from "../../sim/crash-points/run-sync.js";
import { BytesDisk } from "./bytes-disk.js";
import { OWNER } from "./log-harness.js";

const CHUNKS = [1, 2, 3].map((filling) => new Uint8Array(1000).fill(filling));
/** The owner's block before the body. */
const OWNER_BYTES = 4096;

function metadata(lastIncludedIndex: number, lastIncludedTerm = 1): SnapshotMetadata {
  return { lastIncludedIndex, lastIncludedTerm, configuration: configurationOf(["a"]), configurationIndex: 0 };
}

/** The in-memory disk is synchronous, so every callback has run when a call returns. */
function openedAt(disk: BytesDisk, copying?: OneByOne): FoundSnapshots {
  const got: { found?: FoundSnapshots; error?: Error } = {};
  runTask(
    () => openSnapshots(disk, OWNER, undefined, copying),
    (error, result) => {
      if (error !== null) got.error = error;
      if (result !== null) got.found = result;
    },
  );
  if (got.found === undefined) throw got.error ?? new Error("it did not open at once");
  return got.found;
}

function take(disk: BytesDisk, indexes: readonly number[]): FoundSnapshots {
  const found = openedAt(disk);
  for (const index of indexes) {
    const writing = found.store.begin(metadata(index));
    for (const [position, chunk] of CHUNKS.entries())
      writing.add(chunk, (error) => expect(error).toBeNull(), position === 0 ? "sessions" : "machine");
    writing.finish((error) => expect(error).toBeNull());
  }
  return found;
}

function pathOf(disk: BytesDisk, index: number): string {
  const path = [...disk.files.keys()].find((each) => each.startsWith(`snapshots/${index.toString(16).padStart(16, "0")}`));
  if (path === undefined) throw new Error(`there is no snapshot ${index}`);
  return path;
}

function read({ store }: FoundSnapshots, index: number, offset: number, length: number): Uint8Array | null {
  let got: Uint8Array | null = null;
  store.read({ index, term: 1 }, offset, length, (chunk) => {
    got = chunk?.data ?? null;
  });
  return got;
}

describe("an invalid snapshot file is not used", () => {
  test("after any flipped bit or missing byte, the file is set aside and the previous snapshot is used", () => {
    const disk = new BytesDisk();
    take(disk, [5, 9]);
    const path = pathOf(disk, 9);
    const whole = disk.bytesOf(path);
    expect(openedAt(disk.copy()).newest).toEqual(metadata(9));
    const damages: [string, (bytes: Uint8Array) => Uint8Array][] = [];
    for (let at = OWNER_BYTES; at < whole.length; at += 3)
      damages.push([`bit flip at ${at}`, (bytes) => bytes.map((byte, offset) => (offset === at ? byte ^ 16 : byte))]);
    // The bit that distinguishes session chunks from the state machine's.
    const lengths = [...whole.keys()].filter((at) => whole[at] === 0xe8 && whole[at + 1] === 3 && at > OWNER_BYTES);
    expect(lengths.length).toBe(CHUNKS.length);
    for (const at of lengths)
      damages.push([`whose ${at} is`, (bytes) => bytes.map((byte, offset) => (offset === at + 3 ? byte ^ 128 : byte))]);
    for (const length of [0, 1, OWNER_BYTES, OWNER_BYTES + 100, whole.length - 1000, whole.length - 16, whole.length - 1])
      damages.push([`cut to ${length}`, (bytes) => bytes.slice(0, length)]);
    for (const [what, damage] of damages) {
      const damaged = disk.copy();
      damaged.files.set(path, damage(whole));
      const { newest, damaged: reported, cleanUp } = openedAt(damaged);
      expect(newest, what).toEqual(metadata(5));
      expect(reported.length, what).toBe(1);
      runTask(cleanUp, (error) => expect(error).toBeNull());
      expect([...damaged.files.keys()], what).toContain(`${path}.damaged`);
    }
  });

  test("a file whose content does not match its name is not used", () => {
    const disk = new BytesDisk();
    take(disk, [5, 9]);
    const bytes = disk.bytesOf(pathOf(disk, 9));
    const later = pathOf(disk, 9).replace("0000000000000009", "000000000000000b");
    disk.files.set(later, bytes);
    const { newest, damaged } = openedAt(disk);
    expect(newest).toEqual(metadata(9));
    expect(damaged).toEqual([expect.stringContaining("says that it ends at index 9")]);
  });
});

describe("a received snapshot", () => {
  function body(): { readonly disk: BytesDisk; readonly bytes: Uint8Array } {
    const disk = new BytesDisk();
    const found = take(disk, [9]);
    const bytes = read(found, 9, 0, 1_000_000);
    if (bytes === null) throw new Error("it cannot be read");
    return { disk: new BytesDisk(), bytes };
  }

  function write(receiving: SnapshotReceiving, offset: number, data: Uint8Array): string | null {
    let reported: string | null = null;
    receiving.write(offset, data, (error) => {
      reported = error?.message ?? null;
    });
    return reported;
  }

  function finish(receiving: SnapshotReceiving): SnapshotMetadata | string | null {
    let reported: SnapshotMetadata | string | null = null;
    receiving.finish((error, got) => {
      reported = error?.message ?? got;
    });
    return reported;
  }

  test("is reassembled from its chunks into an identical file", () => {
    const { disk, bytes } = body();
    const found = openedAt(disk);
    const receiving = found.store.receive({ index: 9, term: 1 });
    for (let at = 0; at < bytes.length; at += 700) expect(write(receiving, at, bytes.slice(at, at + 700))).toBeNull();
    expect(finish(receiving)).toEqual(metadata(9));
    expect(read(found, 9, 0, 1_000_000)).toEqual(bytes);
    expect(openedAt(disk).newest).toEqual(metadata(9));
  });

  test("is rejected if a chunk is missing, duplicated or corrupt, or if it is a different snapshot", () => {
    const { bytes } = body();
    const cases: [string, readonly (readonly [number, Uint8Array])[]][] = [
      [
        "a hole",
        [
          [0, bytes.slice(0, 700)],
          [1400, bytes.slice(1400)],
        ],
      ],
      [
        "a duplicate chunk",
        [
          [0, bytes.slice(0, 700)],
          [0, bytes.slice(0, 700)],
          [700, bytes.slice(700)],
        ],
      ],
      ["the end is missing", [[0, bytes.slice(0, bytes.length - 1)]]],
      ["a flipped bit", [[0, bytes.map((byte, at) => (at === 1500 ? byte ^ 1 : byte))]]],
      ["trailing data", [[0, Uint8Array.of(...bytes, 0)]]],
    ];
    for (const [what, chunks] of cases) {
      const disk = new BytesDisk();
      const { store } = openedAt(disk);
      const receiving = store.receive({ index: 9, term: 1 });
      for (const [offset, data] of chunks) write(receiving, offset, data);
      expect(finish(receiving), what).toEqual(expect.any(String));
      expect(openedAt(disk).newest, what).toBeNull();
    }
    const disk = new BytesDisk();
    const other = openedAt(disk).store.receive({ index: 10, term: 1 });
    write(other, 0, bytes);
    expect(finish(other)).toEqual(expect.stringContaining("says that it ends at index 9"));
  });

  test("is rejected if it is intact but not the announced one, because its chunks may come from two leaders", () => {
    // Many chunks, of which only the last differs.
    const bodyWith = (end: number): { readonly bytes: Uint8Array; readonly content: SnapshotContent } => {
      const { store } = openedAt(new BytesDisk());
      const writing = store.begin(metadata(9));
      for (let chunk = 0; chunk < 3; chunk += 1) writing.add(new Uint8Array(100_000).fill(chunk), () => undefined);
      writing.add(Uint8Array.of(end), () => undefined);
      writing.finish((error) => expect(error).toBeNull());
      let got: SnapshotPieceRead | null = null;
      store.read({ index: 9, term: 1 }, 0, 1_000_000, (chunk) => {
        got = chunk;
      });
      if (got === null) throw new Error("it cannot be read");
      const { data, content } = got as SnapshotPieceRead;
      return { bytes: data, content };
    };
    const [one, other] = [bodyWith(1), bodyWith(2)];
    expect(bodyWith(1).content).toEqual(one.content);
    expect(other.content.length).toBe(one.content.length);
    const received = (promised: SnapshotContent): unknown => {
      const disk = new BytesDisk();
      const receiving = openedAt(disk).store.receive({ index: 9, term: 1 }, promised);
      write(receiving, 0, one.bytes);
      const reported = finish(receiving);
      expect([...disk.files.keys()].length).toBe(typeof reported === "string" ? 0 : 1);
      return reported;
    };
    expect(received(one.content)).toEqual(metadata(9));
    expect(received(other.content)).toBe("the snapshot is intact, but differs from the leader's");
    expect(received({ ...one.content, length: one.content.length + 1 })).toEqual(expect.stringContaining("differs from"));
  });

  test("reports an out-of-order chunk at once", () => {
    const { disk, bytes } = body();
    const receiving = openedAt(disk).store.receive({ index: 9, term: 1 });
    write(receiving, 0, bytes.slice(0, 700));
    expect(write(receiving, 1400, bytes.slice(1400))).toBe("received a chunk at offset 1400, but expected offset 700");
  });

  test("is not pruned while it is finished and loaded, even if an old local snapshot has the same name", () => {
    const { disk, bytes } = body();
    const { store } = openedAt(disk);
    const receiving = store.receive({ index: 9, term: 1 });
    expect(write(receiving, 0, bytes)).toBeNull();
    // On a slow disk, the file has been renamed, but the folder's sync is still in flight.
    const syncDirectory = disk.syncDirectory.bind(disk);
    let goOn = (): void => undefined;
    disk.syncDirectory = (path, callback) => {
      goOn = () => syncDirectory(path, callback);
      disk.syncDirectory = syncDirectory;
    };
    let received: unknown = "not yet";
    receiving.finish((error, finished) => {
      received = error ?? finished;
      // Read the finished snapshot immediately, as a node does to restore its state machine.
      store.load(
        { index: 9, term: 1 },
        () => undefined,
        (next) => next(),
        (failure) => {
          received = failure ?? received;
        },
      );
    });
    expect(received).toBe("not yet");
    for (const index of [9, 14, 20]) {
      const writing = store.begin(metadata(index));
      for (const chunk of CHUNKS) writing.add(chunk, () => undefined);
      writing.finish((error) => expect(error).toBeNull());
      store.prune((error) => expect(error).toBeNull());
    }
    goOn();
    expect(received).toEqual(metadata(9));
    store.prune((error) => expect(error).toBeNull());
    expect([...disk.files.keys()].filter((path) => path.endsWith(".snapshot")).sort()).toEqual([
      pathOf(disk, 14),
      pathOf(disk, 20),
    ]);
  });
});

test("a snapshot that becomes corrupt after it was verified is never sent", () => {
  const disk = new BytesDisk();
  const found = take(disk, [9]);
  expect(read(found, 9, 100, 500)?.length).toBe(500);
  const bytes = disk.bytesOf(pathOf(disk, 9));
  bytes[OWNER_BYTES + 300] = (bytes[OWNER_BYTES + 300] ?? 0) ^ 1;
  expect(read(found, 9, 100, 500)).toBeNull();
});

test("pruning keeps the two newest snapshots, and returns the older position so that the log is kept from there", () => {
  const disk = new BytesDisk();
  const { store } = take(disk, [5]);
  const prune = (): unknown => {
    let kept: unknown = "no answer";
    store.prune((error, oldestKept) => {
      kept = error ?? oldestKept;
    });
    return kept;
  };
  expect(prune()).toBeNull();
  for (const index of [9, 14]) {
    const writing = store.begin(metadata(index));
    for (const chunk of CHUNKS) writing.add(chunk, () => undefined);
    writing.finish((error) => expect(error).toBeNull());
  }
  expect(prune()).toEqual({ index: 9, term: 1 });
  expect([...disk.files.keys()].sort()).toEqual([pathOf(disk, 9), pathOf(disk, 14)]);
});

describe("when the log no longer reaches back to the older snapshot", () => {
  const secure = ({ store }: FoundSnapshots, start: number): unknown => {
    let got: unknown = "no answer";
    store.secure(start, (error, older) => {
      got = error ?? older;
    });
    return got;
  };

  test("the newest snapshot is duplicated, and either copy survives repeated corruption of the other", () => {
    const disk = new BytesDisk();
    const first = take(disk, [5, 9]);
    expect(secure(first, 5)).toBe(5);
    expect([...disk.files.keys()]).toHaveLength(2);
    expect(secure(first, 6)).toBe(9);
    first.store.prune((error, oldestKept) => expect(error ?? oldestKept).toEqual({ index: 9, term: 1 }));
    for (let round = 0; round < 3; round += 1) {
      const [copy, other] = [...disk.files.keys()].filter((path) => path.endsWith(".snapshot")).sort();
      expect(disk.bytesOf(copy ?? "")).toEqual(disk.bytesOf(other ?? ""));
      const bytes = disk.bytesOf((round === 1 ? copy : other) ?? "");
      bytes[OWNER_BYTES + 300] = (bytes[OWNER_BYTES + 300] ?? 0) ^ 1;
      const found = openedAt(disk);
      expect(found.newest).toEqual(metadata(9));
      expect(read(found, 9, 0, 100)).toHaveLength(100);
      runTask(found.cleanUp, (error) => expect(error).toBeNull());
      if (round === 1) disk.files.delete(copy ?? "");
      expect(secure(openedAt(disk), 9)).toBe(9);
    }
  });

  test("a corrupt snapshot is not duplicated", () => {
    const disk = new BytesDisk();
    const found = take(disk, [9]);
    const bytes = disk.bytesOf(pathOf(disk, 9));
    bytes[OWNER_BYTES + 300] = (bytes[OWNER_BYTES + 300] ?? 0) ^ 1;
    expect(secure(found, 9)).toBeInstanceOf(Error);
    expect([...disk.files.keys()]).toHaveLength(1);
  });
});

test("a snapshot that could not be removed is pruned the next time, unless a new one has taken its name", () => {
  const disk = new BytesDisk();
  const { store } = take(disk, [5, 9, 14, 20]);
  const prune = (): string | null => {
    let reported: string | null = null;
    store.prune((error) => {
      reported = error?.message ?? null;
    });
    return reported;
  };
  disk.before = ({ kind }) => (kind === "remove" ? "ENOSPC" : null);
  expect(prune()).toContain("ENOSPC");
  disk.before = () => null;
  const again = store.begin(metadata(9));
  again.finish((error) => expect(error).toBeNull());
  const letGo = store.hold({ index: 9, term: 1 });
  expect(prune()).toBeNull();
  expect([...disk.files.keys()].sort()).toEqual([9, 14, 20].map((index) => pathOf(disk, index)));
  letGo();
  expect(prune()).toBeNull();
  expect([...disk.files.keys()].sort()).toEqual([14, 20].map((index) => pathOf(disk, index)));
});

test("a snapshot that is in use when pruning starts is kept, because it may become the current one", () => {
  const disk = new BytesDisk();
  const { store } = take(disk, [1, 2, 3, 4]);
  const letGo = store.hold({ index: 2, term: 1 });
  const removals: (() => void)[] = [];
  const remove = disk.remove.bind(disk);
  disk.remove = (path, done) => removals.push(() => remove(path, done));
  store.prune((error) => expect(error).toBeNull());
  letGo();
  for (let next = removals.shift(); next !== undefined; next = removals.shift()) next();
  expect(pathOf(disk, 2)).toContain("snapshots/");
  expect(() => pathOf(disk, 1)).toThrow("there is no snapshot 1");
});

test("a snapshot that comes into use while an older one is being removed is kept", () => {
  const disk = new BytesDisk();
  const { store } = take(disk, [1, 2, 3, 4]);
  const removals: (() => void)[] = [];
  const remove = disk.remove.bind(disk);
  disk.remove = (path, done) => removals.push(() => remove(path, done));
  store.prune((error) => expect(error).toBeNull());
  store.hold({ index: 2, term: 1 });
  for (let next = removals.shift(); next !== undefined; next = removals.shift()) next();
  expect([...disk.files.keys()].sort()).toEqual([2, 3, 4].map((index) => pathOf(disk, index)));
});

describe("after the snapshot folder was deleted, the next snapshot", () => {
  function writeWithoutFolder(disk: BytesDisk): Error | null {
    const { store } = openedAt(disk);
    disk.operations.length = 0;
    disk.before = ({ kind }) =>
      kind === "open" && !disk.operations.some((each) => each.kind === "makeDirectory") ? "ENOENT" : null;
    const errors: (Error | null)[] = [];
    const writing = store.begin(metadata(1));
    writing.add(Uint8Array.of(1), (error) => (error === null ? writing.finish((last) => errors.push(last)) : errors.push(error)));
    expect(errors).toHaveLength(1);
    return errors[0] ?? null;
  }

  test("recreates it durably, because the log is then trimmed", () => {
    const disk = new BytesDisk();
    expect(writeWithoutFolder(disk)).toBeNull();
    expect(disk.operations.slice(1, 3)).toEqual([
      { kind: "makeDirectory", path: "snapshots" },
      { kind: "syncDirectory", path: "" },
    ]);
  });

  test("fails if the whole data directory is gone", () => {
    const lost = new DiskError("OTHER", "lock", "/disk", "the data directory was deleted");
    const disk = Object.assign(new BytesDisk(), { checkLock: () => lost });
    expect([writeWithoutFolder(disk), disk.files.size]).toEqual([lost, 0]);
  });
});

test("the marker of an on-disk state machine follows the kind of the latest start", () => {
  const disk = new BytesDisk();
  const markers = [true, true, false].map((isOnDisk) => {
    const { store } = openedAt(disk);
    runSync(() => store.recordKind(isOnDisk));
    return disk.files.has("snapshots/on-disk");
  });
  expect(markers).toEqual([true, true, false]);
});

test("a throttled copy does not pause for the time that it waited for another group's copy", () => {
  const [disk, copying] = [new BytesDisk(), new OneByOne()];
  take(disk, [5]);
  const endsOfOtherCopies: ((error: null) => void)[] = [];
  copying.run(
    () => perform((done) => void endsOfOtherCopies.push(done)),
    () => undefined,
  );
  let now = 0;
  const pauses: number[] = [];
  const clock = { now: () => now, setTimer: (at: number) => pauses.push(at - now) } as unknown as Clock;
  const outcomes: unknown[] = [];
  openedAt(disk, copying).store.secure(5, (...outcome) => outcomes.push(outcome), new Throttle(clock, 3, () => false));
  expect(outcomes).toEqual([]);
  now = 1_000_000;
  for (const end of endsOfOtherCopies) end(null);
  expect([pauses, outcomes]).toEqual([[], [[null, 5]]]);
});
