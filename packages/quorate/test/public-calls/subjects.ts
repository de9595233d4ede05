/** The objects whose calls are tested. Each comes with a valid value for every parameter, by the parameter's name. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import * as raft from "@quorate/raft";
import * as check from "@quorate/raft/check";
import * as sim from "@quorate/raft/sim";
import * as raftTesting from "@quorate/raft/testing";
import { freePort, Processes } from "@quorate/test-support";
import * as quorate from "quorate";
import * as quorateTesting from "quorate/testing";
import { expect, onTestFinished } from "vitest";

export interface Subject {
  readonly target: object;
  /** By "call.parameter", or else by "parameter". */
  readonly samples: Readonly<Record<string, unknown>>;
  /** Everything that a refused call must leave unchanged. It throws if a member has stopped serving. */
  readonly state: () => unknown;
  /** Surrounds each call, if the target lives only for a moment. */
  readonly within?: (call: (target: object) => Promise<unknown>) => Promise<unknown>;
}

const FAST = { electionTimeoutMs: 100, heartbeatIntervalMs: 20 };
const work = (): void => undefined;
const DEFINITION = {
  version: 1,
  initial: { count: 0 },
  commands: { add: (state: { count: number }) => ++state.count },
  queries: { count: (state: { count: number }) => state.count },
};
const counter = raft.defineMachine(DEFINITION);
const { command } = counter.prepare("add");

function closedLater<Open extends AsyncDisposable>(open: Open): Open {
  onTestFinished(() => open[Symbol.asyncDispose]());
  return open;
}

function folder(): string {
  const processes = new Processes();
  onTestFinished(() => processes.endAll());
  return processes.folder();
}

async function memberOptions(directory = folder()) {
  const cluster = [{ name: "a", address: `127.0.0.1:${await freePort()}` }];
  return { id: "a", cluster, directory, stateMachine: counter, ...FAST };
}

async function stateOf(node: Pick<raft.RaftNode, "read" | "status">): Promise<unknown> {
  await node.read(work);
  const { state, currentTerm, lastLogIndex, members, sessions, warnings } = node.status();
  return { state, currentTerm, lastLogIndex, members, sessions, warnings };
}

/** `select` picks the target from a running node. */
function ofNode(select: (node: raft.RaftNode<ReturnType<typeof counter>>) => object | Promise<object>) {
  return async (): Promise<Subject> => {
    const node = closedLater(await raft.openRaftNode(await memberOptions()));
    await node.propose(command);
    const member = { name: "b", address: `127.0.0.1:${await freePort()}`, incarnation: "0123456789abcdef" };
    const samples = {
      ...{ command, query: work, node, target: node, handlers: {}, id: 1, "repair.change": work },
      ...{ members: member, names: "b", name: "a", address: member.address, change: { remove: ["b"], add: [member] } },
      ...{ "watchQuery.name": "count", "prepare.name": "add", "operation.name": "add" },
    };
    return { target: await select(node), samples, state: () => stateOf(node) };
  };
}

function ofHost(select: (host: raft.RaftHost) => object) {
  return async (): Promise<Subject> => {
    const host = closedLater(await raft.openRaftHost({ ...(await memberOptions()), placement: { replicas: 1 } }));
    const empty = join(folder(), "empty");
    await host.backup(empty);
    const group = await host.createGroup("acme");
    await group.propose(command);
    const file = join(folder(), "acme.backup");
    await raft.writeBackupFile(file, group.backup());
    const samples = {
      name: "acme",
      "createGroup.name": "new",
      "restoreGroup.name": "new",
      "backup.directory": join(folder(), "backup"),
      "restore.directory": empty,
      group: "acme",
      host: "a",
      file,
      hook: work,
      command,
    };
    const state = async () => [await stateOf(group), host.status().host.state, host.status().groups.map(({ name }) => name)];
    return { target: select(host), samples, state };
  };
}

async function ofStore(): Promise<Subject> {
  const store = closedLater(await quorate.openStore({ directory: folder(), listenClient: "127.0.0.1:0" }));
  await store.put("key", "1");
  const samples = {
    ...{ key: "key", keys: "key", value: "2", revision: 0, by: 1, codec: quorate.text, work, name: "name", permits: 2 },
    ...{ prefix: "", token: 1, cron: "0 3 1 1 *", "backfillJob.options": { from: new Date(0) } },
  };
  const leases = async (): Promise<unknown> => {
    const response = await fetch(`http://${store.clientAddress}/v3/lease/leases`, { method: "POST", body: "{}" });
    expect(response.status).toBe(200);
    return ((await response.json()) as { leases?: unknown }).leases;
  };
  return {
    target: store,
    samples,
    state: async () => [await store.revision(), await leases(), store.readiness()],
  };
}

async function ofTransaction(): Promise<Subject> {
  const subject = await ofStore();
  const store = subject.target as quorate.Store;
  // The transaction catches the error and commits, so that a refused write would show.
  const within: Subject["within"] = (call) => store.transact(call);
  return { ...subject, within };
}

async function ofRaftFunctions(): Promise<Subject> {
  const [root, stopped] = [folder(), folder()];
  const [file, fresh] = [join(root, "a.backup"), join(root, "new")];
  const node = await raft.openRaftNode(await memberOptions(stopped));
  await node.propose(command);
  await raft.writeBackupFile(file, node.backup());
  await node.close();
  const { id: _id, cluster, ...options } = await memberOptions(fresh);
  const address = cluster[0]?.address;
  const newCluster = { name: "a", address, token: "new" };
  const samples = {
    ...{ file, directory: stopped, into: fresh, stateMachine: counter, parts: (async function* () {})(), group: "acme" },
    ...{ cluster: newCluster, request: { ...newCluster, dropAfter: null }, member: { name: "a", cluster, token: "new" } },
    ...{ load: async () => counter(), entries: { from: 1, to: 2 } },
    ...{ "restoreDirectory.directory": fresh, "importDirectory.directory": fresh },
    ...{ "writeBackupFile.file": fresh, "backUpDirectory.file": fresh },
    "defineMachine.options": DEFINITION,
    "openRaftNode.options": { ...options, id: "a", cluster },
    "openRaftHost.options": { ...options, id: "a", cluster },
    "openReplica.given": { ...options, discover: address, address, expect: 1, insecure: true },
  };
  return { target: raft, samples, state: () => readdirSync(root) };
}

async function ofQuorateFunctions(): Promise<Subject> {
  const root = folder();
  const { cluster, directory } = await memberOptions(join(root, "new"));
  const samples = {
    enabled: true,
    "openStore.options": { name: "a", cluster, directory, listenClient: "127.0.0.1:0" },
    "openServer.options": { name: "a", cluster, directory, listenClient: "127.0.0.1:0" },
    "connect.options": { endpoints: cluster[0]?.address },
    schema: work,
  };
  return { target: quorate, samples, state: () => readdirSync(root) };
}

function stateless(target: object, samples: Subject["samples"] = {}): () => Promise<Subject> {
  return async () => ({ target, samples, state: () => null });
}

const result = check.checkHistory([], check.registerModel());
const workload = { name: "counter", stateMachine: counter, operation: () => counter.operation("add") };

export const SUBJECTS: Readonly<Record<string, () => Promise<Subject>>> = {
  raft: ofRaftFunctions,
  "raft RaftNode": ofNode((node) => node),
  "raft Membership": ofNode((node) => node.membership),
  "raft Session": ofNode((node) => node.openSession({ keepAlive: false })),
  "raft MachineDefinition": ofNode(() => counter),
  "raft MachineAdmin": ofNode((node) => counter.admin(node)),
  "raft EventHandling": ofNode((node) => closedLater(counter.handle(node, {}))),
  "raft RaftHost": ofHost((host) => host),
  "raft GroupRoute": ofHost((host) => host.route("acme")),
  async "raft ObjectKind"() {
    const host = closedLater(await raft.openRaftHost({ ...(await memberOptions()), objects: { counter } }));
    const kind = host.objects.counter;
    await kind("acme").add();
    const state = async () => [await kind.list(), await kind("acme").count()];
    return { target: kind, samples: { name: "acme", query: "count", handlers: {} }, state };
  },
  async "raft Replica"() {
    const { id: _id, cluster, ...options } = await memberOptions();
    const address = cluster[0]?.address ?? "";
    const replica = closedLater(await raft.openReplica({ ...options, discover: address, address, expect: 1, insecure: true }));
    const node = await replica.ready;
    return { target: replica, samples: {}, state: () => node.read(() => replica.status().ready) };
  },
  quorate: ofQuorateFunctions,
  "quorate Store": ofStore,
  "quorate Transaction": ofTransaction,
  "raft-testing": stateless(raftTesting, { definition: counter, stateMachine: counter, hostOptions: { objects: { counter } } }),
  async "raft-testing TestMachine"() {
    const machine = raftTesting.createTestMachine(counter);
    return { target: machine, samples: { ms: 1, handlers: {}, definition: counter }, state: () => machine.now };
  },
  async "raft-testing TestCluster"() {
    const cluster = closedLater(await raftTesting.createTestCluster(counter));
    const samples = { id: "a", node: "a" };
    return { target: cluster, samples, state: () => [cluster.now, cluster.nodes.map((node) => node.status().boot)] };
  },
  async "raft-testing TestHosts"() {
    const cluster = closedLater(await raftTesting.createTestHosts({ objects: { counter } }));
    await cluster.host("a").objects.counter("acme").add();
    const samples = { id: "a", host: "a", group: "counter/acme" };
    return { target: cluster, samples, state: () => [cluster.now, cluster.hosts.map((host) => host.status().host.boot)] };
  },
  async "raft-testing TestControls"() {
    const cluster = closedLater(await raftTesting.createTestCluster(counter));
    const samples = { node: "a", from: "a", to: "b", ms: 1, condition: () => true };
    return { target: cluster, samples, state: () => [cluster.now, cluster.nodes.map((node) => node.status().boot)] };
  },
  "quorate-testing": stateless(quorateTesting),
  async "quorate-testing MemoryStore"() {
    const store = closedLater(await quorateTesting.openMemoryStore());
    return { target: store, samples: { time: 1 }, state: () => store.revision() };
  },
  async "quorate-testing TestCluster"() {
    const cluster = closedLater(await quorateTesting.startCluster());
    return { target: cluster, samples: { codec: quorate.text }, state: () => cluster.leader?.name };
  },
  "raft-check": stateless(check, { operations: [], model: check.registerModel(), text: "", result }),
  "raft-sim": stateless(sim, { options: { workload, seeds: 1, nodes: 1, stormMicros: 1000 } }),
};
