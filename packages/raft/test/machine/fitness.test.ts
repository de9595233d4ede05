/** A deploy cannot skip a step: code with other keys in `initial`, or without a migration that the state needs, never runs. */
import { describe, expect, onTestFinished, test } from "vitest";
import { defineMachine, type RaftHost, type RaftNode } from "../../src/index.js";
import { createTestMachine } from "../../src/machine/testing/test-machine.js";
import type { Applied } from "../../src/machine/versioned/applied.js";
import { lowestVersionIn } from "../../src/runtime/wire/features.js";
import { createTestCluster } from "../../src/testing/test-cluster.js";
import { Fleet } from "../runtime/host/fleet.js";
import { LocalLeader, replayed, restored } from "./local.js";

type State = Record<string, unknown>;
type Steps = Record<number, ((state: State) => unknown) | null>;

function release(version: number, initial: State, migrations: Steps = {}, more: object = {}) {
  return defineMachine({
    version,
    initial,
    migrations,
    events: {} as { announced: null },
    commands: {
      run: () => version,
      set: (state, key: string, value: unknown) => Reflect.set(state, key, value),
      remove: (state, key: string) => delete state[key],
      announce(): void {
        this.emit("announced", null);
      },
    },
    ...more,
  });
}
type Release = ReturnType<typeof release>;

const INITIAL = { balance: 0, stats: { visits: 0 } };
const LIMITED = { ...INITIAL, limit: 100 };
const addLimit = (state: State) => (state["limit"] = 100);
const first = release(1, INITIAL);
const forgetful = release(1, LIMITED);
const second = release(2, LIMITED, { 2: addLimit });
/** It has deleted the migration to version 2. */
const third = release(3, LIMITED, { 3: null });
const headerOf = (machine: unknown) => (machine as Applied).header;

describe("a test machine", () => {
  test.each<[string, Release, RegExp]>([
    ["a new key", forgetful, /initial adds state\.limit, .* raise version to 2 and add a migration/],
    ["a nested key", release(1, { balance: 0, stats: { visits: 0, sales: 0 } }), /initial adds state\.stats\.sales/],
    ["a removed key", release(1, { balance: 0 }), /initial lacks state\.stats, .* declare `2: null`/],
    ["an undeclared step", release(2, INITIAL), /migrations lacks step 2: .* declare `2: null`/],
    ["a deleted step", third, /the state has version 1 and the code has version 3, but migrations lacks step 2/],
    ["a gap after a function", release(3, LIMITED, { 2: addLimit }), /lacks step 3/],
    ["a held release without its step", release(2, INITIAL, {}, { holdAtVersion: 1 }), /lacks step 2/],
    ["a new key in a null step", release(2, LIMITED, { 2: null }), /version 2 adds state\.limit, .* migrations\[2\] is null/],
    ["a migration that omits a key", release(2, LIMITED, { 2() {} }), /its result lacks state\.limit/],
    ["the same before a null step", release(3, LIMITED, { 2() {}, 3: null }), /its result lacks state\.limit/],
    [
      "a migration that omits a key of a new object",
      release(2, { ...INITIAL, limits: { daily: 1 } }, { 2: (state) => (state["limits"] = {}) }),
      /its result lacks state\.limits\.daily/,
    ],
    ["a wrong heldInitial", release(2, LIMITED, { 2: addLimit }, { holdAtVersion: 1, heldInitial: LIMITED }), /heldInitial adds/],
  ])("refuses %s", (_title, next, message) => {
    expect(() => createTestMachine(first).deploy(next)).toThrow(message);
  });

  test.each<[string, Release]>([
    ["other values, in another order", release(1, { stats: { visits: 5 }, balance: 1 })],
    ["an undefined value", release(1, { ...INITIAL, note: undefined })],
    ["a table in place of an object", release(1, { balance: 0, stats: { "page 1": 0 } })],
    ["null in place of an object", release(1, { balance: 0, stats: null })],
    ["a removed key with a null step", release(2, { balance: 0 }, { 2: null })],
    ["a key that a later migration adds", release(3, LIMITED, { 2() {}, 3: addLimit })],
    ["a hold", release(2, LIMITED, { 2: addLimit }, { holdAtVersion: 1 })],
    ["a hold with heldInitial", release(2, LIMITED, { 2: addLimit }, { holdAtVersion: 1, heldInitial: INITIAL })],
  ])("accepts %s", async (_title, next) => {
    expect(await createTestMachine(first).deploy(next).client.run()).toBeGreaterThan(0);
  });

  test("accepts the deletion of a step that the state has passed, and then checks the new record", () => {
    const machine = createTestMachine(first).deploy(second).deploy(third);
    expect(machine.stateVersion).toBe(3);
    expect(() => machine.deploy(release(3, INITIAL))).toThrow("initial lacks state.limit");
  });

  test("does not mind the keys that commands have added or deleted", async () => {
    const machine = createTestMachine(first);
    await machine.client.remove("stats");
    await machine.client.set("limit", 5);
    for (const next of [first, second, release(2, LIMITED, { 2: null })])
      expect(await machine.deploy(next).client.read((state) => "stats" in state)).toBe(false);
  });

  test.each([1024, 1024 * 1024])("records only the objects that fit, with a maxEntryBytes of %i", (maxEntryBytes) => {
    const wide = (count: number) => Object.fromEntries(Array.from({ length: count }, (_, at) => [`a_long_key_${at}`, 0]));
    const initial = { few: wide(200), many: wide(300) };
    const machine = createTestMachine(release(1, initial), { maxEntryBytes });
    expect(machine.deploy(release(1, { ...initial, many: wide(301) })).stateVersion).toBe(1);
    expect(() => machine.deploy(release(1, { ...initial, limit: 1 }))).toThrow("initial adds state.limit");
  });
});

test("heldInitial needs the steps after its version", () => {
  expect(() => release(2, INITIAL, {}, { holdAtVersion: 1, heldInitial: INITIAL })).toThrow("migrations lacks step 2");
});

describe("entry format 4", () => {
  test("is used only once every member supports it, and stays in use while one is down", async () => {
    let isUpgraded = false;
    const leader = new LocalLeader(first, first(), { allReadFormat4: () => isUpgraded });
    await leader.client.run();
    expect(headerOf(leader.machine)).toMatchObject({ entryFormat: 3 });
    expect(new LocalLeader(forgetful, restored(forgetful, leader.machine)).executor.refusal).toBeNull();
    isUpgraded = true;
    await leader.client.run();
    for (const machine of [restored(forgetful, leader.machine), replayed(forgetful, leader.log)])
      expect(new LocalLeader(forgetful, machine).executor.refusal).toContain("initial adds state.limit");
    const { machine } = new LocalLeader(second, restored(second, leader.machine), { allReadFormat4: () => false }).settle();
    expect(headerOf(machine)).toMatchObject({ entryFormat: 4, record: { version: 2 } });
  });

  test("is recorded without paths by a held release that does not know them", () => {
    const held = release(2, LIMITED, { 2: addLimit }, { holdAtVersion: 1 });
    const old = new LocalLeader(first).settle();
    const { machine } = new LocalLeader(held, restored(held, old.machine), { allReadFormat4: () => true }).settle();
    expect(headerOf(machine)).toMatchObject({ entryFormat: 4, record: { version: 0 } });
    expect(headerOf(new LocalLeader(first, restored(first, machine)).settle().machine).record?.version).toBe(1);
  });

  test.each([
    [16, 16],
    [15, 15],
    [null, 0],
  ])("counts a member whose connection has version %s", (version, lowest) => {
    const raft = { id: "a", configuration: { members: ["a", "b", "c"].map((id) => ({ id })) } };
    const peers = { helloOf: (id: string) => (id === "b" ? { version: 16 } : version && { version }) };
    expect(lowestVersionIn(raft as never, peers as never, 0)).toBe(lowest);
  });
});

describe("a cluster", () => {
  async function start(nodes = 3) {
    const cluster = await createTestCluster(first, { nodes, seed: 1, failOnError: false });
    onTestFinished(() => cluster.close());
    await first.client(await cluster.leader()).run();
    await cluster.advance(1000);
    async function deploy(next: Release, ...ids: string[]): Promise<void> {
      for (const id of ids) {
        await cluster.node(id).close();
        await cluster.restart(id, next);
        cluster.node(id).readiness();
        await cluster.advance(5000);
      }
    }
    return { cluster, deploy };
  }

  test.each([
    ["a new key", forgetful, "initial adds state.limit"],
    ["a deleted step", third, "migrations lacks step 2"],
  ])("members with %s vote, but neither serve nor keep the leadership", async (_title, next, reason) => {
    const { cluster, deploy } = await start();
    await deploy(next, "a", "b");
    const refusal = { code: "outdated", outcome: "not-executed", message: expect.stringContaining(reason) };
    await expect(next.client(cluster.node("a")).run()).rejects.toMatchObject(refusal);
    await expect(next.client(cluster.node("a")).read(Object.keys)).rejects.toMatchObject(refusal);
    expect(cluster.node("a").readiness()).toMatchObject({ ready: false, reason: expect.stringContaining(reason) });
    const { currentTerm } = cluster.node("c").status();
    await cluster.node("c").transferLeadership({ to: "a" });
    await cluster.advance(10_000);
    expect(cluster.node("c").status()).toMatchObject({ role: "leader", currentTerm: currentTerm + 2 });
    expect(await first.client(cluster.node("c")).run()).toBe(1);
    await deploy(first, "a");
    expect(cluster.node("a").readiness().ready).toBe(true);
  });

  test("the leadership stays in place if every member is unfit", async () => {
    const { cluster, deploy } = await start();
    await deploy(forgetful, "a", "b", "c");
    const { currentTerm } = cluster.node("a").status();
    await cluster.advance(20_000);
    expect(cluster.node("a").status().currentTerm).toBe(currentTerm);
  });

  test("a member that has skipped a release waits while it catches up, and then serves", async () => {
    const { cluster, deploy } = await start();
    await cluster.node("c").close();
    await deploy(second, "a", "b");
    await cluster.restart("c", third);
    const client = third.client(cluster.node("c"));
    const calls = [client.read((state) => state["limit"], { consistency: "stale" }), client.run()];
    expect(await Promise.all(calls)).toEqual([100, 2]);
  });

  test("a member becomes fit, and handles events, once the others have run the step that it lacks", async () => {
    const { cluster, deploy } = await start();
    await deploy(third, "c");
    let handled = 0;
    third.handle(cluster.node("c"), { announced: () => (handled += 1) });
    await deploy(second, "a", "b");
    await cluster.node("c").transferLeadership({ to: "c" });
    await third.client(cluster.node("c")).announce();
    await cluster.advance(5000);
    expect([handled, cluster.node("c").readiness().ready]).toEqual([1, true]);
  });

  test("a sole member fails to start, and its data is unharmed", async () => {
    const { cluster, deploy } = await start(1);
    await cluster.node("a").close();
    await expect(cluster.restart("a", forgetful)).rejects.toThrow("initial adds state.limit");
    await expect(cluster.restart("a", third)).rejects.toThrow("migrations lacks step 2");
    await cluster.restart("a", second);
    await second.client(cluster.node("a")).run();
    await deploy(third, "a");
    expect(await third.client(cluster.node("a")).run()).toBe(3);
  });
});

test.each([
  ["a new key", forgetful, "initial adds state.limit"],
  ["a deleted step", third, "migrations lacks step 2"],
])("a host with %s never becomes ready, and starts no group", async (_title, next, reason) => {
  let canary = first;
  const fleet = new Fleet("abc", 1, { each: (host) => ({ stateMachine: (host === "a" ? canary : first) as never }) });
  const api = (host: string): RaftHost => fleet.api(host);
  const nodeOn = (host: string, group: string) => api(host).group(group) as RaftNode<ReturnType<Release>>;
  await fleet.pass(5000);
  canary = next;
  fleet.close("a");
  fleet.start("a");
  for (let ms = 0; ms < 5000; ms += 20) {
    await fleet.pass(20);
    expect(fleet.at("a").opened && api("a").readiness().ready).toBe(false);
  }
  expect(api("a").readiness()).toMatchObject({ reason: expect.stringMatching(`"g0".*${reason}`) });
  await expect(fleet.settled(api("a").createGroup("own"))).rejects.toThrow(reason);
  for (const name of ["n0", "n1", "n2", "n3", "n4", "n5"]) {
    await fleet.settled(api("b").createGroup(name));
    expect(await fleet.settled(first.client(nodeOn("b", name)).run())).toBe(1);
  }
  // Only the canary could start this group.
  await fleet.settled(
    api("b")
      .createGroup("alone", { members: ["a"] })
      .catch(() => null),
  );
  await fleet.pass(2000);
  expect(nodeOn("a", "alone").status().machine?.stateVersion).toBe(0);
  canary = first;
  fleet.close("a");
  fleet.start("a");
  await fleet.pass(2000);
  expect(await fleet.settled(first.client(nodeOn("a", "alone")).run())).toBe(1);
});

test("a group records its key paths only once its host has seen every host speak the protocol", async () => {
  const fleet = new Fleet("abc", 0, { each: () => ({ stateMachine: first as never }) });
  async function isRecordedIn(name: string): Promise<boolean> {
    const node = (await fleet.settled(fleet.api("a").createGroup(name, { members: ["a"] }))) as RaftNode<ReturnType<Release>>;
    await fleet.settled(first.client(node).run());
    return await fleet.settled(node.read((machine) => headerOf(machine).record !== undefined));
  }
  fleet.close("c");
  fleet.close("a");
  fleet.start("a");
  await fleet.pass(5000);
  expect(await isRecordedIn("early")).toBe(false);
  fleet.start("c");
  await fleet.pass(3000);
  fleet.close("c");
  await fleet.pass(3000);
  expect([await isRecordedIn("early"), await isRecordedIn("late")]).toEqual([true, true]);
});

test.each([
  ["the same version", release(2, { ...LIMITED, extra: 0 }, { 2: addLimit })],
  ["an older version", forgetful],
])("a new group is started by a fit voter, although an unfit host has %s", async (_title, unfit) => {
  const isOlder = unfit === forgetful;
  const releases = new Map(Array.from("abc", (host) => [host, isOlder ? first : second]));
  const fleet = new Fleet("abc", 1, { each: (host) => ({ stateMachine: releases.get(host) as never }) });
  const clientOn = (host: string, group: string) => second.client(fleet.api(host).group(group) as RaftNode<ReturnType<Release>>);
  async function deploy(host: string, next: Release): Promise<void> {
    releases.set(host, next);
    fleet.close(host);
    fleet.start(host);
    await fleet.pass(3000);
  }
  await fleet.settled(clientOn("b", "g0").run());
  await fleet.pass(3000);
  await deploy("a", unfit);
  // The hold keeps g0 at version 1, for which host a is unfit. Without `heldInitial`, new groups start at version 2.
  if (isOlder) for (const host of "bc") await deploy(host, release(2, LIMITED, { 2: addLimit }, { holdAtVersion: 1 }));
  for (const name of ["n0", "n1", "n2", "n3", "n4", "n5"]) {
    await fleet.settled(fleet.api("b").createGroup(name));
    expect(await fleet.settled(clientOn("b", name).run())).toBe(2);
  }
});
