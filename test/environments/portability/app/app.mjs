// An application that uses the installed packages: `app.mjs SCENARIO`. It prints "ok", or fails. It has no top-level await, so that it
// can also be bundled as CommonJS.
import assert from "node:assert/strict";
import { execFile, execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { connect, openStore } from "quorate";
import { checkContexts } from "./async-contexts.mjs";
import { clusterOf } from "./helpers.mjs";
import { checkRunningWork } from "./running-work.mjs";

const root = mkdtempSync("data-");
const directory = join(root, "store");
const CLI = "node_modules/quorate/dist/cli/main.js";
const SECRET = "0123456789abcdef".repeat(4);
const counter = defineMachine({
  version: 1,
  initial: new Map([["count", 1]]),
  commands: { set: (state) => state.set("count", 2) },
});

/** @param {import("quorate").Store} store */
async function exercise(store) {
  const key = `key-${await store.revision()}`;
  const changes = store.watch(key, { after: await store.revision() })[Symbol.asyncIterator]();
  await store.lock("lock", () => store.put(key, "value"));
  assert.equal(await store.get(key), "value");
  assert.equal((await changes.next()).value?.key, key);
  await changes.return?.();
}

/** Runs three members with a small log. One misses enough writes to need a snapshot. @param {Partial<import("quorate").StoreOptions>} security */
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

/** Creates a self-signed certificate, which is its own CA. @param {string} name */
function certificate(name) {
  const [certFile, keyFile] = [join(root, `${name}.crt`), join(root, `${name}.key`)];
  const request = `req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -subj /CN=${name} -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE`;
  execFileSync("openssl", [...request.split(" "), "-out", certFile, "-keyout", keyFile], { stdio: "ignore" });
  return { certFile, keyFile, trustedCaFile: certFile };
}

/** Checks that a member refuses a peer with an untrusted certificate, in both directions. */
async function refuseStranger() {
  const [own, other, both] = [certificate("own"), certificate("other"), join(root, "both.crt")];
  writeFileSync(both, readFileSync(own.certFile, "utf8") + readFileSync(other.certFile, "utf8"));
  const common = { cluster: await clusterOf(["x", "y"]), stateMachine: counter };
  const member = await openRaftNode({ ...common, id: "x", directory: join(root, "x"), tls: own });
  const stranger = await openRaftNode({ ...common, id: "y", directory: join(root, "y"), tls: { ...other, trustedCaFile: both } });
  const hasSaid = (/** @type {RegExp} */ words) => member.status().warnings.some((warning) => words.test(warning));
  while (!hasSaid(/was refused.*certificate/) || !hasSaid(/was dropped.*certificate/)) await setTimeout(50);
  assert.equal(member.status().state, "founding");
  await Promise.all([member.close(), stranger.close()]);
}

/** Checks that a client reaches an IP address over TLS, and learns why its certificate is refused. */
async function connectSecurely() {
  const clientTls = certificate("clients");
  const store = await openStore({ directory, listenClient: "127.0.0.1:0", clientTls });
  const endpoints = String(store.clientAddress);
  const trusted = connect({ endpoints, tls: clientTls });
  await exercise(trusted);
  const refused = connect({ endpoints, tls: { ...certificate("retired"), trustedCaFile: clientTls.certFile } });
  await assert.rejects(refused.get("key"), { code: "refused", message: /certificate/ });
  await Promise.all([trusted.close(), refused.close()]);
  await store.close();
}

/** Runs the `quorate` command on Node.js, against a node in this process. @param {string} data */
async function operate(data) {
  const quorate = async (/** @type {string[]} */ ...words) => {
    const args = [CLI, ...words, "--data", data];
    return (await promisify(execFile)(String(process.env["NODE_FOR_CLI"]), args)).stdout;
  };
  // The backup exceeds the socket's buffers.
  const stateMachine = defineMachine({ version: 1, initial: { text: "x".repeat(4_000_000) }, commands: { nothing() {} } });
  const node = await openRaftNode({ id: "a", cluster: await clusterOf(["a"]), directory: data, stateMachine });
  await stateMachine.client(node, { timeoutMs: 60_000 }).nothing();
  assert.match(await quorate("backup", `${data}.backup`), /intact, 4\d{6} bytes/);
  // These commands together need more connections than may be open at once.
  for (let round = 0; round < 3; round += 1) {
    assert.match(await quorate("status"), /leader/);
    assert.match(await quorate("member", "wait"), /voters a/);
  }
  if (process.platform !== "win32") assert.equal(statSync(join(data, "lock.0")).mode & 0o777, 0o600);
  await node.close();
  assert.doesNotMatch(readdirSync(data).join(), /lock\./);
}

/**
 * Runs `quorate serve` on this runtime, uses it and stops it. Resolves with its log.
 * @param {"ipc" | "ignore"} channel @param {(server: import("node:child_process").ChildProcess) => void} stop
 */
async function serve(channel, stop) {
  const [peer, client] = await clusterOf(["a", "client"]);
  const endpoints = String(client?.address);
  const flags = ["--name", "a", "--data", join(root, channel), "--cluster", `a=${peer?.address}`, "--client-listen", endpoints];
  const server = spawn(process.execPath, [CLI, "serve", ...flags], { stdio: ["ignore", "pipe", "inherit", channel] });
  process.once("exit", () => server.kill("SIGKILL"));
  const [exited, output] = [once(server, "exit"), server.stdout?.toArray()];
  const store = connect({ endpoints });
  await store.revision({ timeoutMs: 30_000 });
  await exercise(store);
  await store.close();
  stop(server);
  assert.deepEqual(await exited, [0, null]);
  return String(await output);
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
  async paused() {
    const store = await openStore({ directory });
    const { signal } = await store.lease({ ttlMs: 600_000 });
    const granted = store.lease({ ttlMs: 2000 });
    // The machine sleeps for longer than the TTL before the grant arrives.
    const { now } = Date;
    Date.now = () => now() + 10_000;
    assert.deepEqual([(await granted).signal.aborted, signal.aborted], [true, false]);
    await store.close();
  },
  cluster: () => replicate({}),
  secret: () => replicate({ secret: SECRET }),
  async tls() {
    await replicate({ peerTls: certificate("members") });
    await refuseStranger();
    await connectSecurely();
  },
  async discover() {
    const discover = (await clusterOf(["a", "b", "c"])).map(({ address }) => address);
    const options = { discover, peerTls: certificate("members"), electionTimeoutMs: 400 };
    const open = (/** @type {string} */ name) => openStore({ ...options, directory: join(root, name) });
    const [a, b, c] = await Promise.all([open("a"), open("b"), open("c")]);
    await c.put("kept", "yes");
    await c.close();
    const replacement = await open("empty");
    assert.equal(await replacement.get("kept"), "yes");
    await exercise(replacement);
    await Promise.all([a, b, replacement].map((store) => store.close()));
  },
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
  work: () => checkRunningWork(root),
  contexts: () => checkContexts(root),
  async machine() {
    const node = await openRaftNode({ id: "a", cluster: await clusterOf(["a"]), directory, stateMachine: counter });
    assert.deepEqual(await counter.client(node).set(), new Map([["count", 2]]));
    await node.close();
  },
  async socket() {
    await operate(directory);
    await operate(join(root, "long".repeat(40)));
  },
  async serve() {
    // After `server.kill`, Deno would report the signal instead of the exit code.
    assert.match(await serve("ignore", (server) => process.kill(Number(server.pid), "SIGTERM")), /SIGTERM/);
    assert.match(await serve("ipc", (server) => server.disconnect()), /the process that started it has ended/);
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
