/** A host gives one verdict on its health, wherever it is asked, and reports totals that need no series of single groups. */
import { expect, test } from "vitest";
import type { RaftHost, RaftNode } from "../../../src/index.js";
import { hostTarget } from "../../../src/platform/control/targets.js";
import { submitProposal } from "../../../src/runtime/group/requests.js";
import { createNodeApi } from "../../../src/runtime/index.js";
import { counter, Fleet } from "./fleet.js";
import { commandOf } from "./virtual-hosts.js";

function metric(host: RaftHost, name: string, label = ""): number | undefined {
  const value = new RegExp(`^quorate_raft_${name}\\{member="\\w"${label}\\} (\\S+)`, "m").exec(host.metrics({ groups: [] }))?.[1];
  return value === undefined ? undefined : Number(value);
}

/** What `readiness()`, the metrics and `quorate status` say. */
async function verdicts(fleet: Fleet, name: string): Promise<unknown[]> {
  const [api, { host }] = [fleet.api(name), fleet.at(name)];
  const status = await fleet.settled(Promise.resolve(hostTarget(api, createNodeApi(host.root), host).readiness(1000)));
  return [api.readiness().ready, metric(api, "ready") === 1, status.ready];
}

test("the first question waits for a verdict, but no longer than its timeout", async () => {
  const fleet = new Fleet("abc", 3);
  expect(await verdicts(fleet, "a")).toEqual([true, true, true]);
  for (const name of "ac") fleet.kill(name);
  const before = fleet.now;
  expect(await verdicts(fleet, "b")).toEqual([false, false, false]);
  expect(await verdicts(fleet, "b")).toEqual([false, false, false]);
  expect(fleet.now - before).toBeCloseTo(1.1, 0);
});

test("every place says no if most replicas have failed", async () => {
  const fleet = new Fleet("abc", 3);
  expect(await verdicts(fleet, "a")).toEqual([true, true, true]);
  for (const group of ["g0", "g1"]) fleet.node("a", group).fail("its machine threw");
  expect(await verdicts(fleet, "a")).toEqual([false, false, false]);
});

test.each([
  ["hangs", { extraSyncMicros: 8_000_000 }, "the disk is slow or does not respond"],
  ["is full", { full: true }, "until space is freed"],
])("a host is not ready while its disk %s under a tenant's write, and recovers by itself", async (_title, fault, reason) => {
  const fleet = new Fleet("abc", 1);
  fleet.result((done) => done(null, fleet.at("c").host.root.stepDown()));
  fleet.run(3000);
  const host = fleet.api("c");
  expect(await verdicts(fleet, "c")).toEqual([true, true, true]);
  Object.assign(fleet.at("c").virtualDisk.faults, fault);
  submitProposal(fleet.node("a", "g0"), commandOf(1), undefined, () => undefined);
  fleet.run(4500);
  expect(await verdicts(fleet, "c")).toEqual([false, false, false]);
  expect(host.readiness().reason).toContain(reason);
  expect(fleet.at("c").events).toContainEqual({ type: "warning", message: expect.stringContaining(reason) });
  fleet.at("c").virtualDisk.repair();
  fleet.run(6000);
  expect([await verdicts(fleet, "c"), host.status().host.warnings]).toEqual([[true, true, true], []]);
});

test("the totals of commands outlive their groups, and an event counts once, on its leader", async () => {
  const fleet = new Fleet("abc", 2, { options: { stateMachine: counter as never } });
  const host = fleet.api("a");
  const nodes = ["g0", "g1"].map((name) => host.group(name) as RaftNode<ReturnType<typeof counter>>);
  for (const node of nodes) await fleet.settled(counter.client(node).add());
  await expect(nodes[0]?.propose(new Uint8Array(2 ** 25))).rejects.toMatchObject({ code: "tooLarge" });
  await fleet.pass(200);
  const overHosts = (name: string) => ["a", "b", "c"].reduce((sum, each) => sum + (metric(fleet.api(each), name) ?? 0), 0);
  expect(overHosts("host_machine_events")).toBe(2);
  await expect.poll(() => overHosts("host_machine_oldest_event_age_seconds")).toBeGreaterThan(0);
  for (const name of ["g0", "g1"]) await fleet.settled(host.removeGroup(name));
  const totals = ["executed", "not-executed", "unknown"].map((each) => metric(host, "host_commands_total", `,outcome="${each}"`));
  expect([totals, overHosts("host_machine_events"), metric(host, "host_commands_shed_total")]).toEqual([[2, 1, 0], 0, 0]);
});

test("the followers of an idle leader notice within two election timeouts that it has stepped down", () => {
  const fleet = new Fleet("abc", 1);
  fleet.transfer("a", "g0", "a");
  fleet.until("the group is idle", () => fleet.hosts.every(({ name }) => fleet.awake(name) === 0));
  fleet.node("a", "g0").running?.greetings.suspendCampaigns(true);
  expect(fleet.runUntil(() => fleet.leads("b") + fleet.leads("c") === 1, 2050)).toBe(true);
});
