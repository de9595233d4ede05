/** Self-managing clusters of real processes, which find each other through DNS while they write, lock and watch. */
import { CLI, present } from "@quorate/test-support";
import { expect, test } from "vitest";
import { Deployment, QUICK } from "./deployment.js";

test("with expect: 1, replicas can start one at a time", async () => {
  await using deployment = await Deployment.create({ ...QUICK, expect: 1 });
  for (let count = 1; count <= 3; count += 1) {
    const [pod] = await deployment.startReady(1);
    expect(pod?.status.voters).toHaveLength(count);
  }
  await deployment.verify();
});

test("a replica that returns with an empty disk replaces its former self, under its old name or a new one", async () => {
  await using deployment = await Deployment.create();
  const pods = await deployment.startReady(3);
  for (const [index, pod] of pods.entries()) {
    await deployment.untilWorking();
    await deployment.stop([pod], "SIGKILL");
    const { host, name } = pod.placement;
    await deployment.startReady(1, [{ host, name }, { host }, { name }][index]);
    await deployment.untilConverged(3);
  }
  await deployment.verify();
});

test("three rolling deploys with new disks and addresses keep data and locks, and never pause writes for long", async () => {
  const electionTimeoutMs = 1000;
  await using deployment = await Deployment.create({});
  await deployment.startReady(3);
  await using client = deployment.connect(12);
  const lock = await client.lock("held-throughout");
  for (let deploy = 0; deploy < 3; deploy += 1) {
    for (const old of deployment.running) {
      await deployment.startReady(1);
      await deployment.stop([old], "SIGTERM");
    }
  }
  await deployment.verify();
  expect(lock.signal.aborted).toBe(false);
  expect(await client.tryLock("held-throughout")).toBeNull();
  console.log(`the longest pause of any process's writes was ${Math.round(deployment.longestPauseMs)} ms`);
  expect(deployment.longestPauseMs).toBeLessThan(2 * electionTimeoutMs);
}, 240_000);

test("the cluster follows a scale from 3 to 5, 2, 1 and 3 replicas", async () => {
  await using deployment = await Deployment.create();
  for (const replicas of [3, 5, 2, 1, 3]) {
    const { running } = deployment;
    // The oldest replicas stop, because they are the voters.
    if (replicas < running.length) await deployment.stop(running.slice(0, -replicas), "SIGTERM");
    else await deployment.startReady(replicas - running.length);
    await deployment.untilConverged(Math.min(3, replicas));
    await deployment.untilWorking();
  }
  await deployment.verify();
});

test("of 20 replicas, three vote, and a standby replaces a voter that is permanently lost", async () => {
  // Twenty processes on one busy machine stall each other for longer than the default election timeout.
  await using deployment = await Deployment.create({ electionTimeoutMs: 3000, heartbeatIntervalMs: 300, replaceAfterMs: 12_000 });
  await deployment.startReady(3);
  await deployment.startReady(17, { hasLoad: false });
  await deployment.untilConverged(3);
  const victim = present(
    deployment.running.find(({ member, status }) => member === status.leader),
    "leader",
  );
  await deployment.stop([victim], "SIGKILL");
  await deployment.untilConverged(3);
  expect(deployment.running).toHaveLength(19);
  await deployment.verify();
}, 480_000);

test("all replicas stop and restart with their disks, in any order and at any address", async () => {
  await using deployment = await Deployment.create();
  await deployment.startReady(3);
  for (const how of ["killed", "terminated together", "terminated one by one"]) {
    await deployment.untilWorking();
    const pods = deployment.running;
    if (how === "terminated one by one") for (const pod of pods) await deployment.stop([pod], "SIGTERM", "keep");
    else await deployment.stop(pods, how === "killed" ? "SIGKILL" : "SIGTERM", "keep");
    // The replica that stopped first starts first. It must wait for the others, and say so.
    const [first, ...others] = pods.map(({ placement: { directory, host } }) => ({
      directory,
      ...(how === "killed" && { host }),
    }));
    const early = deployment.start(first);
    await deployment.until("the first replica to wait", () => early.status.reason?.includes("waiting for the voters") === true);
    for (const placement of others.reverse()) deployment.start(placement);
    await deployment.untilConverged(3);
  }
  await deployment.verify();
});

test("after a majority of the disks is lost, the cluster stops until the named recovery is run", async () => {
  await using deployment = await Deployment.create();
  const [survivor, ...lost] = await deployment.startReady(3);
  if (survivor === undefined) throw new Error("no pod has started");
  await deployment.untilWorking();
  // Recovery keeps what the survivor has. A write through the survivor proves that it has everything acknowledged before.
  const safe = lost.map(({ written }) => written);
  const { written } = survivor;
  await deployment.until("the survivor to write", () => survivor.written > written + 2);
  await deployment.stop(lost, "SIGKILL");
  const pods = [survivor, deployment.start(), deployment.start(), deployment.start()];
  await deployment.until("every replica to name the recovery", () =>
    pods.every(({ status }) => status.reason?.includes("quorate recover")),
  );

  await deployment.stop([survivor], "SIGTERM", "keep");
  await deployment.until("the new replicas to notice", () =>
    pods.slice(1).every(({ status }) => status.reason?.includes("no longer responds")),
  );
  const { directory, host } = survivor.placement;
  const address = `127.0.0.${host}:${deployment.peerPort}`;
  const flags = ["--name", "recovered", "--peer-address", address, "--yes"];
  const recovery = deployment.processes.node("recover", CLI, ["recover", directory, ...flags]);
  expect(await recovery.ended, recovery.errors).toEqual({ code: 0, signal: null });
  deployment.start({ directory: `${directory}.recovered`, host });
  await deployment.untilConverged(3);
  for (const [index, pod] of lost.entries()) pod.written = safe[index] ?? 0;
  await deployment.verify();
});
