/** Authentication in a cluster whose members lag, restart and join. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { onBehalfOf } from "../../../src/api/pipeline/inner-call.js";
import { grantLease } from "../../../src/api/pipeline/store-calls.js";
import { openStore } from "../../../src/index.js";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { Cluster } from "../../../src/protocol/gen/cluster_pb.js";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { Session } from "../../../src/protocol/gen/session_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { encode, pathOf } from "../../../src/protocol/rpc.js";
import { openServer, type QuorateServer } from "../../../src/server/index.js";
import { FeatureVersion } from "../../../src/store/index.js";
import { startCluster } from "../../../src/testing/index.js";
import { IN_PROCESS } from "../../../src/transport/context.js";
import { bytes } from "../../store/harness.js";
import { call, frame, openSingle } from "../single.js";
import { Caller, DENIED, FAST, NO_USER, prefix } from "./caller.js";

const { put, range } = KV.method;
const own = { key: bytes("own/1") };
const secret = { key: bytes("secret/1"), value: bytes("classified") };
const portOf = (address: string): number => Number(address.split(":")[1]);

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-auth-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

/** Opens members by name. The first `initialCount` of a, b and c are the initial members. */
async function members(
  initialCount: number,
): Promise<{ open(name: string): Promise<QuorateServer>; addressOf(name: string): string }> {
  const directory = temporaryDirectory();
  const ports = await freePorts(3);
  const addressOf = (name: string): string => `127.0.0.1:${ports["abc".indexOf(name)]}`;
  const cluster = ["a", "b", "c"].slice(0, initialCount).map((name) => ({ name, address: addressOf(name) }));
  const open = async (name: string): Promise<QuorateServer> => {
    const server = await openServer({
      name,
      cluster,
      peerAddress: addressOf(name),
      directory: join(directory, name),
      listenClient: "127.0.0.1:0",
      segmentBytes: 1024 * 1024,
      electionTimeoutMs: 500,
      heartbeatIntervalMs: 50,
      auth: FAST,
    });
    onTestFinished(() => server.close());
    return server;
  };
  return { open, addressOf };
}

test("a member that was partitioned enforces the changes that it missed", async () => {
  await using cluster = await startCluster({ nodes: 3 });
  const leader = await cluster.waitForLeader();
  const index = cluster.nodes.findIndex((node) => node !== leader);
  const lagging = cluster.nodes[index] ?? leader;
  const port = portOf(cluster.endpoints[index] ?? "");
  const anonymous = new Caller(portOf(cluster.endpoints[cluster.nodes.indexOf(leader)] ?? ""));
  let root = await anonymous.enable();
  const alice = await root.addUser("alice", { "own/": "readwrite" });
  expect(await alice.at(port).outcome(put, own)).toBe("ok");

  /** The member admits the requests by its stale state, and catches up while they wait for a leader. */
  const whileBehind = async <T>(change: () => Promise<unknown>, requests: () => Promise<T>[]): Promise<T[]> => {
    cluster.partition(lagging);
    await change();
    await until(
      async () => (await call(port, pathOf(range), frame(bytes("")), { hasleader: "true" })).text === "etcdserver: no leader",
      () => "the member to notice that it has no leader",
    );
    const outcomes = requests();
    await anonymous.at(port).outcome(range, { ...own, serializable: true });
    cluster.heal();
    return Promise.all(outcomes);
  };

  const revoked = await whileBehind(
    () => root.call(Auth.method.roleRevokePermission, { role: "alice", ...prefix("own/") }),
    () => [alice.at(port).outcome(range, own), alice.at(port).outcome(put, { ...own, value: bytes("late") })],
  );
  expect(revoked).toEqual([DENIED, DENIED]);
  expect((await root.call(range, own)).kvs).toMatchObject([{ version: 1n }]);

  await root.call(Auth.method.authDisable, {});
  await anonymous.at(port).call(range, own);
  const stranger = anonymous.at(port);
  const watcher = stranger.open(Watch.method.watch);
  watcher.send({ requestUnion: { case: "createRequest", value: prefix("secret/") } });
  await watcher.response(0);
  const write = {
    session: 0n,
    lowestWaiting: 1n,
    calls: [{ sequence: 1n, method: 1 as const, request: encode(put.input, { ...secret, prevKv: true }) }],
  };
  const enabled = await whileBehind(
    async () => {
      await anonymous.call(Auth.method.authEnable, {});
      root = await anonymous.logIn("root");
      await root.call(put, secret);
      write.session = (await root.call(Session.method.open, {})).session;
      await root.call(Session.method.write, write);
    },
    () => [
      stranger.outcome(range, secret),
      stranger.outcome(put, own),
      stranger.outcome(Maintenance.method.snapshot, {}),
      stranger.outcome(Cluster.method.memberAdd, { peerURLs: ["http://127.0.0.1:1"], isLearner: true }),
      stranger.outcome(Session.method.write, write),
    ],
  );
  expect(enabled.slice(0, -1)).toEqual([NO_USER, NO_USER, NO_USER, NO_USER]);
  // The stored result is withheld, unless the member had caught up before the request arrived.
  expect(enabled.at(-1)).toMatch(/connection lost|user name is empty/);
  expect(await watcher.response(1)).toMatchObject({ canceled: true, events: [] });
  watcher.close();
});

test("authentication is enabled only when no member can replay the log from its start", async () => {
  const { open } = await members(3);
  const [a, , c] = await Promise.all([open("a"), open("b"), open("c")]);
  const anonymous = new Caller(portOf(a.clientAddress));
  await until(
    () => a.node.read(({ announcements }) => announcements.size === 3).catch(() => false),
    () => "all members to announce their version",
  );
  await c.close();
  await a.node.read(() => undefined, { timeoutMs: 30_000 });
  await anonymous.addRoot();
  expect(await anonymous.outcome(Auth.method.authEnable, {})).toContain("make sure that c is running and upgraded");
  const back = await open("c");
  await anonymous.call(Auth.method.authEnable, {});
  for (const { node } of [a, back]) expect(node.status().firstLogIndex).toBeGreaterThan(1);
});

test("a member that restarts without a leader still enforces the latest change", async () => {
  const { open } = await members(2);
  const [a, b] = await Promise.all([open("a"), open("b")]);
  await Promise.all([a.ready, b.ready]);
  const anonymous = new Caller(portOf(a.clientAddress));
  await anonymous.call(put, secret);
  await anonymous.addRoot();
  await anonymous.call(Auth.method.authEnable, {});
  await Promise.all([a.close(), b.close()]);
  for (const name of ["a", "b"]) {
    await using alone = await open(name);
    expect(await new Caller(portOf(alone.clientAddress)).outcome(range, { ...secret, serializable: true })).toBe(NO_USER);
  }
});

test("after a restart, a new member still gets a snapshot, and serves its embedding program but no anonymous client while it joins", async () => {
  const { open, addressOf } = await members(1);
  const first = await open("a");
  await (await new Caller(portOf(first.clientAddress)).enable()).call(put, secret);
  await first.close();
  const a = await open("a");
  expect(a.node.status().firstLogIndex).toBeGreaterThan(1);
  const root = await new Caller(portOf(a.clientAddress)).logIn("root");

  const b = await open("b");
  const stranger = new Caller(portOf(b.clientAddress));
  const early = [stranger.outcome(range, secret), stranger.outcome(Maintenance.method.snapshot, {})];
  const inProcess = onBehalfOf({ path: "", caller: IN_PROCESS, metadata: {}, timeoutMs: null }, b.routes);
  const embedded = [inProcess(put, encode(put.input, own)), grantLease(inProcess, 60)].map((each) =>
    each.then(() => "ok", String),
  );
  await root.call(Cluster.method.memberAdd, { peerURLs: [`http://${addressOf("b")}`], isLearner: true });
  await b.ready;
  expect(await Promise.all(early)).not.toContain("ok");
  expect(await Promise.all(embedded)).toEqual(["ok", "ok"]);
  expect(b.node.status().snapshotIndex).toBeGreaterThan(0);
  expect(await stranger.outcome(range, { ...secret, serializable: true })).toBe(NO_USER);
  expect((await root.at(stranger.port).call(range, secret)).count).toBe(1n);
});

test("requests that create no user or role leave the feature version alone", async () => {
  const single = await openSingle(true, { auth: FAST });
  onTestFinished(() => single.close());
  const caller = new Caller(single.port);
  for (const method of Auth.methods) await caller.outcome(method, {});
  expect(await caller.outcome(Auth.method.authDisable, {})).toBe("ok");
  expect(await single.server.node.read((machine) => machine.featureVersion)).toBe(FeatureVersion.base);
});

test.each([false, true])("the program that embeds a store needs no password (shared: %s)", async (shared) => {
  const [port = 0] = await freePorts(1);
  const options = { directory: temporaryDirectory(), listenClient: `127.0.0.1:${port}`, auth: FAST, shared };
  await using owner = await openStore(options);
  await using guest = shared ? await openStore(options) : null;
  const store = guest ?? owner;
  await store.put("before", "1");
  await new Caller(port).enable();
  await store.put("after", "2");
  expect([await store.get("before"), await store.get("after")]).toEqual(["1", "2"]);
  expect(await new Caller(port).outcome(range, { key: bytes("after") })).toBe(NO_USER);
});

test("automatic compaction continues", async () => {
  const single = await openSingle(true, { auth: FAST, autoCompaction: { mode: "periodic", periodMs: 100 } });
  onTestFinished(() => single.close());
  const root = await new Caller(single.port).enable();
  const { header } = await root.call(put, own);
  await root.call(put, own);
  await expect
    .poll(() => single.server.node.read((machine) => machine.compactedRevision), { timeout: 60_000 })
    .toBeGreaterThanOrEqual(Number(header?.revision));
});
