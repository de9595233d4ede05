// Makes every call in a request of its own, and checks which request each kind of user callback sees
// (docs/reference/state-machine-details.md). It needs no test runner: `app.mjs contexts` runs it.
import assert from "node:assert/strict";
import { AsyncLocalStorage } from "node:async_hooks";
import { writeFile } from "node:fs/promises";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { defineMachine, openRaftHost, openRaftNode, openReplica } from "@quorate/raft";
import { createTestCluster, createTestMachine } from "@quorate/raft/testing";
import { connect, json, openStore, text } from "quorate";
import { openMemoryStore } from "quorate/testing";
import { clusterOf, collectGarbage } from "./helpers.mjs";

/** Only catches hangs. */
const TIMEOUT_MS = 30_000;
const CONCURRENT = 8;

/** @type {AsyncLocalStorage<{ name: string }>} */
const requests = new AsyncLocalStorage();
/** @type {Map<string, WeakRef<object>>} */
const stores = new Map();
/** @type {Set<string>} */
const seen = new Set();
/** @type {Set<string>} */
const mistakes = new Set();
let subject = "";

/**
 * Runs `body` in a new request.
 * @template Result
 * @param {string} what @param {(name: string) => Result} body
 */
function request(what, body) {
  const store = { name: `${subject}: ${what} #${stores.size}` };
  stores.set(store.name, new WeakRef(store));
  return requests.run(store, body, store.name);
}

/** @param {string} what @param {(name: string) => unknown} body */
function concurrently(what, body) {
  return Promise.all(Array.from({ length: CONCURRENT }, () => request(what, body)));
}

/** Records that a callback has run. @param {string} kind @param {string} [expected] the request that it must see, if any */
function see(kind, expected) {
  seen.add(kind);
  const actual = requests.getStore()?.name;
  if (actual !== expected) mistakes.add(`${subject}: ${kind} saw ${actual ?? "no request"} instead of ${expected ?? "none"}`);
}

/** Sets a context, as a handler does that takes its tenant from an event. No other function may see it. @param {string} kind */
function enter(kind) {
  requests.enterWith({ name: `the store of an earlier ${kind}` });
}

/** @param {() => unknown} condition @param {() => string} describe */
async function until(condition, describe) {
  for (const end = Date.now() + TIMEOUT_MS; !(await condition()); await sleep(10)) assert.ok(Date.now() < end, describe());
}

/** @param {string[]} kinds */
function untilSeen(...kinds) {
  const missing = () => kinds.filter((kind) => !seen.has(kind));
  return until(
    () => missing().length === 0,
    () => `${subject}: these callbacks never ran: ${missing()}`,
  );
}

/** Call it while the subject is still open. */
function untilCollected() {
  const retained = () => [...stores].filter(([, store]) => store.deref() !== undefined).map(([name]) => name);
  return until(
    () => collectGarbage().then(() => retained().length === 0),
    () => `finished requests are still referenced:\n${retained().join("\n")}`,
  );
}

const log = () => see("logger");
const logger = { debug: log, info: log, warn: log, error: log };

/** @param {number} version */
function define(version) {
  return defineMachine({
    version,
    initial: { count: 0 },
    events: /** @type {{ added: null }} */ ({}),
    migrations: version === 1 ? {} : { 2: () => see("migration") },
    commands: {
      add(state) {
        see("command");
        state.count += 1;
        this.after(1, "ring");
        this.emit("added", null);
      },
      ring: () => see("timer"),
    },
    queries: {
      count(state) {
        see("named query");
        return state.count;
      },
    },
  });
}

const [first, second] = [define(1), define(2)];
const CONSISTENCIES = /** @type {const} */ (["linearizable", "lease", "stale"]);

/** @param {typeof first} definition */
const noted = (definition) => () => {
  see("factory");
  return definition();
};

const handWritten = () => ({
  apply(/** @type {readonly unknown[]} */ entries) {
    see("apply");
    return entries.map(() => undefined);
  },
  *snapshot() {
    see("snapshot");
    yield new Uint8Array(1);
  },
  restore: () => see("restore"),
});

/** @typedef {Parameters<typeof first.watch>[0] & import("@quorate/raft").RaftNode} Node */

/** @param {Node} node */
function handleEvents(node) {
  const onError = () => see("onError");
  const added = (/** @type {unknown} */ _, /** @type {{ attempt: number }} */ { attempt }) => {
    see("handler");
    enter("handler");
    assert.ok(attempt > 1);
  };
  request("handle", () => first.handle(node, { added }, { onError, retryDelayMs: 1 }));
}

/** @param {Node} node */
async function useMachine(node) {
  handleEvents(node);
  const count = (/** @type {string} */ name) => (/** @type {{ count: number }} */ state) => {
    see("watch", name);
    return state.count;
  };
  const watches = [1, 2].map(() => request("watch", (name) => first.watch(node, count(name))));
  const next = () => Promise.all(watches.map((watch) => request("next", () => watch.next())));
  await next();
  await Promise.all([next(), concurrently("command", () => first.client(node).add())]);
  await request("session", async () => first.client(node, { session: await node.openSession() }).add());
  for (const consistency of CONSISTENCIES) {
    await concurrently("read", (name) => first.client(node).read(() => see("query", name), { consistency }));
    await concurrently("read", (name) => node.read(() => see("node.read", name), { consistency }));
  }
  await concurrently("repair", (name) => first.admin(node).repair(() => see("repair", name)));
  for (const watch of watches) await request("return", () => watch.return());
  await useNamedQueries(node);
}

/** @param {Parameters<typeof first.at>[0]} target */
async function useNamedQueries(target) {
  const watch = request("watchQuery", () => first.watchQuery(target, "count"));
  await request("next", () => watch.next());
  await Promise.all([request("next", () => watch.next()), concurrently("command", () => first.at(target).add())]);
  await concurrently("named query", () => first.at(target).count());
  await request("return", () => watch.return());
}

const OF_MACHINES = ["factory", "command", "timer", "handler", "onError", "watch", "query", "named query", "repair", "logger"];

/** @param {import("quorate").Store} store */
async function useStore(store) {
  // A watch that stays open keeps using the stream that a request has opened.
  const watching = new AbortController();
  const watch = async (/** @type {AbortSignal | undefined} */ signal) => {
    for await (const _ of store.watch("watched", { signal })) assert.fail("the key was never written");
  };
  const watched = request("watch", () => assert.rejects(watch(watching.signal), { code: "aborted" }));
  await store.get("watched");
  void watch(undefined).catch((/** @type {{ code: string }} */ { code }) => assert.equal(code, "closed"));
  await concurrently("lock", (name) => store.lock("lock", () => see("lock", name)));
  await concurrently("semaphore", (name) => store.semaphore("semaphore", 2, () => see("semaphore", name)));
  await concurrently("once", (name) => store.once(name, () => see("once", name)));
  await concurrently("transact", (name) => store.transact(() => see("transact", name)));
  await request("lead", (name) => store.lead("lead", () => see("lead", name)));
  await concurrently("increment", (name) => {
    const validate = (/** @type {unknown} */ value) => {
      see("schema", name);
      return { value: Number(value) };
    };
    const schema = {
      "~standard": { version: /** @type {const} */ (1), vendor: "test", validate, types: { input: 0, output: 0 } },
    };
    return store.as(json(schema)).increment("counter");
  });
  await request("put", () => store.put("expiring", "value", { ttlMs: 3_600_000 }));
  const bad = { ...text, decode: () => assert.fail("bad value") };
  await request("mirror", () => store.as(bad).mirror("mirrored/", { onBadValue: () => see("onBadValue") }));
  watching.abort();
  await watched;
  await request("put", () => store.put("mirrored/key", "value"));
  const job = () => {
    see("job");
    throw new Error("a failure that is logged");
  };
  await request("schedule", () => store.schedule("job", "0 0 29 2 *", job));
  await request("runJob", () => store.runJob("job"));
  await untilSeen("lock", "semaphore", "once", "transact", "lead", "schema", "onBadValue", "job", "logger");
}

/** @type {Record<string, (directory: string) => Promise<void>>} */
const SUBJECTS = {
  async nodes(directory) {
    const cluster = await clusterOf(["a", "b", "c"]);
    const options = { cluster, logger, leases: true };
    const open = (/** @type {typeof first} */ definition) =>
      Promise.all(
        cluster.map(({ name: id }) =>
          request("open", () =>
            openRaftNode({ ...options, id, directory: join(directory, id), stateMachine: noted(definition) }),
          ),
        ),
      );
    const close = (/** @type {Node[]} */ all) => Promise.all(all.map((node) => request("close", () => node.close())));
    const nodes = await open(first);
    const leader = () => nodes.find((node) => node.status().role === "leader");
    await until(leader, () => "no leader was elected");
    await useMachine(/** @type {Node} */ (leader()));
    await untilSeen(...OF_MACHINES);
    const follower = /** @type {Node} */ (nodes.find((node) => node !== leader()));
    const { id } = follower.status();
    await request("demote", () => follower.membership.demote(id));
    await request("promote", (name) => follower.membership.promote(id, { onProgress: () => see("onProgress", name) }));
    await untilCollected();
    await close(nodes);
    const migrated = await open(second);
    await untilSeen("migration", "onProgress");
    await close(migrated);
  },
  async "a hand-written machine"(directory) {
    const options = { id: "a", cluster: await clusterOf(["a"]), stateMachine: handWritten, logger };
    const host = await request("open", () => openRaftHost({ ...options, directory }));
    const node = await request("create", () => host.createGroup("original"));
    await concurrently("propose", () => node.propose(new Uint8Array(1)));
    await request("backup", () => writeFile(`${directory}.backup`, node.backup()));
    await request("restore", () => host.restoreGroup("copy", `${directory}.backup`));
    await untilSeen("apply", "snapshot", "restore");
    await untilCollected();
    await request("close", () => host.close());
  },
  async "a host with a clock of its own"(directory) {
    const options = { id: "a", cluster: await clusterOf(["a"]), directory, stateMachine: noted(first), logger };
    /** @param {import("@quorate/raft/runtime").Ports} ports */
    const wrapPorts = (ports) => ({ ...ports, clock: { ...ports.clock, setImmediate } });
    const host = await request("open", () => openRaftHost(options, { wrapPorts }));
    const hook = () => {
      see("hook");
      enter("hook");
      return () => {
        see("cleanup");
        enter("cleanup");
      };
    };
    await concurrently("create", (name) => host.createGroup(name.slice(-8)));
    request("onReplica", () => host.onReplica(hook));
    await useMachine(await request("create", () => host.createGroup("group")));
    await useNamedQueries(request("route", () => host.route("group")));
    await request("remove", () => host.removeGroup("group"));
    await untilSeen(...OF_MACHINES, "hook", "cleanup");
    await untilCollected();
    await request("close", () => host.close());
  },
  async "a replica"(directory) {
    const discover = (await clusterOf(["a"])).map(({ address }) => address);
    const options = { directory, discover, expect: 1, insecure: true, stateMachine: noted(first), logger };
    const replica = await request("open", () => openReplica(options));
    await useMachine(await replica.ready);
    await untilSeen(...OF_MACHINES);
    await untilCollected();
    await request("close", () => replica.close());
  },
  async "a test cluster"() {
    const cluster = await request("open", () => createTestCluster(noted(first), { nodeOptions: { logger, leases: true } }));
    await useMachine(/** @type {never} */ (await cluster.leader()));
    await request("settle", () => cluster.settle());
    await untilSeen(...OF_MACHINES);
    for (const node of cluster.nodes) await request("restart", () => cluster.restart(node, noted(second)));
    await request("until", () => cluster.until(() => seen.has("migration")));
    await request("close", () => cluster.close());
  },
  async "a test machine"() {
    const machine = request("create", () => createTestMachine(first));
    await request("command", () => machine.client.add());
    request("advance", () => machine.advance(1));
    await request("handle", () => machine.handle({ added: () => see("handler") }));
    await request("read", (name) => machine.client.read(() => see("query", name)));
    await request("repair", (name) => machine.admin.repair(() => see("repair", name)));
    request("deploy", () => machine.deploy(second));
    await untilSeen("command", "timer", "handler", "query", "repair", "migration");
  },
  async "an embedded store and its client"(directory) {
    const store = await request("open", () => openStore({ directory, logger, listenClient: "127.0.0.1:0" }));
    await useStore(store);
    const password = () => {
      see("password");
      return "password";
    };
    const options = { endpoints: String(store.clientAddress), logger, auth: { user: "user", password } };
    const client = request("connect", () => connect(options));
    await request("put", () => client.put("key", "value"));
    await untilSeen("password");
    await untilCollected();
    await Promise.all([client, store].map((each) => request("close", () => each.close())));
  },
  async "a store in memory"() {
    const store = await request("open", () => openMemoryStore({ logger }));
    await useStore(store);
    await request("close", () => store.close());
  },
};

/** @param {string} root an empty directory */
export async function checkContexts(root) {
  for (const [index, [name, check]] of Object.entries(SUBJECTS).entries()) {
    subject = name;
    seen.clear();
    stores.clear();
    await check(join(root, `contexts-${index}`));
    assert.deepEqual([...mistakes], []);
  }
}
