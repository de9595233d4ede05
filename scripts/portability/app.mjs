// An application that uses the installed packages: `app.mjs SCENARIO`. It prints "ok", or fails. It has no top-level await, so that it
// can also be bundled as CommonJS.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdtempSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { connect, openStore } from "quorate";

const root = mkdtempSync("data-");
const directory = join(root, "store");
const SECRET = "0123456789abcdef".repeat(4);

/** @param {import("quorate").Store} store */
async function exercise(store) {
  const key = `key-${await store.revision()}`;
  const changes = store.watch(key, { after: await store.revision() })[Symbol.asyncIterator]();
  await store.lock("lock", () => store.put(key, "value"));
  assert.equal(await store.get(key), "value");
  assert.equal((await changes.next()).value?.key, key);
  await changes.return?.();
}

/** @param {string[]} names */
async function clusterOf(names) {
  const servers = names.map(() => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => /** @type {import("node:net").AddressInfo} */ (server.address()).port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
}

/** Runs three members with a small log. One misses enough writes to need a snapshot. @param {{ secret?: string }} security */
async function replicate(security) {
  const cluster = await clusterOf(["a", "b", "c"]);
  const tuning = { electionTimeoutMs: 400, snapshotLogEntries: 10, trailingEntries: 0, segmentBytes: 65_536 };
  const open = (/** @type {string} */ name) => openStore({ name, cluster, directory: join(root, name), ...tuning, ...security });
  const [a, b, c] = await Promise.all([open("a"), open("b"), open("c")]);
  await exercise(c);
  await c.close();
  for (let index = 0; index < 60; index += 1) await a.put("large", String(index).padEnd(8000));
  const restarted = await open("c");
  assert.equal((await restarted.get("large"))?.trim(), "59");
  await Promise.all([a, b, restarted].map((store) => store.close()));
}

/** @type {Record<string, () => Promise<void>>} */
const SCENARIOS = {
  async embedded() {
    const store = await openStore({ directory });
    await exercise(store);
    await store.put("kept", "yes");
    await assert.rejects(openStore({ directory: `${directory}/../store` }), { code: "dataDirectory" });
    await store.close();
    const reopened = await openStore({ directory });
    assert.equal(await reopened.get("kept"), "yes");
    await reopened.close();
  },
  async connect() {
    const store = await openStore({ directory, listenClient: "127.0.0.1:0" });
    const client = connect({ endpoints: [String(store.clientAddress)] });
    await exercise(client);
    const metrics = await (await fetch(`http://${store.clientAddress}/metrics`)).text();
    assert.match(metrics, /^etcd_server_has_leader 1$/m);
    assert.match(metrics, /^process_cpu_seconds_total /m);
    assert.equal("require" in globalThis, hadRequire);
    await client.close();
    await store.close();
  },
  cluster: () => replicate({}),
  secret: () => replicate({ secret: SECRET }),
  async shared() {
    const owner = await openStore({ directory, shared: true });
    const other = await openStore({ directory, shared: true });
    await exercise(other);
    await owner.close();
    await exercise(other);
    await other.close();
  },
  async thread() {
    const store = await openStore({ directory, thread: true, metrics: true });
    await exercise(store);
    assert.match(await store.metrics(), /^etcd_server_has_leader 1$/m);
    await store.close();
  },
  async machine() {
    const counter = defineMachine({ initial: new Map([["count", 1]]), commands: { set: (state) => state.set("count", 2) } });
    const node = await openRaftNode({ id: "a", cluster: await clusterOf(["a"]), directory, stateMachine: counter });
    assert.deepEqual(await counter.client(node).set(), new Map([["count", 2]]));
    await node.close();
  },
};

const hadRequire = "require" in globalThis;
const scenario = SCENARIOS[process.argv[2] ?? ""];
assert.ok(scenario, `the scenarios are ${Object.keys(SCENARIOS).join(", ")}`);
// The process must exit by itself afterwards.
scenario().then(
  () => console.log("ok"),
  (error) => {
    console.error(error);
    process.exit(1);
  },
);
