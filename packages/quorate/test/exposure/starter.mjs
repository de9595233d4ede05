// Starts one member for each request on standard input, and prints who can reach it, or why it was refused.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { setTimeout } from "node:timers/promises";
import { promisify } from "node:util";
import { CLI, QUORATE_BUNDLE, RAFT_BUNDLE } from "@quorate/test-support";

/** @typedef {import("./starts.slow.test.js").Options} Options */
/** @typedef {import("./starts.slow.test.js").Request} Request */

const raft = /** @type {typeof import("@quorate/raft")} */ (await import(RAFT_BUNDLE));
const quorate = /** @type {typeof import("quorate")} */ (await import(QUORATE_BUNDLE));
const stateMachine = raft.defineMachine({ version: 1, initial: {}, commands: { nothing() {} } });
const PATIENCE_MS = 30_000;
/** @type {import("@quorate/raft/runtime").Ports["transport"]} */
const SILENT = {
  start: (handler) => handler.listening(),
  setPeers() {},
  send: () => false,
  flush() {},
  takeReadActivity: () => false,
  close: (done) => done(),
};

/** @param {Options} options */
function discovering({ name: _name, cluster, ...rest }) {
  const discover = cluster.split(",").map((member) => member.slice(member.indexOf("=") + 1));
  return { ...rest, discover, peerAddress: discover[0] ?? "", expect: discover.length };
}

/** @param {import("quorate").StoreOptions} options */
const openStore = (options) => quorate.openStore({ ...options, waitUntilReady: false });

/** Resolves once the member listens. @param {string[]} words @param {object} variables */
async function run(words, variables) {
  const child = spawn(process.execPath, [CLI, ...words], { env: { ...process.env, ...variables } });
  const closed = once(child, "close");
  let text = "";
  await new Promise((resolve, reject) => {
    for (const stream of [child.stdout, child.stderr])
      stream.on("data", (data) => {
        text += String(data);
        if (text.includes("serves clients at")) resolve(null);
      });
    void closed.then(([code]) => reject(Object.assign(new Error(text), code === 2 && { code: "invalidArgument" })));
  });
  return { close: () => child.kill("SIGKILL") && closed };
}

/** An undefined option becomes an empty variable. @param {object} options @param {string} prefix @returns {Record<string, string>} */
function variablesOf(options, prefix = "QUORATE_") {
  const entries = Object.entries(/** @type {Record<string, string | object | undefined>} */ (options)).flatMap(
    ([option, value]) => {
      if (typeof value === "object" || option === "peerTls" || option === "clientTls")
        return Object.entries(
          variablesOf(
            typeof value === "object" ? value : { certFile: undefined },
            option === "peerTls" ? `${prefix}PEER_` : prefix,
          ),
        );
      if (option === "optional") return Object.entries({ QUORATE_TLS_OPTIONAL: "true" });
      const name = option === "insecure" ? "insecurePeers" : option;
      return Object.entries({ [prefix + name.replaceAll(/[A-Z]/g, "_$&").toUpperCase()]: String(value ?? "") });
    },
  );
  return Object.fromEntries(entries);
}

/** @param {Options} options */
function runEtcd(options) {
  const { name, cluster, directory, listenPeer, listenClient, peerTls, peerAutoTls, clientTls } = options;
  const clientUrl = `${clientTls === undefined ? "http" : "https"}://${listenClient}`;
  const scheme = (peerTls ?? peerAutoTls) ? "https://" : "http://";
  const own = discovering(options).peerAddress;
  const flags = {
    name,
    "data-dir": directory,
    "initial-cluster": cluster.replaceAll("=", `=${scheme}`),
    "initial-advertise-peer-urls": scheme + own,
    "listen-peer-urls": scheme + (listenPeer ?? own),
    "listen-client-urls": clientUrl,
    "advertise-client-urls": clientUrl,
    "cert-file": clientTls?.certFile,
    "key-file": clientTls?.keyFile,
    "trusted-ca-file": clientTls?.trustedCaFile,
    "peer-auto-tls": peerAutoTls,
    "peer-cert-file": peerTls?.certFile,
    "peer-key-file": peerTls?.keyFile,
    "peer-trusted-ca-file": peerTls?.trustedCaFile,
  };
  return run(["etcd", ...Object.entries(flags).flatMap(([flag, value]) => (value ? [`--${flag}=${value}`] : []))], {});
}

/** @type {Record<string, (options: Options) => Promise<{ close(): unknown }>>} */
const WAYS = {
  openRaftNode: (options) => raft.openRaftNode({ ...options, stateMachine }),
  openRaftHost: (options) => raft.openRaftHost({ ...options, stateMachine }),
  openReplica: (options) => raft.openReplica({ ...discovering(options), stateMachine }),
  "openReplica with a function": (options) => {
    const { discover, directory } = discovering(options);
    return raft.openReplica({ discover: () => discover, directory, stateMachine });
  },
  "openRaftNode with its own transport": (options) =>
    raft.openRaftNode({ ...options, stateMachine }, { wrapPorts: (ports) => ({ ...ports, transport: SILENT }) }),
  openStore,
  "openStore with discover": (options) => openStore(discovering(options)),
  "openStore with thread": (options) => openStore({ ...options, thread: true }),
  "openStore with shared": (options) => openStore({ ...options, shared: true }),
  openServer: (options) => quorate.openServer(options),
  "quorate serve": (options) => run(["serve"], variablesOf(options)),
  "quorate etcd": runEtcd,
};

/** @param {string} host @param {number} port */
async function accepts(host, port) {
  const socket = connect(port, host);
  const [{ status }] = await Promise.allSettled([once(socket, "connect")]);
  socket.destroy();
  return status === "fulfilled";
}

/** @param {import("./starts.slow.test.js").PeerProbe} probe */
async function reachOfPeerPort({ port, hosts, awaited }) {
  // A member whose name resolves to loopback listens on its other addresses a moment later.
  const deadline = performance.now() + PATIENCE_MS;
  while (awaited !== undefined && !(await accepts(awaited, port)) && performance.now() < deadline) await setTimeout(10);
  for (const host of hosts) if (await accepts(host, port)) return host.startsWith("127.") ? "loopback" : "open";
  return "closed";
}

/** Returns the first of the callers that the port serves. @param {Options} options @param {import("./starts.slow.test.js").ClientProbe} probe */
async function reachOfClientPort({ directory, listenClient = "" }, { callers, setUp = [] }) {
  for (const words of setUp)
    await promisify(execFile)(process.execPath, [CLI, ...words, "--data", directory, "--timeout-ms", String(PATIENCE_MS)]);
  let refusal = "";
  for (const [name, credentials] of Object.entries(callers)) {
    const client = quorate.connect({ endpoints: listenClient, ...credentials });
    try {
      await client.get("key", { timeoutMs: PATIENCE_MS });
      return name;
    } catch (error) {
      refusal = String(error);
    } finally {
      await client.close();
    }
  }
  return refusal;
}

/** @param {Request} request */
async function start({ way, options, unset, probe }) {
  const member = await WAYS[way]?.({ ...options, ...(unset !== undefined && { [unset]: undefined }) });
  try {
    return await ("callers" in probe ? reachOfClientPort(options, probe) : reachOfPeerPort(probe));
  } finally {
    await member?.close();
  }
}

for await (const line of createInterface({ input: process.stdin })) {
  const outcome = await start(/** @type {Request} */ (JSON.parse(line))).catch(
    (/** @type {NodeJS.ErrnoException} */ error) => `${error.code}: ${error.message}`,
  );
  console.log(JSON.stringify(outcome));
}
