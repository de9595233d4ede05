/** Leases in the store: attaching keys, and deleting them with their lease, at one revision and in key order. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { encodeCommand, encodeLeaseIds } from "../../src/store/index.js";
import { STEP_KEYS } from "../../src/store/steps.js";
import { bytes, OPEN, putRequest, TestStore, text } from "./harness.js";

const ALL = { key: "\0", rangeEnd: OPEN };
const NOT_FOUND = "NotFound: etcdserver: requested lease not found";

const keysOf = (store: TestStore, id: bigint): string => [...store.machine.leases.keysOf(id)].sort().join(" ");

/** The keys whose own records name this lease. */
function holding(store: TestStore, id: bigint): string {
  const answer = store.range(ALL);
  if (typeof answer === "string") throw new Error(answer);
  const holders = answer.response.kvs.filter(({ lease }) => lease === id);
  return holders.map(({ key }) => text(key)).join(" ");
}

describe("a lease", () => {
  it("is granted once, renewed in batches, and revoked once", () => {
    const store = new TestStore();
    expect(store.grant(7n, 10)).toEqual({ revision: 1, response: { id: 7n, ttl: 10 } });
    expect(store.grant(7n, 10)).toBe("FailedPrecondition: etcdserver: lease already exists");
    expect(store.grant(-8n, 9_000_000_000)).toMatchObject({ response: { id: -8n, ttl: 9_000_000_000 } });
    expect(store.grant(9n, 9_000_000_001)).toBe("OutOfRange: etcdserver: too large lease TTL");
    expect(store.renew(-8n, 1n, 7n)).toEqual([9_000_000_000, 0, 10]);
    expect(store.revoke(7n)).toMatchObject({ revision: 1 });
    expect([store.revoke(7n), store.put({ key: "a", lease: 7n })]).toEqual([NOT_FOUND, NOT_FOUND]);
    expect(store.machine.leases.size).toBe(1);
  });

  it("deletes its keys when it ends, at one revision and in key order", () => {
    const store = new TestStore();
    store.grant(7n);
    for (const key of ["c", "a", "\xff", "b"]) store.put({ key, lease: 7n });
    store.put({ key: "kept" });
    expect(store.revoke(7n)).toMatchObject({ revision: 7 });
    expect(store.list(ALL)).toBe("kept=@6");
    const order: string[] = [];
    for (const key of ["a", "b", "c", "\xff"]) if (store.list({ key }) === "") order.push(key);
    expect(order).toEqual(["a", "b", "c", "\xff"]);
  });

  it("expires only if it has not been renewed since the expiry was proposed", () => {
    const store = new TestStore();
    store.grant(7n);
    store.put({ key: "a", lease: 7n });
    const renewedAt = store.machine.leases.get(7n)?.renewedAt ?? 0;
    store.renew(7n);
    store.expire(7n, renewedAt);
    expect(store.list(ALL)).toBe("a=@2");
    store.expire(7n, store.machine.leases.get(7n)?.renewedAt ?? 0);
    expect([store.list(ALL), store.machine.currentRevision, store.machine.leases.size]).toEqual(["", 3, 0]);
  });

  it("with many keys is revoked in steps", () => {
    const store = new TestStore();
    store.grant(7n);
    for (let key = 0; key < 3 * STEP_KEYS; key += 1) store.put({ key: `k${(key * 7919) % 100_003}`, lease: 7n });
    const data = encodeCommand("leaseRevoke", encodeLeaseIds([7n]));
    const steps = store.machine.applyInSteps([{ index: 1_000_000, term: 1, data }]);
    let count = 1;
    while (steps.next().done !== true) count += 1;
    expect(count).toBeGreaterThanOrEqual(4);
    expect([store.list(ALL), store.machine.currentRevision]).toEqual(["", 3 * STEP_KEYS + 2]);
  });
});

type Step =
  | { readonly kind: "grant" | "revoke" | "renew"; readonly lease: bigint }
  | { readonly kind: "put"; readonly key: string; readonly lease: bigint; readonly keep: boolean }
  | { readonly kind: "delete"; readonly key: string; readonly rangeEnd: string }
  | { readonly kind: "txn"; readonly key: string; readonly lease: bigint; readonly deleted: string }
  | { readonly kind: "compact" | "restore" };

const LEASES = [1n, 2n, -3n];
const lease = fc.constantFrom(0n, ...LEASES);
const key = fc.constantFrom("a", "b", "c", "d");
const step: fc.Arbitrary<Step> = fc.oneof(
  fc.record({ kind: fc.constantFrom("grant", "grant", "revoke", "renew"), lease }),
  fc.record({ kind: fc.constant("put"), key, lease, keep: fc.boolean() }),
  fc.record({ kind: fc.constant("put"), key, lease, keep: fc.boolean() }),
  fc.record({ kind: fc.constant("delete"), key, rangeEnd: fc.constantFrom("", "c", OPEN) }),
  fc.record({ kind: fc.constant("txn"), key, lease, deleted: key }),
  fc.record({ kind: fc.constantFrom("compact", "restore") }),
);

function take(store: TestStore, each: Step): TestStore {
  if (each.kind === "grant") store.grant(each.lease);
  else if (each.kind === "revoke") store.revoke(each.lease);
  else if (each.kind === "renew") store.renew(each.lease);
  else if (each.kind === "put")
    store.put({ key: each.key, value: each.keep ? "" : "x", lease: each.keep ? 0n : each.lease, ignoreLease: each.keep });
  else if (each.kind === "delete") store.delete(each);
  else if (each.kind === "txn")
    store.txn({
      success: [
        { kind: "put", request: putRequest({ key: each.key, lease: each.lease }) },
        { kind: "deleteRange", request: { key: bytes(each.deleted), rangeEnd: bytes(""), prevKv: false } },
      ],
    });
  else if (each.kind === "compact") store.compact(store.machine.currentRevision);
  else return store.restored();
  return store;
}

describe("leases and keys", () => {
  it("are detached once a key is rewritten with another lease or none", () => {
    const store = new TestStore();
    for (const id of [1n, 2n]) store.grant(id);
    for (const key of ["a", "b"]) store.put({ key, lease: 1n });
    store.put({ key: "a", lease: 2n });
    store.put({ key: "b" });
    store.revoke(1n);
    expect(store.list({ key: "a", rangeEnd: "c" })).toBe("a=@4 b=@5");
  });

  it("agree on their attachments after any sequence of operations", async () => {
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 60 }), (steps) => {
        let store = new TestStore();
        for (const each of steps) store = take(store, each);
        for (const id of LEASES) expect(keysOf(store, id)).toBe(holding(store, id));
        const snapshot = Buffer.concat([...store.machine.snapshot()]);
        expect(Buffer.concat([...store.restored().machine.snapshot()]).equals(snapshot)).toBe(true);
        expect(snapshot[8 + "quorate-kv".length]).toBe(store.machine.leases.size === 0 ? 1 : 2);
      }),
      { seed: 11, numRuns: 400 },
    );
  });
});
