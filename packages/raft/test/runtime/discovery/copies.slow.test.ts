/** A self-managing cluster must tell a replica that has moved from one that runs on a copy of a data directory. */
import { describe, expect, test } from "vitest";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import type { Pod } from "../../sim/deployment/fleet.js";
import { NumberList } from "../../sim/deployment/number-list.js";
import { startHost } from "../start-host.js";
import { alarmsOf, expectReady, Replicas, reasonOf } from "./replicas.js";

const addressesOf = (pods: readonly Pod[]) => pods.map(({ address }) => address);

function cluster(size = 3, options = {}) {
  const replicas = new Replicas(options);
  const pods = replicas.start(size);
  replicas.untilReady();
  const { fleet } = replicas;
  return {
    replicas,
    pods,
    /** Copies that discover only each other. They are not started yet. */
    clone(originals: readonly Pod[]): Pod[] {
      const clones: Pod[] = originals.map((original) => fleet.createCopy(original, () => addressesOf(clones)));
      return clones;
    },
    /** A copy that discovers the cluster, and that the cluster discovers. */
    copy(original: Pod): Pod {
      const lookup = () => addressesOf([...fleet.pods, ...fleet.copies]);
      replicas.lookup = lookup;
      return fleet.createCopy(original, lookup);
    },
    start(copies: readonly Pod[]): void {
      for (const copy of copies) fleet.start(copy);
    },
    expectUnaffected(): void {
      replicas.wait(15);
      expectReady(pods);
      expect(addressesOf(fleet.copies).filter((address) => replicas.senders.has(address))).toEqual([]);
      const recorded = replicas.leader.raft?.configuration.members.map(({ address }) => address);
      expect(recorded?.toSorted()).toEqual(addressesOf(pods).toSorted());
    },
  };
}

describe("cloned volumes", () => {
  test("stop permanently, without starting a node, if they can reach their originals", () => {
    const { replicas, pods, clone, start, expectUnaffected } = cluster();
    const clones = clone(pods);
    start(clones);
    expectUnaffected();
    expect(clones.map(({ raft }) => raft)).toEqual([null, null, null]);
    expect(clones[0]?.failure?.message).toMatch(`is already running at ${pods[0].address}`);

    for (const pod of pods) replicas.fleet.kill(pod);
    start(clones);
    replicas.wait(1);
    expect(clones[0]?.failure?.message).toMatch(/must not be started \(copy: .*quorate recover/);
  });

  test.each([1, 2, 3])("of %i members have no effect if they appear while the cluster is partitioned", (count) => {
    const { replicas, pods, clone, start, expectUnaffected } = cluster();
    const originals = [replicas.follower, ...pods.filter((pod) => pod !== replicas.follower)].slice(0, count);
    const clones = clone(originals);
    const reveal = replicas.partition(clones, pods);
    start(clones);
    replicas.wait(10);
    expect(clones.some(({ raft }) => raft?.role === "leader")).toBe(count > 1);

    const heals = originals.map((original) =>
      replicas.partition(
        [original],
        [...pods, ...clones].filter((pod) => pod !== original),
      ),
    );
    replicas.wait(5);
    reveal();
    replicas.wait(20);
    for (const heal of heals) heal();
    expectUnaffected();
  });

  test("have no effect while their originals are down", () => {
    const { replicas, pods, clone, start, expectUnaffected } = cluster();
    const down = pods.slice(1);
    for (const pod of down) replicas.fleet.kill(pod);
    start(clone(down));
    replicas.wait(20);
    start(down);
    expectUnaffected();
  });

  test("have no effect at addresses that the cluster's discovery listed long ago", () => {
    const { replicas, pods, clone, start, expectUnaffected } = cluster();
    const { follower } = replicas;
    const clones = clone([replicas.leader]);
    const lookup = () => addressesOf([...pods.filter((pod) => pod !== replicas.leader), ...clones]);
    const stale = lookup();
    const original = replicas.leader;
    replicas.lookup = () => stale;
    replicas.fleet.kill(follower);
    replicas.fleet.start(follower);
    replicas.wait(5);
    replicas.lookup = null;
    replicas.wait(20);
    replicas.partition([original], clones);
    replicas.fleet.kill(original);
    start(clones);
    replicas.wait(10);
    start([original]);
    expectUnaffected();
  });
});

describe("a copy in the same deployment", () => {
  test.each(["follower", "leader"] as const)("of the %s waits while the original is partitioned, and then stops", (role) => {
    const { replicas, pods, copy, start, expectUnaffected } = cluster();
    const original = replicas[role];
    const twin = copy(original);
    const heal = replicas.partition([original], [twin, ...pods.filter((pod) => pod !== original)]);
    start([twin]);
    replicas.wait(30);
    expect(reasonOf(twin)).toMatch(`discovery still lists ${original.address}`);
    heal();
    expectUnaffected();
    expect(twin.failure?.message).toMatch("is a copy of");
  });

  test("does not take over while the original restarts", () => {
    const { replicas, copy, start, expectUnaffected } = cluster();
    const original = replicas.follower;
    const twin = copy(original);
    replicas.fleet.kill(original);
    start([twin]);
    replicas.wait(3);
    start([original]);
    expectUnaffected();
    expect(twin.failure?.message).toMatch("is a copy of");
  });

  test("does not take over when a partition ends with a reboot of the original", () => {
    const { replicas, pods, copy, start, expectUnaffected } = cluster();
    const original = replicas.follower;
    const twin = copy(original);
    const heal = replicas.partition([original], [twin, ...pods.filter((pod) => pod !== original)]);
    start([twin]);
    replicas.wait(20);
    replicas.fleet.kill(original);
    heal();
    replicas.wait(3);
    start([original]);
    expectUnaffected();
  });

  test("waits for a partitioned original that discovery lists under another name", () => {
    const replicas = new Replicas();
    const lookup = replicas.listAliases();
    const pods = [1, 2, 3].map(() => replicas.fleet.create());
    for (const pod of pods) replicas.startWithAddress(pod);
    replicas.untilReady();
    const original = replicas.follower;
    const twin = replicas.fleet.createCopy(original, lookup);
    const heal = replicas.partition([original], [twin, ...pods.filter((pod) => pod !== original)]);
    replicas.startWithAddress(twin);
    replicas.wait(20);
    expect(reasonOf(twin)).toMatch(`discovery still lists ip-${original.address}`);
    heal();
    replicas.wait(10);
    expect(twin.failure?.message).toMatch("is a copy of");

    replicas.fleet.delete(twin);
    replicas.fleet.kill(original);
    original.address = replicas.fleet.newAddress();
    replicas.startWithAddress(original);
    replicas.untilReady();
  });

  test("that the cluster refuses cannot make the original stop", () => {
    const { replicas, pods, copy, start } = cluster();
    const original = replicas.follower;
    const twin = copy(original);
    replicas.move(original);
    replicas.untilReady();
    const silent = { ...original };
    replicas.partition([silent], [twin, ...pods.filter((pod) => pod !== original)]);
    start([twin]);
    replicas.wait(20);
    replicas.lookup = () => addressesOf([...pods, twin, silent]);
    replicas.move(original);
    replicas.wait(15);
    expect(reasonOf(original)).toMatch(`${twin.address} runs on a copy of the same data directory`);
    replicas.fleet.delete(twin);
    replicas.lookup = null;
    replicas.untilReady();
  });

  test("is refused if the original has moved since, and is partitioned, even when the copy shuts down", () => {
    const { replicas, pods, copy, start, expectUnaffected } = cluster();
    const original = replicas.follower;
    const twin = copy(original);
    replicas.move(original);
    replicas.untilReady();
    const heal = replicas.partition([original], [twin, ...pods.filter((pod) => pod !== original)]);
    start([twin]);
    replicas.wait(20);
    expect(reasonOf(twin)).toMatch(`discovery still lists ${original.address}, where the member may be`);
    replicas.fleet.terminate(twin);
    replicas.wait(6);
    expect(replicas.leader.raft?.configuration.voters).toHaveLength(3);
    heal();
    expectUnaffected();
  });

  test("of a single member never leads", () => {
    const { pods, copy, start, expectUnaffected } = cluster(1, { expect: 1, voters: 1 });
    const twin = copy(pods[0]);
    start([twin]);
    expectUnaffected();
    expect(twin).toMatchObject({ raft: null, failure: { message: expect.stringContaining("is a copy of") } });
    expect(alarmsOf(pods[0])).toEqual([]);
  });

  test("several copies of a directory in an image do not all run", () => {
    const { replicas, pods, copy, start } = cluster(1, { expect: 1, voters: 1 });
    replicas.fleet.delete(pods[0]);
    const twins = [copy(pods[0]), copy(pods[0]), copy(pods[0])];
    start(twins);
    replicas.wait(20);
    expect(twins.filter(({ raft }) => raft !== null).length).toBeLessThanOrEqual(1);
    for (const twin of twins.filter(({ raft }) => raft === null)) expect(twin.failure?.message ?? reasonOf(twin)).toMatch("copy");
  });
});

describe("an address change", () => {
  test.each([1, 2, 3])("of %i members succeeds although their old addresses are unresponsive", (count) => {
    const { replicas, pods, expectUnaffected } = cluster();
    const moving = pods.slice(0, count);
    const old = moving.map((pod) => ({ ...pod }));
    for (const pod of moving) replicas.move(pod);
    replicas.partition(old, pods);
    replicas.wait(6);
    expectReady(pods);
    expectUnaffected();
  });

  test("is delayed while discovery is stale, and the other members keep serving", () => {
    const { replicas, pods, expectUnaffected } = cluster();
    const mover = replicas.follower;
    const old = { ...mover };
    replicas.lookup = () => addressesOf([...pods, old]);
    replicas.move(mover);
    replicas.partition([old], pods);
    replicas.wait(20);
    expect(reasonOf(mover)).toMatch("remove that address from discovery");
    expectReady(pods.filter((pod) => pod !== mover));
    replicas.lookup = null;
    expectUnaffected();
  });

  test("within a fixed list succeeds once the old address has refused connections for a while", () => {
    const { replicas, pods, expectUnaffected } = cluster();
    const mover = replicas.follower;
    const old = { ...mover };
    replicas.lookup = () => addressesOf([...pods, old]);
    replicas.move(mover);
    expectUnaffected();
  });
});

test("a static member is converted to discovery although discovery lists the others under other names", () => {
  const replicas = new Replicas();
  const { fleet, scheduler } = replicas;
  replicas.listAliases();
  const pods = [1, 2, 3].map(() => fleet.create());
  const initialMembers = pods.map(({ address }, index) => ({ name: `n${index}`, address }));
  const stateMachine = () => new NumberList();
  const [first] = pods.map(({ disk, address }, index) => {
    const options = { id: `n${index}`, cluster: initialMembers, directory: "data", stateMachine, segmentBytes: 65_536 };
    return startHost({ scheduler, network: fleet.network, random: new SeededRandom(5, index), disk, address }, options);
  });
  replicas.wait(5);
  const converted = pods[0] ?? expect.fail();
  first?.kill();
  replicas.startWithAddress(converted);
  replicas.untilReady([converted]);
});
