/** Objects during a deploy, one scenario each. test/sim/groups/random-deploys.slow.test.ts combines them at random. */
import { beforeEach, describe, expect, test } from "vitest";
import { CommandError, defineMachine, type RaftHost, type StateMachine } from "../../../../src/index.js";
import type { ObjectKinds } from "../../../../src/runtime/api/object-kinds.js";
import { type KindHistory, verdictByPeers } from "../../../../src/runtime/host/objects/kind-rules.js";
import { createTestHosts } from "../../../../src/testing.js";
import { HOMES, ObjectHosts, org, storeObjectsIn, user } from "./object-hosts.js";

describe.each(HOMES)("a first command through a canary to an object in a %s", (home) => {
  beforeEach(() => storeObjectsIn(home));
  const commands = { add: (state: { count: number }) => ++state.count };
  const first = defineMachine({ version: 1, initial: { count: 0 }, commands });
  const second = defineMachine({
    version: 2,
    initial: { count: 200 },
    migrations: { 2: (state) => void Object.assign(state, { count: state.count + 100 }) },
    commands: { ...commands, double: (state) => (state.count *= 2) },
  });
  const names = Array.from("uvwxyz");

  test.each(["add", "double"] as const)("creates an object that the other hosts serve: %s", async (command) => {
    await using cluster = await createTestHosts({ objects: { order: first } }, { seed: 1 });
    const { order } = (await cluster.restart("a", { objects: { order: second } })).objects;
    await cluster.settle();
    for (const name of names)
      if (command === "add") expect(await order(name).add()).toBe(1);
      else await expect(order(name).double()).rejects.toThrow(CommandError);
    cluster.crash("a");
    await cluster.settle();
    for (const name of names) expect(await cluster.host("b").objects.order(name).add()).toBe(command === "add" ? 2 : 1);
  });
});

describe("a start with other kinds", () => {
  const RENAME = /drops the kind "user" and adds the kind "person", .*shards such as "\/user\/\d+\/16".* keep "user" as the key/;
  const RENAMED = { code: "invalidArgument", message: expect.stringMatching(RENAME) };

  /** The object user/ada exists. `deploy` returns the error of the start, or null. */
  async function start(names: string, options = {}) {
    const release: { objects: ObjectKinds | undefined } = { objects: { org, user } };
    const world = new ObjectHosts(names, { options, each: () => release });
    await world.settled(world.on("a").objects.user("ada").deliver("one"));
    function deploy(name: string, objects: ObjectKinds | undefined): Error | null {
      release.objects = objects;
      const at = world.at(name);
      if (at.opened) world.close(name);
      else if (at.clock.isAlive) world.kill(name);
      world.start(name);
      world.until(`${name} has decided`, () => at.opened || at.refusal !== null);
      return at.refusal;
    }
    const objectsOn = (name: string, kind: string) =>
      Reflect.get(world.on(name).objects, kind) as ReturnType<typeof world.on>["objects"]["user"];
    async function removeShards(kind: string): Promise<void> {
      for (const name of world.groupsOf("a").filter((each) => each.startsWith(`/${kind}/`)))
        await world.settled(world.on("a").removeGroup(name, { force: true, timeoutMs: 20_000 }));
    }
    return { world, deploy, objectsOn, removeShards };
  }

  test("is refused if it renames a kind, however often it is repeated, and loses nothing", async () => {
    const { world, deploy } = await start("a");
    for (let count = 0; count < 3; count += 1) expect(deploy("a", { org, person: user })).toMatchObject(RENAMED);
    expect(deploy("a", { org, user })).toBeNull();
    expect(await world.settled(world.on("a").objects.user("ada").inbox())).toEqual(["one"]);
  });

  test("is refused if the renamed kind has only objects with groups, until those are removed", async () => {
    storeObjectsIn("group");
    const { world, deploy } = await start("abc");
    expect(deploy("c", { org, person: user })?.message).toContain('objects such as "user/ada"');
    await world.settled(world.on("a").objects.user.remove("ada", { timeoutMs: 20_000 }));
    expect(deploy("c", { org, person: user })).toBeNull();
  });

  test.each(["running", "down"])("is refused on a host without a replica, while the others are %s", async (others) => {
    const { world, deploy } = await start("abcd", { placement: { replicas: 3 } });
    const voters = (await world.settled(world.on("a").locate("user/ada")))?.voters ?? [];
    const outsider = Array.from("abcd").find((name) => !voters.includes(name)) as string;
    // The next write makes the commit index of the creation durable.
    await world.settled(world.on("a").objects.org("acme").open("t"));
    world.run(2000);
    if (others === "down") for (const name of voters) world.kill(name);
    expect(deploy(outsider, { org, person: user })).toMatchObject(RENAMED);
  });

  test("is judged by the creations and removals that the host has missed", async () => {
    const { world, deploy, removeShards } = await start("abc");
    world.close("c");
    await removeShards("user");
    await world.settled(world.on("a").objects.org("acme").open("t"));
    expect(deploy("c", { team: org, user })?.message).toContain('"/org/8/16"');
    expect(deploy("c", { org, person: user })).toBeNull();
  });

  test("may add a kind, roll that back, and then add another", async () => {
    const { world, deploy, objectsOn } = await start("a");
    expect(deploy("a", { org, user, team: user })).toBeNull();
    await world.settled(objectsOn("a", "team")("red").deliver("one"));
    expect(deploy("a", { org, user })).toBeNull();
    expect(deploy("a", { org, user, project: user })).toBeNull();
    expect(deploy("a", { org, team: user, person: user })).toMatchObject({ code: "invalidArgument" });
  });

  test("may replace a kind without objects, and roll that back", async () => {
    const { world, deploy, objectsOn } = await start("a");
    expect(deploy("a", { team: user, user })).toBeNull();
    await world.settled(objectsOn("a", "team")("red").deliver("one"));
    expect(deploy("a", { squad: user, user })?.message).toContain('"/team/');
    expect(deploy("a", { org, user })).toBeNull();
  });

  test("succeeds after the remedy in the error", async () => {
    const { world, deploy, removeShards } = await start("a");
    expect(deploy("a", { org, person: user })).toMatchObject(RENAMED);
    expect(deploy("a", { org, user, person: user })).toBeNull();
    await world.settled(world.on("a").objects.user.remove("ada"));
    await removeShards("user");
    expect(deploy("a", { org, person: user })).toBeNull();
    await world.pass(3000);
    expect(world.on("a").status().host.warnings).toEqual([]);
  });

  // A host without kinds leaves the file alone, as release 0.14.0 does.
  test.each(["damaged", "outdated"])("is accepted if the record is %s, and the next one is checked", async (state) => {
    const { world, deploy } = await start("a");
    if (state === "outdated") expect(deploy("a", undefined)).toBeNull();
    else world.at("a").virtualDisk.damage("kinds", (bytes) => void bytes.fill(0xff, 14));
    expect(deploy("a", { org, project: user })).toBeNull();
    await world.settled(world.on("a").objects.org("acme").open("t"));
    expect(deploy("a", { team: org, project: user })?.message).toContain('"/org/8/16"');
  });

  test("is judged by the peers if the record is damaged", async () => {
    const { world, deploy, objectsOn, removeShards } = await start("abc");
    world.close("c");
    world.at("c").virtualDisk.damage("kinds", (bytes) => void bytes.fill(0xff, 14));
    expect(deploy("c", { org, person: user })).toBeNull();
    await world.pass(3000);
    await expect(world.settled(objectsOn("c", "person")("ada").deliver("two"))).rejects.toThrow(RENAME);
    // The refusal ends with its cause.
    await removeShards("user");
    await world.pass(1000);
    expect(world.at("c").host.census.obstacleToStart("person")).toBeNull();
  });

  test("on new hosts creates no object even if they are a majority, and can be undone", async () => {
    await using cluster = await createTestHosts({ objects: { user } }, { hosts: 2, seed: 1 });
    await cluster.host("a").objects.user("ada").deliver("one");
    for (let count = 0; count < 3; count += 1) await cluster.add({ objects: { person: user } });
    const renamed = cluster.host("e") as unknown as RaftHost<StateMachine, { person: typeof user }>;
    const refused = { code: "outdated", outcome: "not-executed", message: RENAMED.message };
    await expect(renamed.objects.person("ada").deliver("two")).rejects.toMatchObject(refused);
    expect(await renamed.objects.person.list()).toEqual([]);
    renamed.readiness();
    await cluster.advance(2000);
    expect(renamed.readiness()).toEqual({ ready: false, reason: RENAMED.message });
    for (const id of "acde") {
      await expect(cluster.restart(id, { objects: { person: user } })).rejects.toMatchObject(RENAMED);
      await cluster.restart(id, { objects: { user } });
    }
    expect(await cluster.host("e").objects.user("ada").inbox()).toEqual(["one"]);
  });

  test("on a new host is accepted although a rollback has left objects without a kind", async () => {
    await using cluster = await createTestHosts({ objects: { org, user, team: user } }, { hosts: 2, seed: 1 });
    await cluster.host("a").objects.team("red").deliver("one");
    for (const id of "ab") await cluster.restart(id, { objects: { org, user } });
    const { project } = (await cluster.add({ objects: { org, user, project: user } })).objects;
    await cluster.restart("a", { objects: { org, user, project: user } });
    expect(await project("x").deliver("one")).toBe(1);
  });

  test("on a new host needs only one peer that accepts it, and counts a shard as objects", () => {
    const historyOf = (...starts: string[]) => starts.map((kinds) => new Set(kinds.split(",")));
    const shards = () => [{ group: 5, kind: "team", name: "/team/3/16" }];
    const judge = (kinds: string, ...peers: KindHistory[]) => verdictByPeers(peers, new Set(kinds.split(",")), shards).rename;
    const canary = historyOf("user,team", "user,org");
    expect(judge("user,project", canary)).toEqual({
      added: ["project"],
      reason: expect.stringContaining('drops the kind "team"'),
    });
    expect(judge("user,project", canary, historyOf("user,org"))).toBeNull();
    for (const kinds of ["user,org", "user", "user,team,project"]) expect(judge(kinds, canary)).toBeNull();
    expect(judge("user,project")).toBeNull();
  });
});
