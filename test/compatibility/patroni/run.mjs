// Patroni manages two PostgreSQL servers on three Quorate members, and then on etcd, with authentication enabled:
// `npm run suite -- patroni [--only quorate,etcd] [--etcd <program>] [--postgres <directory>]`.
// Installs Patroni from PyPI into the user's cache directory. All servers listen on free loopback ports.
import { spawnSync } from "node:child_process";
import { parseArgs } from "node:util";
import { freePorts, onLoopback, ProcessCluster, Processes, pause, until } from "@quorate/test-support";
import { installPatroni, LEADER_KEY, LEADER_TTL_MS, PATRONI_VERSION, PatroniNode, prepareHome } from "./node.mjs";

const ROOT = { name: "root", password: "root-secret" };
const USER = { name: "patroni", password: "patroni-secret" };
const DEADLINE_MS = 120_000;
const POLL_MS = 250;

const { values } = parseArgs({
  options: { only: { type: "string" }, etcd: { type: "string", default: "etcd" }, postgres: { type: "string" } },
});

/** @typedef {{ token?: string, leader?: string, header: { member_id: string }, kvs?: { create_revision: string }[] }} Reply */

/** @param {string} text */
const base64 = (text) => Buffer.from(text).toString("base64");

/** @param {() => boolean | Promise<boolean>} condition @param {string} what */
function eventually(condition, what) {
  const tolerant = async () =>
    Promise.resolve()
      .then(condition)
      .catch(() => false);
  return until(tolerant, () => what, DEADLINE_MS, POLL_MS);
}

/** Three members of either store, which this script reaches only through the JSON gateway. */
class Store extends ProcessCluster {
  /** @param {string} kind */
  start(kind) {
    for (const name of this.names)
      this.spawn(name, kind === "etcd" ? this.etcdCommand(name, values.etcd) : this.serveCommand(name));
  }

  get #runningEndpoints() {
    return this.names.filter((name) => this.isRunning(name)).map((name) => this.endpoint(name));
  }

  /**
   * Throws unless the call succeeds.
   * @param {string} path @param {object} body @param {typeof ROOT} [user] @param {string} [address]
   * @returns {Promise<Reply>}
   */
  async call(path, body, user, address = this.#runningEndpoints[0]) {
    const authorization = user && (await this.call("/auth/authenticate", user, undefined, address)).token;
    const response = await fetch(`http://${address}/v3${path}`, {
      method: "POST",
      body: JSON.stringify(body),
      headers: authorization === undefined ? {} : { authorization },
      signal: AbortSignal.timeout(10_000),
    });
    const text = await response.text();
    if (!response.ok) throw new Error(`${path}: ${text.trim()}`);
    const reply = /** @type {Reply} */ (JSON.parse(text));
    return reply;
  }

  /** Patroni's user may use only its own prefix. */
  async enableAuth() {
    await eventually(async () => Boolean(await this.call("/kv/range", { key: base64("a") })), "the store to start");
    for (const { name, password } of [ROOT, USER]) {
      await eventually(async () => Boolean(await this.call("/auth/role/add", { name })), "the store to accept a role");
      await this.call("/auth/user/add", { name, password });
      await this.call("/auth/user/grant", { user: name, role: name });
    }
    const perm = { permType: "READWRITE", key: base64("/service/"), range_end: base64("/service0") };
    await this.call("/auth/role/grant", { name: USER.name, perm });
    await this.call("/auth/enable", {});
    const refusal = await this.call("/kv/range", { key: base64(LEADER_KEY) }).then(() => "it succeeded", String);
    if (!refusal.includes("user name is empty")) throw new Error(`an anonymous read was not rejected: ${refusal}`);
  }

  /** The revision at which the current primary took Patroni's leader lock. */
  async lockRevision() {
    return (await this.call("/kv/range", { key: base64(LEADER_KEY) }, USER)).kvs?.[0]?.create_revision;
  }

  async killLeader() {
    for (const name of this.names) {
      const { header, leader } = await this.call("/maintenance/status", {}, ROOT, this.endpoint(name));
      if (header.member_id !== leader) continue;
      await this.kill(name);
      return;
    }
    throw new Error("the store has no leader");
  }
}

/**
 * The steps in order. Each builds on the previous ones.
 * @param {Store} store @param {PatroniNode} first @param {PatroniNode} second
 * @returns {Record<string, () => Promise<void>>}
 */
function stepsOf(store, first, second) {
  /** @param {PatroniNode} primary @param {PatroniNode} replica @param {number} row */
  const replicate = async (primary, replica, row) => {
    await primary.sql(`insert into rows values (${row})`);
    const hasAllRows = async () => (await replica.sql("select count(*) from rows")) === String(row);
    await eventually(hasAllRows, `row ${row} to reach ${replica.name}`);
  };
  let [primary, replica] = [first, second];
  return {
    "authentication is enabled": () => store.enableAuth(),
    async "a primary is elected"() {
      first.start();
      second.start();
      await eventually(async () => (await first.is("primary")) || (await second.is("primary")), "a primary");
      if (await second.is("primary")) [primary, replica] = [second, first];
      await eventually(() => replica.is("replica"), "a replica");
    },
    async "a row is replicated"() {
      await primary.sql("create table rows (id int primary key)");
      await replicate(primary, replica, 1);
    },
    async "the primary outlasts a kill of the store's leader"() {
      const before = await store.lockRevision();
      await store.killLeader();
      // The lock would expire in this time unless Patroni kept renewing its lease.
      for (const end = performance.now() + 1.5 * LEADER_TTL_MS; performance.now() < end; await pause(POLL_MS))
        if ((await primary.sql("select pg_is_in_recovery()")) !== "f") throw new Error("the primary was demoted");
      if (before === undefined || (await store.lockRevision()) !== before) throw new Error("the primary lost its lock");
      await replicate(primary, replica, 2);
    },
    async "the replica takes over when the primary is killed"() {
      await primary.kill();
      [primary, replica] = [replica, primary];
      const isWritable = async () => (await primary.is("primary")) && (await primary.sql("select pg_is_in_recovery()")) === "f";
      await eventually(isWritable, "the failover");
      if ((await primary.sql("select count(*) from rows")) !== "2") throw new Error("the new primary has lost rows");
    },
    async "the old primary returns as a replica"() {
      replica.start();
      await eventually(() => replica.is("replica"), "the old primary to follow");
      await replicate(primary, replica, 3);
    },
  };
}

/** Returns whether all steps passed. @param {string} kind @param {import("./node.mjs").Installation} installation */
async function run(kind, installation) {
  const processes = new Processes();
  const ports = await freePorts(4);
  const store = new Store(processes, await onLoopback(["a", "b", "c"]));
  store.start(kind);
  const shared = {
    ...prepareHome(installation, processes.folder()),
    user: USER,
    hosts: [...store.endpoints],
  };
  const first = new PatroniNode("first", ports.slice(0, 2), shared);
  const second = new PatroniNode("second", ports.slice(2, 4), shared);
  const steps = Object.entries(stepsOf(store, first, second));
  let passed = 0;
  try {
    for (const [name, step] of steps) {
      const began = performance.now();
      await step();
      passed += 1;
      console.log(`  ${name} (${((performance.now() - began) / 1000).toFixed(1)} s)`);
    }
  } catch (error) {
    console.log(`  FAILED: ${steps[passed]?.[0]}: ${String(error)}`);
    for (const node of [first, second]) console.log(`\nThe end of the log of ${node.name}:\n${node.log}`);
  } finally {
    await Promise.all([first.kill(), second.kill()]);
    await processes.endAll();
  }
  console.log(`patroni with ${kind}: ${passed} of ${steps.length} steps passed`);
  return passed === steps.length;
}

const kinds = values.only?.split(",") ?? ["quorate", "etcd"];
const unknown = kinds.find((kind) => kind !== "quorate" && kind !== "etcd");
if (unknown !== undefined) {
  console.error(`--only contains "${unknown}": choose from quorate and etcd`);
  process.exit(2);
}
// Exiting runs the handlers that kill the servers.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const installation = installPatroni(values.postgres);
if (typeof installation === "string") {
  console.log(`skipped: Patroni: ${installation}`);
} else {
  for (const kind of kinds) {
    const version = kind === "etcd" ? /[\d.]+/.exec(spawnSync(values.etcd, ["--version"], { encoding: "utf8" }).stdout)?.[0] : "";
    if (version === undefined) {
      console.log(`skipped: Patroni on etcd: ${values.etcd} is not installed`);
      continue;
    }
    console.log(`Patroni ${PATRONI_VERSION} and ${installation.postgresVersion} on ${kind} ${version}`.trim());
    if (!(await run(kind, installation))) process.exitCode = 1;
  }
}
