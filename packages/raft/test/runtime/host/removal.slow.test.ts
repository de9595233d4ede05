/** Once `removeGroup` resolves, the hosts that confirmed never serve that group again, its name is free, and nothing is left. */
import { stride } from "@quorate/test-support";
import { describe, expect, test } from "vitest";
import type { RaftNode } from "../../../src/index.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { writeSynced } from "../../../src/runtime/log/replace-file.js";
import { folderOf } from "../../../src/runtime/process/group-folders.js";
import { perform } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { StateMachineDisk } from "../../../src/sim/ports/state-machine-disk.js";
import { counter, Fleet } from "./fleet.js";
import { ledgerOn, RecoveryWorld, upTo } from "./recovery-world.js";
import { commandOf, type VirtualHosts } from "./virtual-hosts.js";

const REMOVED = { code: "closed", reason: "groupNotFound", value: "g0", retry: "never" };

/** A forced removal frees its group at once, so that only the confirmations protect the caller. */
const FORCED = { force: true };

/** Returns the names of the hosts that did not confirm. */
function remove(
  world: VirtualHosts,
  via: string,
  group: string,
  options: { timeoutMs?: number | undefined; force?: boolean } = {},
): string {
  return world.result<string>((done) =>
    world
      .at(via)
      .host.remove(group, options, (error, removed) => done(error, removed?.unconfirmed.map((id) => id[0]).join("") ?? null)),
  );
}

function leftOn(world: VirtualHosts, name: string): string[] {
  const { paths, folders } = world.at(name).virtualDisk;
  return [...paths, ...folders].filter((path) => path.startsWith("groups/") && !path.endsWith(".removed"));
}

function isolate(fleet: Fleet, name: string): () => void {
  const heals = fleet.hosts
    .filter((other) => other.name !== name)
    .map(({ address }) => fleet.network.cut(address, `${name}:7000`));
  return () => {
    for (const heal of heals) heal();
  };
}

const warningsOn = (world: VirtualHosts, name: string) =>
  world.at(name).events.flatMap((event) => (event.type === "warning" ? event.message : []));

describe("a removed group", () => {
  test("is hidden and stopped in the turn that applies the removal", () => {
    const fleet = new Fleet("abc", 1);
    const { host } = fleet.at("b");
    const node = fleet.node("b", "g0");
    fleet.at("a").host.remove("g0", {}, () => undefined);
    fleet.until("b has applied it", () => host.root.running?.runner.machine.size === 0);
    expect([host.find("g0"), node.state, host.census.size]).toEqual([null, "closed", 0]);
  });

  test("tells its callers so, with their true outcomes, and ends its watches and hooks", async () => {
    const fleet = new Fleet("abcde", 1, { options: { stateMachine: counter as never } });
    fleet.transfer("a", "g0", "a");
    const host = fleet.api("a");
    const node = host.group("g0") as RaftNode<ReturnType<typeof counter>>;
    const client = counter.client(node);
    const left: string[] = [];
    host.onReplica((_node, name) => () => left.push(name));
    const session = await fleet.settled(node.openSession());
    const watch = counter.watch(node, ({ count }) => count);
    await fleet.settled(watch.next());
    const backup = node.backup();
    await fleet.settled(backup.next());
    for (const name of "bc") fleet.node(name, "g0").close(() => undefined);
    const pending = Promise.allSettled([client.add(), session.propose(new Uint8Array(1)), client.read(() => 1), watch.next()]);
    await fleet.settled(fleet.api("d").removeGroup("g0"));
    expect(await fleet.settled(pending)).toMatchObject([
      { reason: { ...REMOVED, outcome: "unknown" } },
      { reason: { ...REMOVED, outcome: "unknown" } },
      { reason: { ...REMOVED, outcome: "not-executed" } },
      { value: { done: true } },
    ]);
    const refused = { ...REMOVED, outcome: "not-executed", message: 'the group "g0" was removed' };
    for (const call of [
      () => client.add(),
      () => client.read(() => 1, { consistency: "stale" }),
      () => client.read(() => 1, { consistency: "lease" }),
      () => node.openSession(),
      () => node.transferLeadership(),
      () => node.membership.remove("b"),
      () => node.backup({ local: true }).next(),
      () => backup.next(),
    ])
      await expect(fleet.settled<unknown>(call())).rejects.toMatchObject(refused);
    expect([left, node.readiness().reason]).toEqual([["g0"], refused.message]);
  });

  test("is stopped by a host that learns of the removal from a snapshot, which keeps the groups that are still listed", () => {
    const fleet = new Fleet("abc", 1200, { options: { snapshotLogEntries: 50, trailingEntries: 0 } });
    fleet.until("c has every group", () => fleet.at("c").host.census.present.size === 1200);
    const nodes = ["g0", "g1199"].map((group) => fleet.node("c", group));
    const heal = isolate(fleet, "c");
    fleet.run(3000);
    for (let index = 0; index < 150; index += 1) remove(fleet, "a", `g${index}`);
    heal();
    fleet.until("c has the snapshot", () => fleet.at("c").events.some(({ type }) => type === "snapshotRestored"));
    expect(nodes.map(({ state }) => state)).toEqual(["closed", "running"]);
    fleet.until("c has swept", () => leftOn(fleet, "c").length === 3 * 1050);
  });

  test("closes its state machine before a new group with its name opens one", () => {
    const open = new Set<number>();
    const overlaps: number[] = [];
    const stateMachine = (_name: string, id: number) => {
      overlaps.push(open.size);
      open.add(id);
      const ledger = ledgerOn(new StateMachineDisk());
      Object.assign((ledger as { durable?: object }).durable ?? {}, { close: () => open.delete(id) });
      return ledger;
    };
    const fleet = new Fleet("a", 0, { options: { stateMachine } });
    const { host } = fleet.at("a");
    for (const round of upTo(20)) {
      host.create("g", null, undefined, () => undefined);
      fleet.run(round / 4);
      host.remove("g", {}, () => undefined);
    }
    fleet.run(1000);
    // A creation that has waited for a removal can come last.
    host.remove("g", {}, () => undefined);
    fleet.run(1000);
    expect([new Set(overlaps), open.size, leftOn(fleet, "a")]).toEqual([new Set([0]), 0, []]);
  });
});

describe("removeGroup", () => {
  test("resolves once every host has stopped the group for good, and its name then gives an empty group", () => {
    const fleet = new Fleet("abcde", 1);
    fleet.write("a", "g0", 1);
    fleet.at("c").virtualDisk.faults.extraSyncMicros = 100_000;
    expect(remove(fleet, "e", "g0")).toBe("");
    for (const { name, host } of fleet.hosts) {
      expect([host.find("g0"), leftOn(fleet, name).filter((path) => path.endsWith(".group"))]).toEqual([null, []]);
      expect(warningsOn(fleet, name)).toEqual([]);
    }
    fleet.create("c", "g0");
    fleet.write("c", "g0", 2);
    expect(fleet.read("c", "g0")).toEqual([2]);
  });

  test("does not wait for a host that is down, and warns about it once for many groups that may not have stopped", () => {
    const fleet = new Fleet("abc", 10);
    fleet.kill("c");
    fleet.run(3000);
    const before = fleet.now;
    for (let index = 0; index < 10; index += 1) expect(remove(fleet, "a", `g${index}`, FORCED)).toBe("c");
    expect(fleet.now - before).toBeLessThan(0.5);
    fleet.run(2000);
    expect(warningsOn(fleet, "a").map((warning) => warning.split(" in time")[0])).toEqual([
      'c did not confirm the removal of group "g0"',
      'c did not confirm the removal of groups "g1", "g2", "g3", "g4", "g5" and 4 more',
    ]);
  });

  test.each([
    [undefined, 1],
    [300, 0.3],
  ])("waits for a connected host with timeoutMs %s for %s s, and then succeeds", (timeoutMs, seconds) => {
    const fleet = new Fleet("abc", 1);
    fleet.at("c").virtualDisk.before = (kind) => (kind === "rename" ? "EIO" : null);
    const before = fleet.now;
    expect(remove(fleet, "a", "g0", { timeoutMs })).toBe("c");
    expect(fleet.now - before).toBeCloseTo(seconds, 1);
  });

  test("succeeds if it is aborted, or its host is closed, while it waits for confirmations", async () => {
    const fleet = new Fleet("abc", 2);
    fleet.at("c").virtualDisk.before = (kind) => (kind === "rename" ? "EIO" : null);
    const [host, abort, before] = [fleet.api("a"), new AbortController(), fleet.now];
    const calls = [host.removeGroup("g0", { ...FORCED, signal: abort.signal }), host.removeGroup("g1", FORCED)];
    await fleet.pass(100);
    abort.abort();
    await expect(calls[0]).resolves.toBeUndefined();
    await fleet.settled(Promise.all([calls[1], host.close({ handOver: false })]));
    expect(fleet.now - before).toBeLessThan(0.5);
    expect(warningsOn(fleet, "a")).toEqual(
      ["g0", "g1"].map((name): unknown => expect.stringContaining(`c did not confirm the removal of group "${name}"`)),
    );
  });

  test("is confirmed on a new connection if the note could not be sent", () => {
    const fleet = new Fleet("abc", 1);
    const { host, virtualDisk } = fleet.at("c");
    // The call still waits for b while c reconnects.
    fleet.at("b").virtualDisk.before = (kind) => {
      if (kind === "rename") fleet.at("b").virtualDisk.faults.extraSyncMicros = 500_000;
      return null;
    };
    virtualDisk.before = (kind, path) => {
      if (kind === "syncDirectory" && path === "groups") fleet.network.reset("c:7000", "a:7000");
      return null;
    };
    expect([remove(fleet, "a", "g0", FORCED), host.find("g0")]).toEqual(["", null]);
  });

  test("binds a host that confirmed before it had written the group's file", () => {
    const fleet = new Fleet("abc", 0);
    const { virtualDisk } = fleet.at("c");
    virtualDisk.before = (kind, path) => (kind === "open" && path.endsWith(".group.tmp") ? "EIO" : null);
    fleet.create("a", "g", ["c"]);
    expect(remove(fleet, "a", "g", FORCED)).toBe("");
    for (const name of "abc") fleet.losePower(name, new SeededRandom(1));
    virtualDisk.before = null;
    fleet.start("c");
    fleet.run(5000);
    expect(fleet.at("c").host.root.running?.runner.machine.isTaken("g"), "the replayed list").toBe(true);
    expect([...fleet.at("c").host.groups]).toEqual([]);
  });

  test("cannot stop a quorum that is cut off if it is forced", () => {
    const fleet = new Fleet("abc", 0);
    fleet.create("c", "g", ["c"]);
    const heal = isolate(fleet, "c");
    fleet.run(3000);
    expect(remove(fleet, "a", "g", FORCED)).toBe("c");
    fleet.write("c", "g", 1);
    const node = fleet.node("c", "g");
    heal();
    fleet.run(3000);
    expect(() => fleet.result((done) => submitProposal(node, commandOf(2), undefined, done))).toThrow("was removed");
  });
});

describe("the cleanup", () => {
  test("shares its syncs, and delays neither a new group nor a returning host", () => {
    const fleet = new Fleet("abc", 300);
    const timeOf = (group: string): number => {
      const before = fleet.now;
      fleet.create("a", group);
      return fleet.now - before;
    };
    for (const { virtualDisk } of fleet.hosts) virtualDisk.faults.extraSyncMicros = 5000;
    const usual = timeOf("first");
    fleet.kill("c");
    fleet.run(3000);
    let syncs = 0;
    fleet.at("a").virtualDisk.before = (kind, path) => {
      if (kind === "syncDirectory" && path === "groups") syncs += 1;
      return null;
    };
    for (let index = 0; index < 300; index += 1) fleet.at("a").host.remove(`g${index}`, {}, () => undefined);
    expect(timeOf("second")).toBeLessThan(2 * usual);
    fleet.run(1000);
    expect(syncs).toBeLessThan(5);
    fleet.start("c");
    fleet.until("c is ready", () => fleet.at("c").opened && fleet.at("c").host.readiness.obstacle === null, 1000);
    fleet.until("c has swept", () => leftOn(fleet, "c").length === 6, 1000);
  });

  test.each([null, (_group: string, id: number) => `${id}`])("loses no other group in a crash at any step (%#)", (pathOf) => {
    const doomed = ["x", "y", "z"];
    let step = 0;
    for (let wasCut = true; wasCut; step += stride()) {
      const world = new RecoveryWorld("a", pathOf);
      for (const group of ["before", ...doomed, "after", "earlier"]) world.fill("a", group, 7);
      remove(world, "a", "earlier");
      world.run(100);
      const kept = ["before", "after"].map((group) => folderOf(world.at("a").host.find(group)?.record.group ?? 0));
      const isClean = (): boolean => leftOn(world, "a").every((path) => kept.some((folder) => path.startsWith(folder)));
      const confirmed: string[] = [];
      const removeAll = (done: () => void): void => {
        for (const group of doomed) world.at("a").host.remove(group, {}, () => confirmed.push(group));
        world.scheduler.schedule(200_000, done);
      };
      wasCut = world.cutPower("a", step, removeAll, step);
      for (const group of confirmed) expect(world.at("a").host.find(group), `step ${step}`).toBeNull();
      for (const group of ["before", "after"]) expect(world.values("a", group), `step ${step}`).toEqual(upTo(7));
      world.run(1000);
      for (const group of doomed.filter((each) => world.at("a").host.find(each) !== null)) {
        expect(world.values("a", group), `step ${step}`).toEqual(upTo(7));
        remove(world, "a", group);
      }
      world.until(`nothing is left after step ${step}`, isClean, 1000);
      expect(world.at("a").virtualDisk.paths.filter((path) => path.endsWith(".removed"))).toHaveLength(1);
    }
    expect(step).toBeGreaterThan(20);
  });

  test("reclaims a snapshot that a crash has left, although the log has nothing of its group any more", () => {
    const world = new RecoveryWorld("a");
    world.fill("a", "g", 1);
    world.kill("a");
    const disk = world.at("a").virtualDisk.mount();
    const folder = folderOf(1);
    world.finish(perform((done) => disk.makeDirectory(`${folder}/snapshots`, done)));
    world.finish(writeSynced(disk, `${folder}/snapshots/left`, commandOf(1)));
    world.restart("a");
    world.run(1000);
    expect(leftOn(world, "a").filter((path) => path.startsWith(folder))).toEqual([]);
  });

  test("keeps the folder of a listed group whose file is lost, and of one that the list has not reached", () => {
    const world = new RecoveryWorld("a");
    world.fill("a", "g", 12);
    const { host, virtualDisk } = world.at("a");
    const folder = folderOf(host.find("g")?.record.group ?? 0);
    world.kill("a");
    const disk = virtualDisk.mount();
    world.finish(perform((done) => disk.remove(`${folder}.group`, done)));
    world.finish(perform((done) => disk.makeDirectory(`${folderOf(1000)}/snapshots`, done)));
    world.restart("a");
    world.write("a", "g", 13);
    expect(world.values("a", "g")).toEqual(upTo(13));
    expect(leftOn(world, "a")).toContain(folderOf(1000));
  });

  test("deletes every snapshot that it can, and nothing else, and names the folders that remain", () => {
    const world = new RecoveryWorld("a");
    for (const group of "gh") world.fill("a", group, 12);
    const { host, virtualDisk } = world.at("a");
    const [g, h] = ["g", "h"].map((group) => folderOf(host.find(group)?.record.group ?? 0));
    world.kill("a");
    for (const path of [`${g}/notes`, `${h}/snapshots/.keep`]) world.finish(writeSynced(virtualDisk.mount(), path, commandOf(1)));
    virtualDisk.before = (kind, path) => (kind === "remove" && path.endsWith(".keep") ? "EACCES" : null);
    world.restart("a");
    for (const group of "gh") remove(world, "a", group);
    world.run(100);
    expect(leftOn(world, "a")).toEqual([`${g}/notes`, `${h}/snapshots/.keep`, g, h, `${h}/snapshots`]);
    for (const folder of [g, h]) expect(world.warnings("a")).toContain(`cannot be deleted: ${folder} (`);
  });
});
