/** A cluster is imported again, while one member keeps its directory from the earlier import. */
import { importDirectory } from "@quorate/raft";
import { freePorts, Processes, present, until } from "@quorate/test-support";
import { afterEach, beforeEach, expect, test } from "vitest";
import { openServer, type QuorateServer } from "../../src/server/index.js";
import { KvMachine } from "../../src/store/index.js";
import { get, put } from "../cli/etcd/members.js";

let processes: Processes;
let cluster: { name: string; address: string }[];
let servers: QuorateServer[];

beforeEach(async () => {
  processes = new Processes();
  cluster = (await freePorts(3)).map((port, place) => ({ name: "abc".charAt(place), address: `127.0.0.1:${port}` }));
  servers = [];
});
afterEach(async () => {
  await closeAll();
  await processes.endAll();
});

async function closeAll(): Promise<void> {
  await Promise.all(servers.splice(0).map((server) => server.close()));
}

async function imported(name: string, revision = 2) {
  const directory = processes.folder();
  const machine = new KvMachine();
  machine.bumpRevision(revision - 1);
  await importDirectory(directory, { name, cluster, token: "t" }, async () => machine);
  return { name, directory };
}

async function open(member: { readonly name: string; readonly directory: string }) {
  const options = { cluster, clusterToken: "t", listenClient: "127.0.0.1:0", heartbeatIntervalMs: 30, electionTimeoutMs: 200 };
  const server = await openServer({ ...options, ...member }, { metrics: false, warn: () => {} });
  servers.push(server);
  return { server, port: Number(server.clientAddress.split(":")[1]) };
}

/** Starts the first two members, and returns the second. */
async function openTwo(revision?: number) {
  const [, second] = await Promise.all(["a", "b"].map(async (name) => open(await imported(name, revision))));
  await present(second, "member").server.ready;
  return present(second, "member");
}

test("its log does not pass for that of the new cluster", async () => {
  const leftover = await imported("c");
  const [trial, before] = await Promise.all([openTwo(), open(leftover)]);
  await put(trial, "trial", "v");
  expect(await get(before, "trial")).toBe("v");
  await closeAll();

  const real = await openTwo();
  for (let count = 0; count < 10; count += 1) await put(real, "real", "v");
  const after = await open(leftover);
  // It stops if it knows that its entries were committed. Otherwise the leader replaces them.
  const found = after.server.ready.then(() => get(after, "trial")).catch(() => undefined);
  expect(await Promise.race([found, after.server.failed.then(() => undefined)])).toBeUndefined();
  expect([await get(real, "trial"), await get(real, "real")]).toEqual([undefined, "v"]);
});

test("its later configuration does not remove the members that were imported from newer data", async () => {
  const leftover = await imported("c");
  const [old, before] = await Promise.all([openTwo(), open(leftover)]);
  await old.server.node.membership.add({ address: "127.0.0.1:1" }, { learner: true, waitFor: "committed" });
  await put(before, "old", "v");
  await put(before, "old", "w");
  await closeAll();

  const restored = await openTwo(100);
  const { server } = await open(leftover);
  await until(
    () => restored.server.node.status().state !== "running" || server.node.status().role === "preCandidate",
    () => "the leftover member to campaign",
  );
  await put(restored, "k", "v");
  expect(servers.slice(0, 2).map(({ node }) => node.status().state)).toEqual(["running", "running"]);
});
