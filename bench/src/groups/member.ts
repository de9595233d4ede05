/** One of the processes of `npm run bench -- groups`. It runs a host, and serves the parent's calls of `METHODS`. */
import { setTimeout as pause } from "node:timers/promises";
import { openRaftHost, type RaftHost, type RaftHostOptions, type RaftNode } from "@quorate/raft";
import { TallyMachine } from "../embedded/tally-machine.js";
import { LongTurns } from "./long-turns.js";
import { counter, routeMethods } from "./route-calls.js";
import { RoutedWrites } from "./routed-writes.js";
import { type ShopHost, shopKinds, shopMethods } from "./shop-calls.js";

const CREATED_TOGETHER = 50;
const PATIENT = { timeoutMs: 60_000 };

let host: RaftHost;
let address = "";
/** The replicas that have started here, including those that have left again. */
let arrivals = 0;
let routing: RoutedWrites | null = null;
let longTurns: LongTurns | null = null;
/** The longest time from an event's command to its handler. */
let longestDelayMs = 0;

const nodeOf = (name: string) => host.group(name) as RaftNode<ReturnType<typeof counter>>;
const routeOf = (name: string) => (host as RaftHost<ReturnType<typeof counter>>).route(name);
const namesOf = (wanted: string) => host.status().groups.flatMap(({ name, state }) => (state === wanted ? name : []));
const anyNameOf = (names: readonly string[]) => names[Math.floor(Math.random() * names.length)] ?? "";
const anyOf = (names: readonly string[]) => nodeOf(anyNameOf(names));

const METHODS = {
  async open(
    options: Omit<RaftHostOptions, "stateMachine">,
    machine: "bytes" | "versioned" | "shop",
    { version = 1, watchesTurns = false },
  ) {
    const objects = machine === "shop" ? shopKinds(version) : undefined;
    if (watchesTurns) longTurns = new LongTurns();
    host = await openRaftHost({
      ...options,
      objects,
      stateMachine: () => (machine === "bytes" ? new TallyMachine() : counter()),
    });
    address = options.address ?? "";
    if (options.placement !== undefined) host.onReplica(() => (arrivals += 1));
    const emitted = (at: number) => (longestDelayMs = Math.max(longestDelayMs, Date.now() - at));
    if (machine === "versioned") host.onReplica((_node, name) => counter.handle(nodeOf(name), { emitted }));
  },
  async create(count: number) {
    const create = async (index: number) => (await host.createGroup(`tenant-${index}`, PATIENT)).read(() => null, PATIENT);
    for (let first = 0; first < count; first += CREATED_TOGETHER)
      await Promise.all(Array.from({ length: Math.min(CREATED_TOGETHER, count - first) }, (_, index) => create(first + index)));
  },
  /** Creates groups one after another in each of a few lanes, and writes to each. This host must be a member. */
  async place(groups: readonly (readonly [name: string, members: readonly string[]])[], lanes: number) {
    const left = groups.values();
    const work = async (): Promise<void> => {
      for (const [name, members] of left) {
        await host.createGroup(name, { members, ...PATIENT });
        await counter.client(nodeOf(name), PATIENT).add();
      }
    };
    await Promise.all(Array.from({ length: lanes }, work));
  },
  /** The times of lookups that no cache can answer, one at a time. */
  async locate(count: number) {
    const times: number[] = [];
    for (const name of namesOf("joining").slice(0, count)) {
      await pause(20);
      const start = performance.now();
      await host.locate(name, { refresh: true });
      times.push(performance.now() - start);
    }
    return times;
  },
  count() {
    const { groups } = host.status();
    const leaders = groups.filter(({ role }) => role === "leader").length;
    return { groups: groups.length, leaders, quiescent: groups.filter(({ quiescent }) => quiescent).length };
  },
  memory() {
    globalThis.gc?.();
    return process.memoryUsage.rss();
  },
  /** Runs this host's share of the callers on the groups that it leads. */
  async saturate(inFlight: number, bytes: number, ms: number) {
    const { groups } = host.status();
    const led = groups.filter(({ role }) => role === "leader").map(({ name }) => name);
    const command = new Uint8Array(bytes);
    const end = performance.now() + ms;
    let commits = 0;
    const call = async (): Promise<void> => {
      while (performance.now() < end)
        await anyOf(led)
          .propose(command)
          .then(
            () => (commits += 1),
            () => pause(1),
          );
    };
    await Promise.all(Array.from({ length: Math.floor((inFlight * led.length) / groups.length) }, call));
    return { commits, leaders: led.length };
  },
  /** Calls random local groups at a fixed rate, and times each call from when it was due. */
  async pace(perSecond: number, seconds: number) {
    const names = namesOf("running");
    const calls: Promise<number>[] = [];
    let failed = 0;
    for (let due = performance.now(); calls.length < perSecond * seconds; due += 1000 / perSecond) {
      if (due > performance.now()) await pause(Math.max(0, due - performance.now()));
      const call = counter
        .client(anyOf(names))
        .add()
        .catch(() => (failed += 1));
      calls.push(call.then(() => performance.now() - due));
    }
    const times = await Promise.all(calls);
    return { times, failed };
  },
  isReady: () => host.readiness().ready,
  identity: () => ({ name: host.status().host.id, address }),
  async addHosts(hosts: readonly { readonly name: string; readonly address: string }[]) {
    await host.membership.add(hosts, PATIENT);
  },
  /** Creates groups in a few lanes, and writes to each through its route, until its state has this size. */
  async fill(names: readonly string[], mebibytes: number) {
    const text = "x".repeat(256 * 1024);
    const left = names.values();
    const work = async (): Promise<void> => {
      for (const name of left) {
        await host.createGroup(name, PATIENT);
        await counter.at(routeOf(name), PATIENT).add();
        for (let part = 0; part < 4 * mebibytes; part += 1) await counter.at(routeOf(name), PATIENT).grow(text);
      }
    };
    await Promise.all(Array.from({ length: CREATED_TOGETHER }, work));
  },
  /** `extraBytes` is the most by which the resident memory has exceeded that at the start. */
  async backUp(directory: string) {
    const before = process.memoryUsage.rss();
    let peak = before;
    const sampling = setInterval(() => {
      peak = Math.max(peak, process.memoryUsage.rss());
    }, 20);
    const { bytes } = await host.backup(directory).finally(() => clearInterval(sampling));
    return { bytes, extraBytes: peak - before };
  },
  restore: (directory: string) => host.restore(directory),
  purge: () => host.purge(),
  retire: (name: string) => host.retire(name),
  /** The metrics are much cheaper than the status, which would delay the calls. */
  isSettledOn(hosts: number) {
    if (!/_placement_moving_groups\{.*\} 0$/m.test(host.metrics({ groups: [] }))) return false;
    const { placement } = host.status();
    return placement?.settled === true && placement.hosts.length === hosts;
  },
  share() {
    const metrics = host.metrics({ groups: [] });
    const gauge = (name: string): number => Number(new RegExp(`^quorate_raft_${name}\\S* (\\d+)`, "m").exec(metrics)?.[1]);
    return { replicas: gauge("host_replicas"), leaders: gauge("host_leaders"), arrivals };
  },
  heap() {
    globalThis.gc?.();
    const { heapUsed, arrayBuffers } = process.memoryUsage();
    return heapUsed + arrayBuffers;
  },
  longestTurn: () => (longTurns as LongTurns).take(),
  longestDelay() {
    const ms = longestDelayMs;
    longestDelayMs = 0;
    return ms;
  },
  startRouting(perSecond: number, command: "add" | "ping" = "add") {
    const names = host.status().groups.map(({ name }) => name);
    routing = new RoutedWrites(perSecond, () => counter.at(routeOf(anyNameOf(names)))[command]());
  },
  stopRouting: () => (routing as RoutedWrites).stop(),
  ...routeMethods(() => host as RaftHost<ReturnType<typeof counter>>),
  ...shopMethods(() => host as ShopHost),
  close: () => host.close(),
};

export type Methods = typeof METHODS;

async function serve([method, ...args]: [keyof Methods, ...unknown[]]): Promise<void> {
  try {
    process.send?.({ result: (await Reflect.apply(METHODS[method], null, args)) as unknown });
  } catch (error) {
    process.send?.({ error: String(error) });
  }
}

process.on("message", (request: Parameters<typeof serve>[0]) => void serve(request));
process.on("disconnect", () => process.exit(0));
process.on("SIGINT", () => undefined);
