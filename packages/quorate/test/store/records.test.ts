/** A record reads back as it was written, whichever form its head has, and wherever its body is. */
import { expect, test } from "vitest";
import { MvccStore } from "../../src/store/mvcc/mvcc.js";
import {
  gather,
  NO_RECORD,
  RecordCursor,
  type RecordHead,
  RecordLog,
  SLAB_BYTES,
  walkSlab,
} from "../../src/store/mvcc/records.js";
import { bytes, TestStore, text } from "./harness.js";

const FIRST: RecordHead = {
  modRevision: 9,
  createRevision: 9,
  version: 1,
  previous: NO_RECORD,
  jump: NO_RECORD,
  sub: 0,
  depth: 1,
};
const EDGES = [2 ** 31 - 1, 2 ** 31, 2 ** 31 + 8, 2 ** 31 + 9, 2 ** 32, 2 ** 52];

function headOf({ modRevision, createRevision, version, previous, jump, sub, depth }: RecordCursor): RecordHead {
  return { modRevision, createRevision, version, previous, jump, sub, depth };
}

function bodyOf({ bytes: slab, bodyStart, bodyLength }: RecordCursor): string {
  return text(slab.subarray(bodyStart, bodyStart + bodyLength));
}

test.each<[Partial<RecordHead>, number]>([
  [{}, 24],
  [{ version: 0, createRevision: 0, previous: 0, jump: 0, depth: 2, sub: 2 ** 32 - 1 }, 24],
  [{ previous: 5, jump: NO_RECORD, depth: 3 }, 32],
  [{ previous: 5, jump: 5, depth: 1 }, 32],
  [{ createRevision: 2 }, 40],
  [{ version: 7, previous: 5, jump: 5, depth: 2 ** 32 - 1 }, 40],
  [{ version: 2 ** 31 }, 64],
])("a head with %o takes %i bytes", (fields, size) => {
  const cursor = new RecordCursor();
  new RecordLog().append({ ...FIRST, ...fields }, 0, cursor);
  expect([headOf(cursor), cursor.size]).toEqual([{ ...FIRST, ...fields }, size]);
});

test("numbers of any size survive, also when their records move to a slab with other bases", () => {
  const heads = [9, ...EDGES].flatMap((modRevision) =>
    [0, ...EDGES].flatMap((far) => {
      const head = { ...FIRST, modRevision, createRevision: modRevision };
      return [
        head,
        { ...head, previous: far, jump: far, depth: 2, version: 0, createRevision: 0 },
        { ...head, previous: 3, jump: far, depth: 7 },
        { ...head, version: far + 1, createRevision: Math.max(1, modRevision - far) },
      ];
    }),
  );
  const log = new RecordLog();
  const cursor = new RecordCursor();
  const body = (number: number): string => `${number}`.padEnd(2001, ".");
  const references = heads.map((head, number) => {
    const reference = log.append(head, 2001, cursor);
    cursor.bytes.set(bytes(body(number)), cursor.bodyStart);
    cursor.supersededAt = head.modRevision + 1;
    return reference;
  });
  const read = (): unknown[] =>
    references.map((reference) => log.find(reference, cursor) && [headOf(cursor), cursor.supersededAt, bodyOf(cursor)]);
  const written = heads.map((head, number) => [head, head.modRevision + 1, body(number)]);
  expect(log.slabCount).toBeGreaterThan(2);
  expect(read()).toEqual(written);
  const gathered = gather(log.freeze().slabs, () => true);
  log.replace(0, log.slabCount - 1, gathered);
  expect(read()).toEqual(written);
});

test("a tombstone keeps its key when compaction removes the record that it borrowed it from", () => {
  const store = new MvccStore();
  const write = (key: string, length: number): void => {
    store.put(key, bytes(key), new Uint8Array(length), 0n);
    store.commit();
  };
  write("deleted", 1000);
  const before = store.records.usedBytes;
  store.delete("deleted");
  store.commit();
  expect(store.records.usedBytes - before).toBe(24);
  write("in the next slab", 100_000);
  store.compact(3);
  while (store.sweeper.busy) store.sweeper.step();
  const cursor = new RecordCursor();
  const left: unknown[] = [];
  for (const slab of store.records.freeze().slabs.slice(0, 1))
    walkSlab(slab, slab.used, cursor, () => left.push([cursor.modRevision, cursor.isTombstone, bodyOf(cursor)]));
  expect(left).toEqual([[3, true, "\x0a\x07deleted"]]);
});

test.each([-200, -64, -40, 0, 64])("records are found after one whose size differs from a slab's by %i bytes", (excess) => {
  const store = new TestStore();
  store.put({ key: "a", value: "x".repeat(SLAB_BYTES + excess) });
  store.delete({ key: "a" });
  store.put({ key: "b", value: "small" });
  store.put({ key: "a", value: "again" });
  for (const each of [store, store.restored()]) expect(each.list({ key: "a", rangeEnd: "c" })).toBe("a=again@5 b=small@4");
});

test("a restored store is no larger than the original", () => {
  const store = new TestStore();
  for (let number = 0; number < 100; number += 1) {
    const key = `${number % 30}`.padEnd(200, "k");
    store.put({ key });
    store.delete({ key });
  }
  expect(store.restored().machine.sizeInUseInBytes).toBe(store.machine.sizeInUseInBytes);
});
