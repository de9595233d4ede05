/** The cluster's feature version in the state machine: what raises it, what it gates, and what an older build does. */
import { expect, it, onTestFinished } from "vitest";
import { REQUIRED_BY_FIRST_BYTE } from "../../src/store/command-table.js";
import {
  announcementCommand,
  CommandKind,
  FeatureVersion,
  raiseFeatureVersionCommand,
  SUPPORTED_FEATURE_VERSION,
} from "../../src/store/index.js";
import { TestStore } from "./harness.js";

const formatOf = (store: TestStore): number | undefined => [...store.machine.snapshot()][0]?.[8 + "quorate-kv".length];

it("announcements change neither the version nor the snapshot format, and are not members", () => {
  const store = new TestStore();
  const announcement = { memberId: 0xan, boot: 3, version: SUPPORTED_FEATURE_VERSION + 1 };
  store.command(announcementCommand(announcement));
  for (const { machine } of [store, store.restored()]) {
    expect(machine.announcements).toEqual(new Map([[0xan, announcement]]));
    expect([machine.featureVersion, machine.members.size, machine.alarms.length]).toEqual([FeatureVersion.base, 0, 0]);
  }
  expect(formatOf(store)).toBe(1);
});

it("only a lease raises the version to 2, and snapshots need it only while a lease exists", () => {
  const store = new TestStore();
  store.command(raiseFeatureVersionCommand(FeatureVersion.leases));
  expect([store.machine.featureVersion, formatOf(store)]).toEqual([1, 1]);
  store.grant(1n);
  expect([store.machine.featureVersion, formatOf(store), store.restored().machine.featureVersion]).toEqual([2, 2, 2]);
  store.revoke(1n);
  expect([store.machine.featureVersion, formatOf(store)]).toEqual([2, 1]);
});

it("an explicit version never falls, and survives a snapshot and a full record table", () => {
  const store = new TestStore();
  store.grant(1n);
  store.command(raiseFeatureVersionCommand(FeatureVersion.explicit));
  store.command(raiseFeatureVersionCommand(FeatureVersion.base));
  for (let memberId = 0n; memberId < 300n; memberId += 1n) store.command(announcementCommand({ memberId, boot: 1, version: 2 }));
  const { machine } = store.restored();
  expect([machine.featureVersion, formatOf(store), machine.leases.size]).toEqual([3, 3, 1]);
});

it("a gated command is unknown until the version is raised", () => {
  // No command needs an explicit version yet, so `deleteRange` stands in for one.
  const original = REQUIRED_BY_FIRST_BYTE.slice();
  onTestFinished(() => REQUIRED_BY_FIRST_BYTE.set(original));
  REQUIRED_BY_FIRST_BYTE[CommandKind.deleteRange] = FeatureVersion.explicit;
  const store = new TestStore();
  store.put({ key: "k", value: "v" });
  store.grant(1n);
  expect(store.delete({ key: "k" })).toMatch(/unknown kind 18/);
  expect(store.list({ key: "k" })).toBe("k=v@2");
  store.command(raiseFeatureVersionCommand(FeatureVersion.explicit));
  expect(store.restored().delete({ key: "k" })).toMatchObject({ response: { deleted: 1 } });
});

it("a build stops at a version that it does not support, whatever else the command contains", () => {
  const command = raiseFeatureVersionCommand(SUPPORTED_FEATURE_VERSION + 1);
  for (const each of [command, Uint8Array.of(...command, 0x12, 1, 0)])
    expect(() => new TestStore().command(each)).toThrow(/uses feature version \d+, but this build supports only up to \d+/);
});
