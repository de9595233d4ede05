/** A replica is ready exactly while calls through it succeed, except that it stays ready during an election. */
import { expect, test } from "vitest";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { type Pod, SECOND } from "../../sim/deployment/fleet.js";
import { appendCommand } from "../../sim/deployment/number-list.js";
import { expectReady, Replicas, reasonOf } from "./replicas.js";

function cluster(options = {}): Replicas {
  const replicas = new Replicas(options);
  replicas.start(3);
  replicas.untilReady();
  return replicas;
}

/** Writes through the leader ten times per second, and calls `each` after every write. */
function write(replicas: Replicas, seconds: number, each = () => {}): void {
  for (let count = 0; count < 10 * seconds; count += 1) {
    const { clock, host } = replicas.leader.instance ?? expect.fail();
    clock.asNode(() => submitProposal(host.node ?? expect.fail(), appendCommand(count), 3000, () => undefined));
    replicas.wait(0.1);
    each();
  }
}

test.each(["crash", "pause"])("followers stay ready through the elections after each leader's %s", (fault) => {
  const replicas = cluster();
  for (let round = 0; round < 5; round += 1) {
    const { leader } = replicas;
    const followers = replicas.fleet.pods.filter((pod) => pod !== leader);
    if (fault === "crash") replicas.fleet.kill(leader);
    else leader.instance?.clock.pause();
    expect(replicas.scheduler.runUntil(() => followers.some((pod) => reasonOf(pod) !== null), 6 * SECOND)).toBe(false);
    leader.instance?.clock.resume();
    replicas.fleet.start(leader);
    replicas.wait(3.37);
  }
});

test.each(["follower", "leader"] as const)("a partitioned %s is not ready within five election timeouts", (role) => {
  const replicas = cluster();
  const victim = replicas[role];
  const heal = replicas.partition(
    [victim],
    replicas.fleet.pods.filter((pod) => pod !== victim),
  );
  replicas.wait(5);
  expect(reasonOf(victim)).toMatch("no leader");
  heal();
  replicas.wait(3);
  expectReady(replicas.fleet.pods);
});

test("a replica that hears the leader but cannot reach it is not ready", () => {
  const replicas = cluster();
  const { follower, leader } = replicas;
  const heal = replicas.fleet.network.refuse(follower.address, leader.address);
  replicas.wait(4);
  expect(follower.raft?.leaderId).toBe(leader.raft?.id);
  expect(reasonOf(follower)).toMatch(/^no connection to the leader, app-\w+ at host\d:7000: (connection refused|no response)$/);
  heal();
  replicas.wait(2);
  expectReady([follower]);
});

test("a joining replica names the leader without an address until it knows one", () => {
  const replicas = cluster();
  const [joining] = replicas.start(1);
  replicas.scheduler.runUntil(() => reasonOf(joining)?.startsWith("no connection to the leader") === true, 30 * SECOND);
  expect(reasonOf(joining)).toMatch(/^no connection to the leader, app-\w+$/);
});

test("a replica whose messages are silently delayed is not ready after its periodic read", () => {
  const replicas = cluster();
  const { follower, leader } = replicas;
  replicas.fleet.network.slow(follower.address, leader.address, 30 * SECOND);
  replicas.wait(10);
  expect(reasonOf(follower)).not.toBeNull();
});

test("a replica that falls behind is not ready until it has caught up", () => {
  const replicas = cluster();
  const { follower } = replicas;
  replicas.wait(0.5);
  follower.disk.faults.extraSyncMicros = 12 * SECOND;
  write(replicas, 5);
  expect(reasonOf(follower)).toMatch(/^the log is stalled/);
  follower.disk.faults.extraSyncMicros = 0;
  const lagOf = ({ raft }: Pod) => (replicas.leader.raft?.commitIndex ?? 0) - (raft?.lastApplied ?? 0);
  write(replicas, 10, () => expect(reasonOf(follower) !== null || lagOf(follower) < 5).toBe(true));
  expectReady([follower]);
});

test("a replica that resumes after a long pause is not ready until it has caught up", () => {
  const replicas = cluster({ snapshotLogEntries: 10, trailingEntries: 0 });
  const { follower } = replicas;
  follower.instance?.clock.pause();
  write(replicas, 5);
  follower.disk.faults.extraSyncMicros = SECOND;
  follower.instance?.clock.resume();
  const required = replicas.leader.raft?.commitIndex ?? 0;
  expect(replicas.scheduler.runUntil(() => reasonOf(follower) === null, 30 * SECOND)).toBe(true);
  expect(follower.raft?.lastApplied).toBeGreaterThanOrEqual(required);
});

test("an idle replica reads once in five election timeouts", () => {
  const replicas = cluster();
  const node = replicas.follower.instance?.host.node ?? expect.fail();
  let reads = 0;
  node.onEvent = ({ type }) => {
    if (type === "readConfirmed") reads += 1;
  };
  replicas.wait(60);
  expect(reads).toBeGreaterThanOrEqual(9);
  expect(reads).toBeLessThanOrEqual(12);
});
