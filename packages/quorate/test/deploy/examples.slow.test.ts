/** Runs the commands and environments of the files in examples/deploy, in the order in which each platform would. */
import { spawnSync } from "node:child_process";
import { join } from "node:path";
import { present } from "@quorate/test-support";
import { expect, test, vi } from "vitest";
import { connect } from "../../src/index.js";
import { composeWorkloads, FOLDER, kubernetesWorkload, systemdWorkload } from "./files.js";
import { Platform, type Replica, request } from "./platform.js";

// The concurrent tests run twelve processes, which is slow on a busy machine. Each wait has its own deadline.
vi.setConfig({ testTimeout: 300_000 });

const hasSystemd = spawnSync("systemd-analyze", ["--version"]).status === 0;
if (!hasSystemd) console.log("systemd-analyze is not installed");

/** Counts one visit at each replica, and returns the responses. */
async function visit(...replicas: readonly Replica[]): Promise<string[]> {
  const counts: string[] = [];
  for (const { address } of replicas) counts.push((await request(address, "/visits", "POST")).body);
  return counts;
}

test.skipIf(!hasSystemd)("systemd-analyze has no complaint about the unit", () => {
  const { status, stderr } = spawnSync("systemd-analyze", ["verify", join(FOLDER, "app.service")], { encoding: "utf8" });
  // An unknown setting is only a warning, which does not change the exit status.
  const complaints = stderr.split("\n").filter((line) => line.includes("app.service"));
  expect({ status, complaints }).toEqual({ status: 0, complaints: [] });
});

test("the application refuses to start without discovery", async () => {
  await using platform = await Platform.create();
  const { child } = platform.start({ ...systemdWorkload(), environment: () => ({ QUORATE_DATA: "data" }) });
  expect((await child.ended).code).toBe(1);
  expect(child.errors).toContain("set QUORATE_DISCOVER");
});

test.concurrent("systemd: after three machines stop one by one, the first two resume without the last", async () => {
  await using platform = await Platform.create();
  const workload = systemdWorkload();
  const machines = [1, 2, 3].map(() => platform.start(workload));
  await platform.untilReady(...machines);
  expect(await visit(...machines)).toEqual(["1", "2", "3"]);

  for (const machine of machines) await platform.stop(machine);
  const rebooted = machines.slice(0, 2).map((machine) => platform.start(workload, machine));
  await platform.untilReady(...rebooted);
  expect(await visit(...rebooted)).toEqual(["4", "5"]);
});

test.concurrent("Compose: all containers are recreated at once, with their volumes and new addresses", async () => {
  await using platform = await Platform.create();
  const services = composeWorkloads();
  const checkHealth = async ({ ip }: Replica): Promise<number | null> => {
    const [command = "", ...args] = present(services[0], "service").healthcheck.map((word) => platform.localize(word, ip));
    return (await platform.processes.start("healthcheck", command, args).ended).code;
  };
  const first = platform.start(present(services[0], "service"));
  await platform.untilResponds(first, "/livez");
  expect(await checkHealth(first)).toBe(1);
  const containers = [first, ...services.slice(1).map((service) => platform.start(service))];
  await platform.untilReady(...containers);
  expect(await checkHealth(first)).toBe(0);
  expect(await visit(...containers)).toEqual(["1", "2", "3"]);

  await Promise.all(containers.map((container) => platform.stop(container)));
  const recreated = containers.map(({ workload, disk }) => platform.start(workload, { disk }));
  await platform.untilReady(...recreated);
  expect(await visit(...recreated)).toEqual(["4", "5", "6"]);
});

test.concurrent("Kubernetes Deployment: a rollout replaces all disks and addresses, and keeps the data", async ({ expect }) => {
  await using platform = await Platform.create();
  const workload = kubernetesWorkload("app.yaml");
  const first = platform.start(workload);
  await platform.untilResponds(first, workload.livenessPath);
  expect((await request(first.address, workload.readinessPath)).status).toBe(503);
  const old = [first, platform.start(workload), platform.start(workload)];
  await platform.untilReady(...old);
  expect(await visit(...old)).toEqual(["1", "2", "3"]);

  // The controller creates the next pod without waiting for the previous one to exit.
  const replacements: Replica[] = [];
  const terminations: Promise<void>[] = [];
  for (const pod of old) {
    const replacement = platform.start(workload);
    await platform.untilReady(replacement);
    replacements.push(replacement);
    terminations.push(platform.stop(pod));
  }
  await Promise.all(terminations);
  expect(await visit(...replacements)).toEqual(["4", "5", "6"]);
  const leader = async (): Promise<string> => (await request(present(replacements[0], "pod").address, "/leader")).body;
  await expect
    .poll(leader, { timeout: 30_000 })
    .toMatch(new RegExp(`/(${replacements.map(({ child }) => child.pid).join("|")})$`));
});

test.concurrent("Kubernetes StatefulSet: an update that disables bootstrap keeps the volumes and changes the addresses", async () => {
  await using platform = await Platform.create();
  const workload = kubernetesWorkload("servers.yaml");
  const first = platform.start(workload);
  await platform.untilResponds(first, workload.livenessPath);
  expect((await request(first.address, workload.readinessPath)).status).toBe(503);
  const old = [first, platform.start(workload), platform.start(workload)];
  await platform.untilReady(...old);

  const updated = { ...workload, environment: (ip: string) => ({ ...workload.environment(ip), QUORATE_NO_BOOTSTRAP: "true" }) };
  const counts: number[] = [];
  for (const pod of old.toReversed()) {
    await platform.stop(pod);
    const replacement = platform.start(updated, { disk: pod.disk });
    await platform.untilReady(replacement);
    await using client = connect({ endpoints: [replacement.address] });
    counts.push(await client.increment("updates"));
    expect(pod.child.errors).toBe("");
  }
  expect(counts).toEqual([1, 2, 3]);
});
