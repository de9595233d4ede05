/** Which cluster and address a member of `quorate etcd` starts with, on servers in this process. */

import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { askClusterId, importDirectory, inspectDirectory } from "@quorate/raft";
import { prepareRecovery } from "@quorate/raft/internal/node";
import { freePorts, Processes } from "@quorate/test-support";
import { beforeEach, expect, onTestFinished, test } from "vitest";
import { finishForcing, forceNewCluster } from "../../../src/cli/etcd/force-new-cluster.js";
import { findMembership, recordMembership } from "../../../src/cli/etcd/membership.js";
import { Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { openServer, type ServerOptions } from "../../../src/server/index.js";
import { KvMachine } from "../../../src/store/index.js";
import { call, flags } from "./members.js";
import { settingsOf } from "./settings-of.js";

let processes: Processes;
let [a, b, c] = ["", "", ""];

beforeEach(async () => {
  processes = new Processes();
  // This runs after the servers have closed, because Windows cannot remove a folder with open files.
  onTestFinished(() => processes.endAll());
  [a = "", b = "", c = ""] = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
});

async function open(options: Omit<ServerOptions, "directory"> & { readonly directory?: string }, clusterId?: string) {
  const extras = { metrics: false, clientPort: false, ...(clusterId !== undefined && { clusterId }) };
  const server = await openServer({ directory: processes.folder(), ...options }, extras);
  onTestFinished(() => server.close());
  await server.ready;
  return server;
}

async function membershipOf(values: Parameters<typeof flags>[0]) {
  const settings = await settingsOf(flags({ "data-dir": processes.folder(), ...values }));
  return { settings, membership: await findMembership(settings.given, settings) };
}

test("a member update overrides an unchanged flag, and a changed flag survives a restart before it is logged", async () => {
  const directory = processes.folder();
  const prepare = async (advertised: string) => {
    const { settings, membership } = await membershipOf({
      "data-dir": directory,
      "initial-advertise-peer-urls": `http://${advertised}`,
    });
    recordMembership(settings, membership);
    return membership;
  };
  const { name, cluster, clusterId } = await prepare(a);
  const server = await open({ name, cluster, directory }, clusterId);
  await server.node.membership.readdress(name, b, { waitFor: "committed" });
  await server.close();
  const addresses: string[] = [];
  for (const advertised of [a, a, c, c]) addresses.push((await prepare(advertised)).peerAddress);
  expect(addresses).toEqual([b, b, c, c]);
});

test("--force-new-cluster has no effect while it is left in a unit file", async () => {
  const directory = processes.folder();
  const start = async (isForced: boolean) => {
    const values = { "data-dir": directory, "initial-advertise-peer-urls": `http://${a}`, "force-new-cluster": isForced };
    const settings = await settingsOf(flags(values));
    const message = isForced ? await forceNewCluster(settings) : null;
    const membership = await findMembership(settings.given, settings);
    const server = await open({ name: membership.name, cluster: membership.cluster, directory }, membership.clusterId);
    recordMembership(settings, membership);
    return { server, message };
  };
  const memberCount = async () => (await inspectDirectory(directory)).configurations.at(-1)?.configuration.members.length;
  const first = await start(true);
  await first.server.node.membership.add({ address: b }, { learner: true, waitFor: "committed" });
  await first.server.close();

  const second = await start(true);
  await second.server.close();
  expect([await memberCount(), second.message]).toEqual([2, expect.stringContaining("is ignored")]);

  for (const isForced of [false, true]) await (await start(isForced)).server.close();
  expect(await memberCount()).toBe(1);
});

test("--force-new-cluster does not override a marker, and is not finished by a later start without it", async () => {
  const directory = processes.folder();
  const server = await open({ name: "default", cluster: [{ name: "default", address: a }], directory });
  await server.node.membership.add({ address: b }, { learner: true, waitFor: "committed" });
  await server.close();
  const { owner } = await inspectDirectory(directory);

  await prepareRecovery(directory, { name: "default", address: a, token: "interrupted", dropAfter: null });
  await finishForcing(directory);
  writeFileSync(join(directory, "do-not-start"), "recovered: elsewhere");
  expect(await forceNewCluster(await settingsOf(flags({ "data-dir": directory, "force-new-cluster": true })))).toBeNull();
  expect(await inspectDirectory(directory)).toMatchObject({ owner, blocked: "recovered: elsewhere" });
});

test("an imported member starts as an initial member, which reports peers that were imported from other data", async () => {
  const directory = processes.folder();
  const cluster = [
    { name: "a", address: a },
    { name: "b", address: b },
  ];
  await importDirectory(directory, { name: "a", cluster, token: "t" }, async () => new KvMachine());
  expect((await membershipOf({ name: "a", "data-dir": directory })).membership).toMatchObject({ cluster, join: false });
});

test("a new member answers no client from its empty store", async () => {
  const cluster = [{ name: "a", address: a }];
  const first = await open({ name: "a", cluster });
  const options = { name: "b", cluster, peerAddress: b, join: true, listenClient: c, directory: processes.folder() };
  const joining = await openServer(options, { holdsUntilCaughtUp: true });
  onTestFinished(() => joining.close());
  const port = Number(c.split(":")[1]);
  const status = call({ port }, Maintenance.method.status, {});
  expect((await fetch(`http://${c}/livez`)).status).toBe(200);
  await first.node.membership.add({ address: b }, { learner: true, waitFor: "committed" });
  const added = first.node.status().commitIndex;
  expect((await status).raftAppliedIndex).toBeGreaterThanOrEqual(added);
});

test("a member does not join if its peers belong to different clusters", async () => {
  await open({ name: "a", cluster: [{ name: "a", address: a }] });
  await open({ name: "b", cluster: [{ name: "b", address: b }] });
  const cluster = `a=http://${a},b=http://${b},default=http://${c}`;
  await expect(membershipOf({ "initial-cluster": cluster, "initial-cluster-state": "existing" })).rejects.toThrow(
    "lists members of several clusters",
  );
});

test("a cluster with leader leases does not give its ID to a node that may have another election timeout", async () => {
  const options = { name: "a", cluster: [{ name: "a", address: a }], leases: true };
  const server = await open(options);
  await expect(askClusterId(a)).rejects.toThrow("uses leader leases");
  await server.close();
  await expect(open(options, "0".repeat(32))).rejects.toThrow("cannot be combined with leases");
});

test("a directory of a cluster with leader leases is refused", async () => {
  const directory = processes.folder();
  const server = await open({ name: "a", cluster: [{ name: "a", address: a }], leases: true, directory });
  await server.node.membership.add({ address: b }, { learner: true, waitFor: "committed" });
  await server.close();
  await expect(membershipOf({ name: "a", "data-dir": directory })).rejects.toThrow("quorate serve --leases");
});

test("a sole initial member has join once its cluster state is existing, and then refuses an empty directory", async () => {
  const directory = processes.folder();
  await (await open({ name: "a", cluster: [{ name: "a", address: a }], directory })).close();
  const values = { name: "a", "initial-cluster": `a=http://${a}`, "initial-advertise-peer-urls": `http://${a}` };
  const existing = { ...values, "initial-cluster-state": "existing" };
  expect((await membershipOf({ ...values, "data-dir": directory })).membership.join).toBe(false);
  const { name, cluster, join, clusterId } = (await membershipOf({ ...existing, "data-dir": directory })).membership;
  expect(join).toBe(true);
  expect((await open({ name, cluster, join, directory }, clusterId)).node.status().voters).toEqual(["a"]);
  await expect(membershipOf(existing)).rejects.toThrow(/lists no other member.* has lost its data, first remove it/);
});
