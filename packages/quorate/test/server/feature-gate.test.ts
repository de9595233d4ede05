/** A feature is held back until every member has announced, since its last start, a version that includes it. */
import type { NodeEvent, RaftNode } from "@quorate/raft";
import { afterEach, expect, test, vi } from "vitest";
import { FeatureGate } from "../../src/api/feature-gate.js";
import {
  announcementCommand,
  FeatureVersion,
  type KvMachine,
  raiseFeatureVersionCommand,
  SUPPORTED_FEATURE_VERSION,
} from "../../src/store/index.js";
import { TestStore } from "../store/harness.js";

const { leases, explicit } = FeatureVersion;
const STARTED = [
  { name: "a", incarnation: "000000000000000a" },
  { name: "b", incarnation: "000000000000000b" },
];
const NEVER_STARTED = { name: "new", incarnation: "0000000000000000" };

/** The gate of member a in its third boot, which has seen b connect in its seventh. */
async function startGate(members = STARTED): Promise<{ store: TestStore; gate: FeatureGate }> {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout"] });
  const store = new TestStore();
  const events: NodeEvent[] = [{ type: "peerConnected", name: "b", boot: 7 }];
  const node = {
    status: () => ({ id: "a", boot: 3, members }),
    read: async (query: (machine: KvMachine) => unknown) => query(store.machine),
    propose: async (command: Uint8Array) => ({ result: store.command(command), index: 1, term: 1 }),
    events: () => events.values(),
  };
  const gate = new FeatureGate(node as unknown as RaftNode<KvMachine>, 0xan);
  gate.start();
  await vi.advanceTimersByTimeAsync(0);
  return { store, gate };
}

afterEach(() => void vi.useRealTimers());

const announceB = (store: TestStore, boot: number, version: number): Uint8Array =>
  store.command(announcementCommand({ memberId: 0xbn, boot, version }));

test("a member announces its version, and again after the record was evicted", async () => {
  const { store } = await startGate();
  const own = { memberId: 0xan, boot: 3, version: SUPPORTED_FEATURE_VERSION };
  expect(store.machine.announcements.get(0xan)).toEqual(own);
  for (let memberId = 100n; memberId < 400n; memberId += 1n) store.command(announcementCommand({ ...own, memberId }));
  expect(store.machine.announcements.has(0xan)).toBe(false);
  await vi.advanceTimersByTimeAsync(10_000);
  expect(store.machine.announcements.get(0xan)).toEqual(own);
});

test("a version is raised only after every member has announced support since its last boot", async () => {
  const { store, gate } = await startGate();
  // b may have been restarted with an older build since.
  announceB(store, 6, explicit);
  await expect(gate.require(explicit, "this", 1)).rejects.toThrow(
    "quorate: this requires feature version 3 on every member; start or upgrade b",
  );
  const waiting = gate.require(explicit, "this", 60_000);
  announceB(store, 7, explicit);
  await waiting;
  expect(store.machine.featureVersion).toBe(explicit);
});

test("version announcements no longer matter once the version is raised", async () => {
  const { store, gate } = await startGate();
  store.command(raiseFeatureVersionCommand(explicit));
  await expect(gate.require(explicit, "this", 1)).resolves.toBeUndefined();
});

test("an explicit version is raised only when it is required and every member supports it", async () => {
  const { store, gate } = await startGate();
  announceB(store, 7, leases);
  await expect(gate.require(explicit, "this", 1)).rejects.toThrow(/version 3 on every member; start or upgrade b$/);
  announceB(store, 7, explicit);
  expect(store.machine.featureVersion).toBe(FeatureVersion.base);
  await gate.require(explicit, "this", 1);
  expect(store.machine.featureVersion).toBe(explicit);
});

test("a member that never started blocks an explicit version", async () => {
  const { store, gate } = await startGate([...STARTED, NEVER_STARTED]);
  announceB(store, 7, explicit);
  await expect(gate.require(explicit, "this", 1)).rejects.toThrow(/start or upgrade new$/);
  expect(store.machine.featureVersion).toBe(FeatureVersion.base);
});
