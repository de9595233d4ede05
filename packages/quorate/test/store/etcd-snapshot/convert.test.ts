/** Conversions between the store and etcd's database. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { EtcdSnapshotError, exportingToEtcd, importingFromEtcd } from "../../../src/store/etcd-snapshot/index.js";
import { encodeLease, encodeRevision, encodeUint64 } from "../../../src/store/etcd-snapshot/schema.js";
import { type AuthData, alarmCommand, inOneGo, KvMachine, MAX_LEASE_TTL } from "../../../src/store/index.js";
import { bytes, rangeRequest, readRange, TestStore } from "../harness.js";
import { bytesOf, type Contents, read, readerOf, write } from "./files.js";

const NOTHING = new Uint8Array(0);

function exported(machine: KvMachine): Buffer {
  return bytesOf(inOneGo(exportingToEtcd(machine)));
}

/** Like a member, this restores the snapshot that the import writes. */
function imported(file: Buffer, maxMemoryBytes = 1e9): { readonly machine: KvMachine; readonly warnings: readonly string[] } {
  const { machine: loaded, warnings } = inOneGo(importingFromEtcd(readerOf(file), maxMemoryBytes));
  const machine = new KvMachine();
  const chunks = [...loaded.snapshot()];
  for (const chunk of chunks) machine.restore(chunk, chunk === chunks.at(-1));
  return { machine, warnings };
}

/** Everything that a client can observe: each readable revision, the hash, and the leases with their keys. */
function observed(machine: KvMachine): object {
  const { currentRevision, compactedRevision } = machine;
  const revisions = Array.from({ length: currentRevision + 1 }, (_, revision) =>
    readRange(machine, rangeRequest({ key: "\0", rangeEnd: "\0", revision })),
  );
  const leases = new Map(
    Array.from(machine.leases.all(), ({ id, ttl }) => [id, { ttl, keys: new Set(machine.leases.keysOf(id)) }]),
  );
  return { currentRevision, compactedRevision, revisions, hash: inOneGo(machine.hashingHistory(0)), leases };
}

/** Revisions 2 to 6. */
function sample(): TestStore {
  const store = new TestStore();
  store.grant(7n);
  store.put({ key: "a", value: "1" });
  store.put({ key: "b", value: "2" });
  store.put({ key: "a", value: "3", lease: 7n });
  store.delete({ key: "b" });
  store.put({ key: "c", value: "4" });
  return store;
}

function changed(change: (contents: Contents) => Contents): Buffer {
  const contents = read(exported(sample().machine));
  return write({ ...contents, ...change(contents) });
}

describe("a round trip", () => {
  test("preserves any history", async () => {
    const key = fc.constantFrom("a", "b", "c", "\0\xff");
    const lease = fc.constantFrom(1n, -1n, 2n ** 32n, -(2n ** 63n));
    const operation = fc.oneof(
      fc.tuple(key, fc.string(), fc.option(lease, { nil: 0n, freq: 2 })).map(
        ([key, value, lease]) =>
          (store: TestStore) =>
            store.put({ key, value, lease }),
      ),
      key.map((key) => (store: TestStore) => store.put({ key })),
      fc.tuple(key, fc.constantFrom("", "z")).map(
        ([key, rangeEnd]) =>
          (store: TestStore) =>
            store.delete({ key, rangeEnd }),
      ),
      fc.tuple(lease, fc.nat(99)).map(
        ([id, ttl]) =>
          (store: TestStore) =>
            store.grant(id, ttl + 1),
      ),
      lease.map((id) => (store: TestStore) => store.revoke(id)),
      fc.nat(5).map((back) => (store: TestStore) => store.compact(Math.max(0, store.machine.currentRevision - back))),
    );
    const property = fc.property(fc.array(operation, { maxLength: 50, size: "max" }), (operations) => {
      const store = new TestStore();
      for (const each of operations) each(store);
      const { machine, warnings } = imported(exported(store.machine));
      expect({ ...observed(machine), warnings }).toEqual({ ...observed(store.machine), warnings: [] });
    });
    await fc.assert(property, { seed: 1, numRuns: 100 });
  });

  test("preserves a revision that no record has", () => {
    const { machine } = sample();
    machine.bumpRevision(2 ** 51);
    expect(imported(exported(machine)).machine).toMatchObject({ currentRevision: 2 ** 51 + 6, compactedRevision: 2 ** 51 + 6 });
  });

  test("preserves users and roles", () => {
    const permissions = [
      { type: 0, key: bytes("a"), rangeEnd: NOTHING },
      { type: 2, key: bytes("b"), rangeEnd: bytes("\0") },
    ];
    const user = (name: string, roles: readonly string[]) => ({
      name,
      passwordHash: bytes(`hash ${roles.length}`),
      noPassword: false,
      roles,
    });
    // UTF-8 and UTF-16 order the last two names differently.
    const users = [
      { ...user("cert", []), passwordHash: NOTHING, noPassword: true },
      user("root", ["r", "root"]),
      user("ｚ", ["r"]),
      user("😀", []),
    ];
    const auth: AuthData = {
      enabled: true,
      revision: 77,
      users,
      roles: [
        { name: "r", permissions },
        { name: "root", permissions: [] },
      ],
    };
    const { machine } = sample();
    machine.importAuth(auth);
    const copy = imported(exported(machine)).machine.auth.toData();
    expect(copy).toEqual(machine.auth.toData());
    expect(copy).toMatchObject({ enabled: true, revision: 77, users: { length: 4 }, roles: [{ permissions }, {}] });
  });

  test("preserves a CORRUPT alarm, but not NOSPACE", () => {
    const store = sample();
    for (const type of ["NOSPACE", "CORRUPT"] as const) store.command(alarmCommand({ memberId: 2n ** 63n, type }, true));
    const { machine, warnings } = imported(exported(store.machine));
    expect(machine.alarms).toEqual([{ memberId: 2n ** 63n, type: "CORRUPT" }]);
    expect(warnings).toEqual([expect.stringContaining("CORRUPT")]);
  });
});

test("an export has the state at its start, whatever is written and compacted meanwhile", () => {
  const store = sample();
  for (let count = 0; count < 40; count += 1) store.put({ key: `k${count % 20}`, value: "v".repeat(50_000) });
  const expected = exported(store.machine);
  const disturb = (): void => {
    store.revoke(7n);
    store.put({ key: `k${store.machine.currentRevision % 20}`, value: "newer" });
    store.compact(store.machine.currentRevision);
    while (store.machine.sweeping) store.machine.sweep();
  };
  const steps = exportingToEtcd(store.machine);
  disturb();
  let step = steps.next();
  for (; step.done !== true; step = steps.next()) disturb();
  const chunks = Array.from(step.value.chunks(), (chunk) => {
    disturb();
    return chunk;
  });
  expect(store.machine.currentRevision).toBeGreaterThan(50);
  expect(step.value.size).toBe(expected.length);
  expect(Buffer.concat(chunks).equals(expected)).toBe(true);
});

describe("an import", () => {
  const meta = (name: string, value: Uint8Array) => ({ key: bytes(name), value });

  test("finishes a compaction that etcd had only scheduled", () => {
    const file = changed(() => ({
      meta: [meta("finishedCompactRev", encodeRevision(2)), meta("scheduledCompactRev", encodeRevision(5))],
    }));
    const store = sample();
    store.compact(5);
    expect(observed(imported(file).machine)).toEqual(observed(store.machine));
  });

  test("skips the record that etcdutl's revision bump leaves", () => {
    const { machine, warnings } = imported(
      changed(({ key = [] }) => ({
        key: [...key, { key: encodeRevision(1006), value: NOTHING }],
        meta: [meta("scheduledCompactRev", encodeRevision(1006))],
      })),
    );
    expect(machine).toMatchObject({ currentRevision: 1006, compactedRevision: 1006 });
    expect(warnings).toEqual([expect.stringContaining("--bump-revision")]);
  });

  test("keeps a key whose lease is missing, and reserves the lease's ID", () => {
    const { machine, warnings } = imported(changed(() => ({ lease: [] })));
    expect(machine.leases.get(7n)).toMatchObject({ ttl: MAX_LEASE_TTL, keyCount: 1 });
    expect(warnings).toEqual([expect.stringContaining("leases are missing")]);
  });

  test("reports a NOSPACE alarm and an unknown bucket", () => {
    const { machine, warnings } = imported(
      changed(() => ({ alarm: [{ key: Uint8Array.of(8, 1, 16, 1), value: NOTHING }], other: [] })),
    );
    expect(machine.alarms).toEqual([]);
    expect(warnings).toEqual([expect.stringContaining('["other"]'), expect.stringContaining("NOSPACE")]);
  });

  test.each<[string, (contents: Contents) => Contents, string]>([
    ["a newer storage version", () => ({ meta: [meta("storageVersion", bytes("3.8.0"))] }), 'storage version "3.8.0"'],
    ["a revision beyond the limit", () => ({ meta: [meta("finishedCompactRev", encodeRevision(2 ** 53))] }), "only up to"],
    [
      "a record at another revision",
      ({ key = [] }) => ({ key: key.slice(0, 1).map(({ value }) => ({ key: encodeRevision(9), value })) }),
      "contradicts itself",
    ],
    ["a malformed record", () => ({ key: [{ key: encodeRevision(2), value: Uint8Array.of(10, 99) }] }), "a record is malformed"],
    [
      "a lease without an ID",
      () => ({ lease: [{ key: encodeUint64(0n), value: encodeLease({ id: 0n, ttl: 5 }) }] }),
      "impossible lease",
    ],
    ["an unreadable auth flag", () => ({ auth: [meta("authEnabled", Uint8Array.of(3))] }), "authentication settings"],
    ["authentication without a root user", () => ({ auth: [meta("authEnabled", Uint8Array.of(1))] }), "there is no root user"],
    ["a name that is not UTF-8", () => ({ authUsers: [meta("\xff", NOTHING)] }), "not valid UTF-8"],
  ])("refuses %s", (_name, change, message) => {
    expect(() => imported(changed(change))).toThrow(message);
  });

  test("refuses another program's database, and one without etcd's auth bucket", () => {
    expect(() => imported(write({ accounts: [] }))).toThrow("not one of etcd");
    const { auth: _auth, ...rest } = read(exported(sample().machine));
    expect(() => imported(write(rest))).toThrow("the bucket auth is missing");
  });

  test("refuses data that does not fit in memory", () => {
    expect(() => imported(exported(sample().machine), 100)).toThrow("does not fit in memory");
  });

  test("of damaged data either fails cleanly or writes a snapshot that a member can restore", async () => {
    const intact = exported(sample().machine);
    const used = [...intact.keys()].filter((at) => at >= 3 * 4096 && intact[at] !== 0);
    const property = fc.property(fc.constantFrom(...used), fc.nat(8), fc.nat(255), (at, offset, byte) => {
      const file = Buffer.from(intact);
      file[at + offset] = byte;
      try {
        imported(file);
      } catch (error) {
        if (!(error instanceof EtcdSnapshotError)) throw error;
      }
    });
    await fc.assert(property, { seed: 1, numRuns: 600 });
  });
});
