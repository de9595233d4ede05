/** Store snapshots are captured synchronously, are deterministic, and are rejected as a whole if any part is invalid. */
import * as fc from "fast-check";
import { describe, expect, it } from "vitest";
import { CHUNK_BYTES, encodeAttributes, encodeCommand, KvMachine, SnapshotError } from "../../src/store/index.js";
import { OPEN, TestStore } from "./harness.js";

const ALL = { key: "\0", rangeEnd: OPEN };
const MIB = 1 << 20;

function filled(): TestStore {
  const store = new TestStore();
  store.grant(-1n);
  for (let at = 0; at < 600; at += 1)
    store.put({ key: `k${at % 50}`, value: `${at}`.repeat(800), lease: at % 7 === 0 ? -1n : 0n });
  store.delete({ key: "k1", rangeEnd: "k2" });
  store.put({ key: "k1", value: "again" });
  store.compact(350);
  return store;
}

const join = (chunks: Iterable<Uint8Array>): string => Buffer.concat([...chunks]).toString("latin1");

function restore(chunks: readonly Uint8Array[]): KvMachine {
  const machine = new KvMachine();
  for (const [index, chunk] of chunks.entries()) machine.restore(chunk, index === chunks.length - 1);
  return machine;
}

describe("a snapshot", () => {
  it("restores the same state, which produces the same snapshot", () => {
    const store = filled();
    const copy = store.restored();
    expect(copy.machine.currentRevision).toBe(store.machine.currentRevision);
    expect(copy.machine.compactedRevision).toBe(350);
    for (let revision = 349; revision <= store.machine.currentRevision; revision += 9) {
      expect(copy.list({ ...ALL, revision })).toBe(store.list({ ...ALL, revision }));
    }
    expect(join(copy.machine.snapshot())).toBe(join(store.machine.snapshot()));
    // Both stores handle the next write identically.
    expect(copy.put({ key: "k5", value: "x", prevKv: true })).toEqual(store.put({ key: "k5", value: "x", prevKv: true }));
    expect(join(copy.machine.snapshot())).toBe(join(store.machine.snapshot()));
  });

  it("does not depend on whether compacted memory has been freed", () => {
    const [store, freeCompacted] = [filled(), filled()];
    while (freeCompacted.machine.sweeping) freeCompacted.machine.sweep();
    expect(freeCompacted.machine.sizeInUseInBytes).toBeLessThan(store.machine.sizeInUseInBytes);
    expect(join(freeCompacted.machine.snapshot())).toBe(join(store.machine.snapshot()));
  });

  it("is unaffected by later writes, compactions and garbage collection", () => {
    const store = filled();
    const before = join(store.machine.snapshot());
    const chunks = store.machine.snapshot()[Symbol.iterator]();
    const taken: Uint8Array[] = [];
    for (let round = 0; ; round += 1) {
      const next: IteratorResult<Uint8Array, unknown> = chunks.next();
      if (next.done === true) break;
      taken.push(next.value);
      for (let at = 0; at < 200; at += 1) store.put({ key: `k${at % 60}`, value: `${round}`.repeat(300) });
      store.delete({ key: "k1", rangeEnd: "k4" });
      store.compact(store.machine.currentRevision - round);
      while (store.machine.sweeping) store.machine.sweep();
    }
    expect(join(taken)).toBe(before);
    expect(join(store.machine.snapshot())).not.toBe(before);
  });

  it("is frozen when it is requested, not when its first chunk is read", () => {
    const store = filled();
    const before = join(store.machine.snapshot());
    const lazy = store.machine.snapshot();
    store.put({ key: "later", value: "x" });
    expect(join(lazy)).toBe(before);
  });

  it("is split into chunks of 256 KiB, and a larger record spans several", () => {
    const store = new TestStore();
    const large = "x".repeat(3 * MIB);
    store.put({ key: "small", value: "1" });
    store.put({ key: "large", value: large });
    store.put({ key: "after", value: "2" });
    const chunks = [...store.machine.snapshot()];
    expect(chunks.length).toBe(13);
    expect(Math.max(...chunks.map((chunk) => chunk.length))).toBe(CHUNK_BYTES);
    expect(store.restored().list(ALL)).toBe(`after=2@4 large=${large}@3 small=1@2`);
  });

  it("can hold an empty store, and one with only members", () => {
    const store = new TestStore();
    expect(store.restored().machine.currentRevision).toBe(1);
    const member = { memberId: 2n ** 64n - 1n, name: "näme 🗳", clientUrls: ["http://a:1", "http://b:2"] };
    for (let memberId = 0n; memberId < 300n; memberId += 1n) {
      store.command(encodeCommand("attributes", encodeAttributes({ memberId, name: "old", clientUrls: [] })));
    }
    store.command(encodeCommand("attributes", encodeAttributes(member)));
    const copy = store.restored();
    expect(copy.machine.members.get(member.memberId)).toEqual(member);
    expect(copy.machine.members.size).toBe(256);
    expect([...copy.machine.members.keys()]).toEqual([...store.machine.members.keys()]);
    expect(copy.machine.members.has(44n)).toBe(false);
    expect(copy.machine.currentRevision).toBe(1);
  });
});

describe("attributes", () => {
  it("replace the member's previous ones, and respect their limits", () => {
    const store = new TestStore();
    const say = (name: string): Uint8Array =>
      store.command(encodeCommand("attributes", encodeAttributes({ memberId: 1n, name, clientUrls: ["u"] })));
    say("a");
    say("b");
    expect([...store.machine.members.values()]).toEqual([{ memberId: 1n, name: "b", clientUrls: ["u"] }]);
    expect(() => say("x".repeat(257))).toThrow(/name is longer than 256 bytes/);
    expect(() => encodeAttributes({ memberId: 1n, name: "", clientUrls: Array.from({ length: 33 }, () => "u") })).toThrow(
      /more than 32/,
    );
    expect(() => encodeAttributes({ memberId: 1n, name: "", clientUrls: ["u".repeat(1025)] })).toThrow(/longer than 1024/);
  });
});

describe("an invalid snapshot", () => {
  const chunks = [...filled().machine.snapshot()];

  it("is derived from a valid fixture of several chunks", () => {
    expect(chunks.length).toBeGreaterThan(1);
    expect(() => restore(chunks)).not.toThrow();
  });

  it.each([
    ["with its end truncated", (): Uint8Array[] => chunks.slice(0, -1)],
    ["without its first chunk", (): Uint8Array[] => chunks.slice(1)],
    ["out of order", (): Uint8Array[] => chunks.toReversed()],
    ["with a duplicate chunk", (): Uint8Array[] => chunks.flatMap((chunk) => [chunk, chunk])],
    ["with an empty chunk", (): Uint8Array[] => [new Uint8Array(0), ...chunks]],
    ["with no data", (): Uint8Array[] => [new Uint8Array(0)]],
    ["with a chunk after its end", (): Uint8Array[] => [...chunks, chunks[0] ?? new Uint8Array(0)]],
    ["in a foreign format", (): Uint8Array[] => [new TextEncoder().encode("not a snapshot at all, whatever it is")]],
  ])("is rejected: %s", (_what, wrong) => {
    expect(() => restore(wrong())).toThrow(SnapshotError);
  });

  it("is rejected whichever byte is changed", async () => {
    const any = fc.tuple(fc.nat({ max: chunks.length - 1 }), fc.nat(), fc.integer({ min: 1, max: 255 }));
    await fc.assert(
      fc.property(any, ([index, at, difference]) => {
        const wrong = chunks.map((chunk) => chunk.slice());
        const chunk = wrong[index] ?? new Uint8Array(1);
        chunk[at % chunk.length] = (chunk[at % chunk.length] ?? 0) ^ difference;
        expect(() => restore(wrong)).toThrow(SnapshotError);
      }),
      { seed: 1, numRuns: 60 },
    );
  });

  it("is rejected by a store that is in use", () => {
    const store = new TestStore();
    store.put({ key: "a", value: "1" });
    expect(() => store.machine.restore(chunks[0] ?? new Uint8Array(0), false)).toThrow(SnapshotError);
  });
});
