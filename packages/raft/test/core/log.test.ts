/** Compares the log with a plain list of entries. Applied entries are stored in a packed form, which must not be observable. */
import v8 from "node:v8";
import vm from "node:vm";
import { expect, test } from "vitest";
import { RaftLog } from "../../src/core/replication/log.js";
import { type Entry, type EntryType, NO_POSITION } from "../../src/core/types.js";
import { SeededRandom } from "../../src/sim/index.js";

const TYPES: readonly EntryType[] = ["command", "noop", "session", "configuration"];

/** Buffers are shared by some entries, as in a running node. */
function entryMaker(random: SeededRandom): (index: number, term: number) => Entry {
  let buffer = new Uint8Array(4096);
  let at = 0;
  return (index, term) => {
    const length = random.nextUint32() % 40;
    if (at + length > buffer.length) [buffer, at] = [new Uint8Array(4096), 0];
    const data = buffer.subarray(at, at + length).fill(index);
    at += length;
    return { index, term, type: TYPES[random.nextUint32() % TYPES.length] ?? "command", data };
  };
}

const shown = (entries: readonly (Entry | null | undefined)[]): string =>
  entries.map((entry) => (entry == null ? "none" : `${entry.index}/${entry.term} ${entry.type} ${entry.data.join()}`)).join("\n");

test("the log behaves like a plain list under packing, truncation, compaction and resets", () => {
  for (let seed = 1; seed <= 10; seed += 1) {
    const random = new SeededRandom(seed);
    const below = (max: number): number => (max <= 0 ? 0 : random.nextUint32() % max);
    const makeEntry = entryMaker(random);
    const log = new RaftLog(NO_POSITION, []);
    let start = NO_POSITION;
    let plain: Entry[] = [];
    let applied = 0;
    let term = 1;
    for (let step = 0; step < 100; step += 1) {
      const last = start.index + plain.length;
      const action = below(10);
      if (action < 5) {
        const entries = Array.from({ length: below(500) }, (_, position) => makeEntry(last + 1 + position, term));
        log.append(entries, step + 1);
        log.completed(step + 1);
        plain.push(...entries);
      } else if (action < 7) {
        applied += below(last - applied + 1);
        log.pack(applied);
      } else if (action === 7 && applied < last) {
        const from = applied + 1 + below(last - applied);
        log.truncateFrom(from);
        plain = plain.slice(0, from - start.index - 1);
        term += 1;
      } else if (action === 8) {
        const to = start.index + below(applied - start.index + 1);
        start = { index: to, term: plain[to - start.index - 1]?.term ?? start.term };
        plain = plain.filter(({ index }) => index > to);
        log.compactTo(to);
      } else if (action === 9 && below(10) === 0) {
        start = { index: last + 5, term };
        [plain, applied] = [[], last + 5];
        log.restart(start, false);
      }
      expect(log.start).toEqual(start);
      expect(log.lastIndex).toBe(start.index + plain.length);
      expect(log.lastTerm).toBe(plain.at(-1)?.term ?? start.term);
      expect(log.bytes).toBe(plain.reduce((sum, { data }) => sum + data.length, 0));
      for (let checks = 0; checks < 3; checks += 1) {
        const index = start.index + 1 + below(plain.length + 1);
        const there = plain[index - start.index - 1] ?? null;
        expect(shown([log.entryAt(index)])).toBe(shown([there]));
        expect(log.termAt(index)).toBe(there?.term ?? null);
        expect(log.bytesAt(index)).toBe(there?.data.length ?? 0);
        const max = 1 + below(20);
        const slice = log.slice(index, Number.MAX_SAFE_INTEGER, max);
        expect(shown(slice)).toBe(shown(plain.slice(index - start.index - 1, index - start.index - 1 + max)));
      }
      expect(log.entryAt(start.index)).toBeNull();
      expect(log.termAt(start.index)).toBe(start.term);
    }
  }
});

test("applied entries are never truncated", () => {
  const log = new RaftLog(NO_POSITION, []);
  const makeEntry = entryMaker(new SeededRandom(1));
  log.append(
    Array.from({ length: 1000 }, (_, position) => makeEntry(position + 1, 1)),
    1,
  );
  log.pack(600);
  expect(() => log.truncateFrom(600)).toThrow("applied entries are never truncated");
  log.truncateFrom(601);
  expect([log.lastIndex, log.lastTerm]).toEqual([600, 1]);
  expect(log.isUpToDate(599, 1)).toBe(false);
});

test("compacted entries leave memory, although later ones were packed with them", async () => {
  v8.setFlagsFromString("--expose-gc");
  const log = new RaftLog(NO_POSITION, []);
  const buffers = Array.from({ length: 400 }, (_, position) => {
    const data = new Uint8Array(1000);
    log.append([{ index: position + 1, term: 1, type: "command", data }], 1);
    return new WeakRef(data.buffer);
  });
  log.completed(1);
  log.pack(399);
  log.compactTo(390);
  // A weak reference keeps its target until the end of the turn.
  await new Promise(setImmediate);
  (vm.runInNewContext("gc") as () => void)();
  expect(buffers.filter((buffer) => buffer.deref() !== undefined)).toHaveLength(log.lastIndex - 390);
});
