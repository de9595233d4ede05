/** Replicas on virtual ports, in situations that the deployment simulation does not produce or cannot judge. */
import { expect, test } from "vitest";
import { SECOND } from "../../sim/deployment/fleet.js";
import { alarmsOf, expectReady, Replicas, reasonOf } from "./replicas.js";

test("replicas wait, and report why, until enough are discovered and every address has responded", () => {
  const replicas = new Replicas();
  const [first] = replicas.start(2);
  replicas.wait(10);
  expect(reasonOf(first)).toBe("discovered 2 of the 3 replicas that a new cluster needs (expect)");

  const silent = replicas.fleet.create();
  replicas.wait(2);
  replicas.start(1);
  replicas.wait(10);
  expect(reasonOf(first)).toMatch(`waiting for 1 of the 4 discovered addresses, which may hold data (${silent.address}: `);
  expect(replicas.log.join("\n")).toMatch(/warn: not ready: waiting for 1 of the 4/);
  expect(replicas.clusterIds.size).toBe(0);

  replicas.fleet.start(silent);
  replicas.untilReady();
  expect(replicas.clusterIds.size).toBe(1);
});

test("a failed lookup blocks the bootstrap even if all known replicas respond", () => {
  const replicas = new Replicas();
  const pods = replicas.start(3);
  const heal = replicas.fleet.network.cut(pods[0].address, pods[1].address);
  const healOther = replicas.fleet.network.cut(pods[2].address, pods[1].address);
  replicas.wait(3);
  replicas.lookup = () => null;
  replicas.wait(2);
  heal();
  healOther();
  replicas.wait(15);
  expect(reasonOf(pods[0])).toBe("discovery failed: the lookup failed");
  expect(replicas.clusterIds.size).toBe(0);
});

test("with bootstrap disabled, replicas neither form a cluster nor help others to, but they join one", () => {
  const replicas = new Replicas({ bootstrap: false, expect: 1 });
  const [joiner] = replicas.start(1);
  replicas.wait(5);
  expect(reasonOf(joiner)).toBe("no discovered replica belongs to a cluster, and bootstrap is disabled");
  replicas.options.bootstrap = true;
  const [first] = replicas.start(1);
  replicas.wait(15);
  expect(replicas.clusterIds.size).toBe(0);
  replicas.lookup = () => [first.address];
  replicas.untilReady();
  expect(replicas.clusterIds.size).toBe(1);
});

test("a member restarts while discovery is down", () => {
  const replicas = new Replicas();
  const pods = replicas.start(3);
  replicas.untilReady();
  replicas.lookup = () => null;
  for (const pod of pods) replicas.fleet.kill(pod, true);
  for (const pod of pods) replicas.fleet.start(pod);
  replicas.untilReady();
});

test("two clusters that discover each other raise an alarm and never merge", () => {
  const replicas = new Replicas({ expect: 1, voters: 1 });
  const pods = [replicas.fleet.create(), replicas.fleet.create()];
  for (const pod of pods) {
    replicas.lookup = () => [pod.address];
    replicas.fleet.start(pod);
    replicas.scheduler.runUntil(() => pod.instance?.wasReady === true, SECOND / 2);
    replicas.fleet.kill(pod);
  }
  replicas.lookup = null;
  for (const pod of pods) replicas.fleet.start(pod);
  replicas.wait(10);
  expect(pods.map(alarmsOf)).toEqual([["secondCluster"], ["secondCluster"]]);
  expect(replicas.log.join("\n")).toMatch(/error: discovery shows a second cluster/);
  expect(pods.map(({ raft }) => raft?.configuration.members.length)).toEqual([1, 1]);
  expect(replicas.clusterIds.size).toBe(2);
});

test("replicas with another clusterToken form their own cluster behind the same discovery name", () => {
  const replicas = new Replicas();
  const production = replicas.start(3);
  replicas.untilReady();
  replicas.options.clusterToken = "staging";
  const [first] = replicas.start(2);
  replicas.wait(5);
  expect(reasonOf(first)).toBe(
    "discovered 2 of the 3 replicas that a new cluster needs (expect), and ignored 3 with another cluster token",
  );
  replicas.start(1);
  replicas.untilReady();
  replicas.wait(10);
  expect(replicas.clusterIds.size).toBe(2);
  expect(replicas.fleet.pods.map(({ raft }) => raft?.configuration.members.length)).toEqual([3, 3, 3, 3, 3, 3]);
  expect(replicas.fleet.pods.flatMap(alarmsOf)).toEqual([]);
  expectReady(production);
});

test("replicas with the same clusterToken but other lease settings do not form a second cluster", () => {
  const replicas = new Replicas({ expect: 1 });
  replicas.untilReady(replicas.start(1));
  replicas.options.leases = true;
  const [misconfigured] = replicas.start(1);
  replicas.wait(10);
  expect(reasonOf(misconfigured)).toMatch("it has different lease settings");
  expect(replicas.clusterIds.size).toBe(1);
});

test("recovery is suggested when the voters have come back empty, and not during a partition or an outage", () => {
  const replicas = new Replicas();
  const [survivor, ...lost] = replicas.start(3);
  replicas.untilReady();
  replicas.partition([survivor], lost);
  replicas.wait(5);
  const [empty] = replicas.start(1);
  replicas.partition([empty], lost);
  replicas.wait(10);
  expect(reasonOf(survivor)).toMatch(/^no leader: waiting for the voters .*can be reached$/);
  expect(reasonOf(empty)).toMatch(/to elect a leader$/);
  for (const pod of lost) replicas.fleet.kill(pod);
  replicas.wait(10);
  expect(replicas.log.join("\n")).not.toMatch("recover");

  for (const pod of lost) replicas.fleet.delete(pod);
  replicas.wait(10);
  expect([survivor, empty].map(reasonOf)).toEqual(Array(2).fill(expect.stringContaining("quorate recover")));
});

test("every initial voter warns that the cluster is empty, and no replica that joins or restarts does", () => {
  const replicas = new Replicas();
  const warnings = (): number => replicas.log.filter((line) => /warn: .*ALL PREVIOUS DATA IS LOST/.test(line)).length;
  const [first] = replicas.start(3);
  replicas.untilReady();
  expect(warnings()).toBe(3);
  replicas.move(first);
  replicas.start(1);
  replicas.untilReady();
  expect(warnings()).toBe(3);

  for (const pod of [...replicas.fleet.pods]) replicas.fleet.delete(pod);
  replicas.start(3);
  replicas.untilReady();
  expect(warnings()).toBe(6);
});

test("replicas whose voters were scaled away suggest scaling up, which restores the quorum", () => {
  const replicas = new Replicas({ minVoters: 3 });
  const [voter, ...away] = replicas.start(3);
  replicas.untilReady();
  const standbys = replicas.start(2);
  replicas.untilReady();
  for (const pod of away) replicas.fleet.kill(pod);
  replicas.lookup = () => [voter, ...standbys].map(({ address }) => address);
  replicas.wait(10);
  for (const pod of [voter, ...standbys]) expect(reasonOf(pod)).toMatch(/^no leader: waiting for the voters .* scale up until/);
  expect(replicas.log.join("\n")).not.toMatch("recover");

  replicas.lookup = null;
  for (const pod of away) replicas.fleet.start(pod);
  replicas.untilReady();
});

test("voters are spread across zones, and stay spread when one is replaced", () => {
  const replicas = new Replicas();
  const start = (...zones: string[]) => {
    const pods = zones.map((zone) => replicas.fleet.create(undefined, zone));
    for (const pod of pods) replicas.fleet.start(pod);
    replicas.untilReady();
  };
  const voters = () =>
    replicas.fleet.pods.filter(({ raft }) => replicas.leader.raft?.configuration.voters.includes(raft?.id ?? ""));
  start("a", "a", "a");
  const { leader } = replicas;
  start("b", "b", "c", "c");
  replicas.wait(5);
  expect(voters().map(({ zone }) => zone)).toEqual(["a", "b", "c"]);
  expect(replicas.leader).toBe(leader);
  expect(replicas.log.join("\n")).toMatch("(to spread the voters across zones)");

  const changes = replicas.log.filter((line) => line.includes("promoting")).length;
  replicas.fleet.delete(voters()[2] ?? leader);
  replicas.wait(20);
  expect(voters().map(({ zone }) => zone)).toEqual(["a", "b", "c"]);
  expect(replicas.log.filter((line) => line.includes("promoting"))).toHaveLength(changes + 1);
});

test("a replica that has lost its log but not its identity refuses to start", () => {
  const replicas = new Replicas({ expect: 1 });
  const [pod] = replicas.start(1);
  replicas.untilReady();
  replicas.fleet.kill(pod);
  const disk = pod.disk.mount((body) => body());
  for (const path of pod.disk.paths) if (path !== "replica") disk.remove(path, () => undefined);
  replicas.wait(1);
  replicas.fleet.start(pod);
  expect(() => replicas.wait(1)).toThrow(
    /has lost its log, and with it the votes of app-\w+: move the directory's contents aside/,
  );
});

test("a new replica is not ready while a dead voter still has to be replaced", () => {
  const replicas = new Replicas();
  const pods = replicas.start(3);
  replicas.untilReady();
  replicas.fleet.delete(pods.find((pod) => pod !== replicas.leader) ?? pods[0]);
  const [added] = replicas.start(1);
  replicas.wait(8);
  expect(reasonOf(added)).toBe("waiting to be promoted, or confirmed as a standby");
  expect(alarmsOf(replicas.leader)).toEqual(["reducedRedundancy"]);
  replicas.untilReady();
  expect(added.raft?.configuration.voters).toContain(added.raft?.id);
  expect(alarmsOf(replicas.leader)).toEqual([]);
});

test("a standby that cannot store the log is neither promoted nor ready", () => {
  const replicas = new Replicas({ expect: 1 });
  replicas.untilReady(replicas.start(1));
  const [slow] = replicas.start(1);
  replicas.scheduler.runUntil(
    () => slow.instance?.host.node?.state === "joining" && slow.instance.host.status().reason !== "the node is starting",
    SECOND,
  );
  slow.disk.faults.extraSyncMicros = 8 * SECOND;
  replicas.wait(6);
  expect(replicas.leader.raft?.configuration).toMatchObject({ learners: [slow.raft?.id], staged: null, votersOutgoing: [] });
  expect(slow.instance?.wasReady).toBe(false);
});

test("a settled cluster of 64 makes one lookup per five election timeouts, and a further replica is told about the limit", () => {
  const replicas = new Replicas({ heartbeatIntervalMs: 400 });
  replicas.untilReady(replicas.start(3));
  replicas.untilReady(replicas.start(61));
  const before = replicas.lookups;
  replicas.wait(10);
  expect(replicas.lookups - before).toBeLessThanOrEqual(2);
  const standby = replicas.fleet.pods[10]?.instance?.host.node?.status();
  expect(standby?.peers.filter(({ connected }) => connected)).toHaveLength(3);
  const [surplus] = replicas.start(1);
  replicas.wait(5);
  expect(reasonOf(surplus)).toMatch("admits at most 64 members");
});

test("a departing voter waits for a standby that is still catching up", () => {
  const replicas = new Replicas({ expect: 1 });
  const [old] = replicas.start(1);
  replicas.untilReady();
  const [added] = replicas.start(1);
  replicas.scheduler.runUntil(() => reasonOf(added)?.startsWith("waiting to be contacted") === true, SECOND);
  added.disk.faults.extraSyncMicros = SECOND / 2;
  replicas.scheduler.runUntil(() => old.raft?.configuration.learners.length === 1, 5 * SECOND);
  replicas.wait(0.3);
  added.disk.faults.extraSyncMicros = 0;
  replicas.fleet.terminate(old);
  replicas.scheduler.runUntil(() => old.instance === null, 10 * SECOND);
  replicas.fleet.delete(old);
  replicas.untilReady();
  expect(added.raft?.configuration.voters).toEqual([added.raft?.id]);
});

test("a proposal that was accepted under one clusterToken is not carried over to another", () => {
  const replicas = new Replicas({ expect: 1 });
  const [pod] = replicas.start(1);
  // The ballot has succeeded, but the decision is not durable yet.
  replicas.scheduler.runUntil(() => reasonOf(pod) === "the node is starting", SECOND);
  const before = pod.instance?.host.status().name;
  replicas.fleet.kill(pod, true);
  replicas.options.clusterToken = "other";
  replicas.fleet.start(pod);
  replicas.untilReady();
  expect(pod.instance?.host.status().name).not.toBe(before);
});
