/** A log that many groups share: when its segments are removed, and what a removed group leaves behind. */
import { expect, test } from "vitest";
import type { RecoveredGroup } from "../../../src/runtime/log/group-log.js";
import { openLog } from "../../../src/runtime/log/open-log.js";
import { segmentPath } from "../../../src/runtime/log/segment.js";
import type { WriteAheadLog } from "../../../src/runtime/log/write-ahead-log.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { runTask } from "../../../src/runtime/task.js";
import { BytesDisk } from "./bytes-disk.js";
import { entry, OWNER, SEGMENT_BYTES, StillClock, state, terms } from "./log-bench.js";

const NOTHING = { onDurable: () => undefined, onError: () => undefined };

/** A disk that blocks the syncs of one file until the test releases them. */
class HeldDisk extends BytesDisk {
  holds: (path: string) => boolean = () => false;
  readonly held: (() => void)[] = [];

  override open(...[path, mode, done]: Parameters<Disk["open"]>): void {
    super.open(path, mode, (error, file) => {
      if (file === null) return done(error, file);
      const sync = (call: Parameters<typeof file.sync>[0]): void => {
        if (this.holds(path)) this.held.push(() => file.sync(call));
        else file.sync(call);
      };
      done(null, { ...file, sync });
    });
  }

  letGo(): void {
    this.holds = () => false;
    for (const sync of this.held.splice(0)) sync();
  }
}

function open(disk: Disk): { readonly log: WriteAheadLog; readonly groups: ReadonlyMap<number, RecoveredGroup> } {
  const results: { log: WriteAheadLog; groups: ReadonlyMap<number, RecoveredGroup> }[] = [];
  let failure: Error | null = null;
  runTask(
    () => openLog({ disk, clock: new StillClock(), owner: OWNER, segmentBytes: SEGMENT_BYTES, manyGroups: true }),
    (error, result) => {
      failure = error;
      if (result !== null) results.push(result);
    },
  );
  if (failure !== null) throw failure as Error;
  return results[0] ?? expect.fail("the log did not open at once");
}

const batch = (ticket: number, entries: ReturnType<typeof entry>[], logStart: { index: number; term: number } | null = null) => ({
  ticket,
  hardState: state(1),
  hardStateChanged: true,
  logStart: logStart === null ? null : { position: logStart, keepSuffix: false },
  entries,
});

const large = (index: number) => entry(index, 1, new Uint8Array(40_000).fill(7));

test("a removed group stays removed after a restart, although older segments hold its entries", () => {
  const disk = new BytesDisk();
  const { log } = open(disk);
  const [kept, removed] = [log.forGroup(1, NOTHING), log.forGroup(2, NOTHING)];
  kept.append(batch(1, [entry(1, 1)]));
  removed.append(batch(1, [entry(1, 1)]));
  log.forget(2);
  for (let index = 2; index < 6; index += 1) kept.append(batch(index, [large(index)]));
  const { groups } = open(disk.copy());
  expect([...groups.keys()]).toEqual([1]);
  expect(groups.get(1)?.entries).toHaveLength(5);
});

test.each(["named", "begun"])("a batch that waits for a segment (not %s) is not written if its group is removed", (stage) => {
  const disk = new HeldDisk();
  const { log } = open(disk);
  const [kept, removed] = [log.forGroup(1, NOTHING), log.forGroup(2, NOTHING)];
  const hold = (): void => {
    disk.holds = (path) => path.endsWith(".tmp");
  };
  // The first write has the next segment made, before it is needed.
  if (stage === "begun") hold();
  removed.append(batch(1, [large(1)]));
  hold();
  removed.append(batch(2, [large(2)]));
  expect(disk.held).toHaveLength(1);
  log.forget(2);
  disk.letGo();
  kept.append(batch(1, [entry(1, 1)]));
  expect(terms(open(disk.copy()).groups.get(1)?.entries ?? [])).toBe("1:1");
  // Nor does a later segment know it.
  for (let index = 2; index < 6; index += 1) kept.append(batch(index, [large(index)]));
  expect([...open(disk.copy()).groups.keys()]).toEqual([1]);
});

test("a group's rewritten log replaces old segments only once it is durable", () => {
  const disk = new HeldDisk();
  const { log } = open(disk);
  let isPinning = false;
  const still = log.forGroup(1, {
    ...NOTHING,
    onPinning: () => {
      isPinning = true;
      // Too large for the present segment: the next one is begun for it, and it is then that old ones are looked at.
      still.append(batch(2, [entry(1, 1, new Uint8Array(50_000).fill(1))], { index: 0, term: 0 }));
    },
  });
  const busy = log.forGroup(2, NOTHING);
  disk.before = ({ kind }) => {
    // Once the new segment has its name, what is written into it waits.
    if (kind === "rename" && isPinning) disk.holds = (path) => path.endsWith(".tmp");
    return null;
  };
  still.append(batch(1, [entry(1, 1, new Uint8Array(50_000).fill(1))]));
  const first = segmentPath(1);
  let index = 0;
  while (index < 40 && disk.held.length === 0) {
    index += 1;
    busy.append(batch(index, [large(index)]));
    busy.release({ index, term: 1 });
  }
  expect(disk.held.length).toBeGreaterThan(0);
  expect(disk.files.has(first)).toBe(true);
  disk.before = () => null;
  disk.letGo();
  for (const more of [1, 2, 3, 4]) busy.append(batch(index + more, [large(index + more)]));
  expect(disk.files.has(first)).toBe(false);
  expect(open(disk.copy()).groups.get(1)?.entries).toHaveLength(1);
});

test("old segments are still removed after one removal could not be synced", () => {
  const disk = new BytesDisk();
  const { log } = open(disk);
  const group = log.forGroup(1, NOTHING);
  let failures = 0;
  disk.before = ({ kind }) => {
    // The folder is opened to be synced, and for a moment the process has no descriptor left.
    if (kind !== "syncDirectory" || failures > 0 || disk.operations.at(-2)?.path !== "log/used.tmp") return null;
    failures += 1;
    return "OTHER";
  };
  for (let index = 1; index <= 20; index += 1) {
    group.append(batch(index, [large(index)]));
    group.release({ index, term: 1 });
  }
  expect(failures).toBe(1);
  expect([...disk.files.keys()].filter((path) => path.endsWith(".segment")).length).toBeLessThan(5);
});
