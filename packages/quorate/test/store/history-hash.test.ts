/** The history hash must equal etcd's. The expected values come from etcd 3.4.23 after the same requests. */
import { describe, expect, it } from "vitest";
import { inOneGo } from "../../src/store/index.js";
import { STEP_KEYS } from "../../src/store/steps.js";
import { bytes, putRequest, TestStore } from "./harness.js";

function hashOf(store: TestStore, revision = 0): number | string {
  const found = inOneGo(store.machine.hashingHistory(revision));
  return "code" in found ? found.message : found.hash;
}

/** Puts, a deletion, a transaction and the end of a lease: revisions 2 to 9. */
function written(): TestStore {
  const store = new TestStore();
  store.put({ key: "a", value: "1" });
  store.put({ key: "b", value: "2" });
  store.put({ key: "a", value: "3" });
  store.delete({ key: "b" });
  store.grant(0x1234n);
  store.put({ key: "c", value: "leased", lease: 0x1234n });
  store.txn({
    success: [
      { kind: "put", request: putRequest({ key: "d", value: "4", lease: 0x1234n }) },
      { kind: "put", request: putRequest({ key: "e" }) },
      { kind: "deleteRange", request: { key: bytes("a"), rangeEnd: bytes(""), prevKv: false } },
    ],
  });
  store.revoke(0x1234n);
  store.put({ key: "f", value: "5" });
  return store;
}

describe("the hash of a history", () => {
  it("matches etcd's at any revision", () => {
    const store = written();
    const hashes = [0, 1, 2, 3, 4, 5, 6, 7, 8, 9].map((revision) => hashOf(store, revision));
    expect(hashes).toEqual([
      3265433230, 1084519789, 2587454935, 1827592406, 2069675932, 1125682900, 1144495892, 983102950, 177267957, 3265433230,
    ]);
    expect(hashOf(store, 10)).toBe("etcdserver: mvcc: required revision is a future revision");
  });

  it("matches etcd's after compactions, whether or not their memory was freed", () => {
    const store = written();
    const hashes: (number | string)[] = [];
    for (const revision of [4, 5, 7, 8]) {
      store.compact(revision);
      hashes.push(hashOf(store), hashOf(store, 9));
      while (store.machine.sweeping) store.machine.sweep();
      expect(hashOf(store)).toBe(hashes.at(-1));
    }
    store.delete({ key: "a", rangeEnd: "z" });
    hashes.push(hashOf(store));
    store.compact(10);
    hashes.push(hashOf(store));
    expect(hashes).toEqual([
      630954572, 630954572, 2887557777, 2887557777, 3095226585, 3095226585, 1091848331, 1091848331, 80229362, 1084519789,
    ]);
    expect(hashOf(store, 9)).toBe("etcdserver: mvcc: required revision has been compacted");
  });

  it("matches etcd 3.7's at the revision of a compaction, and includes what the compaction deleted", () => {
    const store = written();
    store.delete({ key: "a", rangeEnd: "z" });
    const revisions = [4, 5, 7, 8, 9, 10];
    for (const revision of revisions) store.compact(revision);
    expect(revisions.map((revision) => inOneGo(store.machine.hashingHistory(revision)))).toMatchObject([
      { hash: 2069675932, compactedRevision: -1 },
      { hash: 1468967122, compactedRevision: 4 },
      { hash: 2311731818, compactedRevision: 5 },
      { hash: 1329134275, compactedRevision: 7 },
      { hash: 1091848331, compactedRevision: 8 },
      { hash: 424488534, compactedRevision: 9 },
    ]);
    expect(hashOf(store, 6)).toBe("etcdserver: mvcc: required revision has been compacted");
  });

  it("stays the same at the revision of a compaction while memory is freed, for ten compactions", () => {
    const store = new TestStore();
    for (let count = 0; count < 100; count += 1) store.put({ key: `k${count % 3}`, value: "v".repeat(50_000) });
    const before = hashOf(store, 90);
    store.compact(90);
    expect(hashOf(store, 90)).toBe(before);
    for (let revision = 91; revision < 100; revision += 1) store.compact(revision);
    while (store.machine.sweeping) store.machine.sweep();
    expect(hashOf(store, 90)).toBe(before);
    for (let count = 0; count < 10; count += 1) {
      store.put({ key: "k", value: "v" });
      store.compact(store.machine.currentRevision);
      while (store.machine.sweeping) store.machine.sweep();
    }
    expect(hashOf(store, 90)).toBe("etcdserver: mvcc: required revision has been compacted");
  });

  it("reflects the state at its first step, despite writes during later steps", () => {
    const store = new TestStore();
    for (let key = 0; key < 2 * STEP_KEYS; key += 1) store.put({ key: `k${key}`, value: "v" });
    const expected = hashOf(store);
    const steps = store.machine.hashingHistory(0);
    let count = 1;
    for (let step = steps.next(); ; step = steps.next(), count += 1) {
      if (step.done === true) {
        expect(step.value).toMatchObject({ hash: expected, revision: 2 * STEP_KEYS + 1 });
        break;
      }
      for (let key = 0; key < 100; key += 1) store.put({ key: `k${key * 50}`, value: "newer" });
      store.compact(store.machine.currentRevision);
      for (let left = 3; left > 0; left -= 1) store.machine.sweep();
    }
    expect(count).toBeGreaterThanOrEqual(3);
  });
});
