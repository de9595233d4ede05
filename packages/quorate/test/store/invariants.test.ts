/** The store's assertions. No command can trigger them, so these tests play the part of a bug in a command's handler. */
import { expect, test } from "vitest";
import type { MvccStore } from "../../src/store/mvcc/mvcc.js";
import { bytes, TestStore } from "./harness.js";

const put = (mvcc: MvccStore): void => mvcc.put("a", bytes("a"), bytes("new"), 0n);

test.each<[string, string, (mvcc: MvccStore) => void]>([
  ["deleting a missing key", "only an existing key is deleted", (mvcc) => mvcc.delete("missing")],
  ["deleting a key twice", "only an existing key is deleted", (mvcc) => mvcc.delete("deleted")],
  ["compacting the future", "compacted < compaction <= current", (mvcc) => mvcc.compact(5)],
  ["compacting a revision twice", "compacted < compaction <= current", (mvcc) => mvcc.compact(2)],
  ["granting a lease twice", "a lease is granted once", (mvcc) => mvcc.leases.grant(7n, 60, 9)],
  [
    "writing below a key's revision",
    "a key's revisions never decrease",
    (mvcc) => put(Object.assign(mvcc, { currentRevision: 2 })),
  ],
])("%s is stopped before a record is written", (_what, name, bug) => {
  const store = new TestStore();
  store.put({ key: "deleted" });
  store.delete({ key: "deleted" });
  store.put({ key: "a" });
  store.compact(2);
  store.grant(7n);
  const { mvcc } = store.machine;
  const { sizeInBytes } = mvcc;
  expect(() => bug(mvcc)).toThrow(name);
  expect(mvcc).toMatchObject({ sizeInBytes, keyCount: 1, compactedRevision: 2 });
});

test("a write that its command did not commit is neither acknowledged nor put in a snapshot", () => {
  const store = new TestStore();
  put(store.machine.mvcc);
  expect(() => store.grant(7n)).toThrow("a command commits all its writes");
  expect(() => store.machine.snapshot()).toThrow("a command commits all its writes");
});
