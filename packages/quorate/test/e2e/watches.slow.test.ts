/**
 * Runs 100 watches and holds 20 locks while the leaders of a real cluster are killed with SIGKILL and paused with SIGSTOP. Each
 * watch must see every change of its keys, once and in order. No lock may be lost, or have two holders.
 *
 * LEADERS sets the number of leader failures (default 4; `npm run suite -- watches --leaders 100`).
 */

import { Processes, pause, until } from "@quorate/test-support";
import { connect, type Lock, type Store } from "quorate";
import { afterEach, expect, test } from "vitest";
import { Holders } from "./holders.js";
import { seeded } from "./seeded.js";
import { Servers } from "./servers.js";
import { complaintOf, historyOf, startWatchers, writeEnd } from "./watchers.js";
import { Writers } from "./writers.js";

const LEADERS = Number(process.env["LEADERS"] ?? 4);
const WATCHES = 100;
const HELD = 20;
const WRITES_BETWEEN = 100;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

/** Waits until all three servers follow the same leader. */
async function settled(servers: Servers): Promise<void> {
  await until(
    () => servers.names.every((name) => (servers.report(name)?.leader ?? "") === servers.leader()),
    () => "all servers to follow one leader",
  );
}

/** Kills or pauses the leader, and brings it back shortly after another server has been elected. */
async function letFall(servers: Servers, leader: string, how: "kill" | "pause"): Promise<void> {
  if (how === "kill") await servers.kill(leader);
  else servers.pause(leader);
  await until(
    () => ![null, leader].includes(servers.leader()),
    () => `another leader than ${leader}`,
  );
  await pause(300);
  if (how === "kill") servers.start(leader);
  else servers.resume(leader);
  await settled(servers);
}

/** Its clients have to go on elsewhere while everybody writes; at the fall of a leader nobody does. */
async function restartFollower(servers: Servers): Promise<void> {
  const leader = servers.leader();
  const follower = servers.names.find((name) => name !== leader) ?? "a";
  await servers.kill(follower);
  servers.start(follower);
  await settled(servers);
}

test(`${WATCHES} watches and ${HELD} locks survive the loss of ${LEADERS} leaders`, {
  timeout: 120_000 + LEADERS * 60_000,
}, async () => {
  const seed = Math.floor(Math.random() * 2 ** 32);
  const random = seeded(seed);
  const servers = await Servers.make(processes, { words: ["--election-ms", "500", "--heartbeat-ms", "50"] });
  servers.startAll();
  await servers.waitForLeader();
  await using stores = new Stores(servers);
  const holder = stores.open();
  const begin = await holder.revision();

  const watchers = startWatchers(stores.openSeveral(10), WATCHES, begin);
  const names = Array.from({ length: HELD }, (_, index) => `held/${index}`);
  const held = await Promise.all(names.map((name) => holder.lock(name, { ttlMs: 60_000 })));
  const rival = stores.open();
  const taken: Lock[] = [];
  const waiting = names.map(async (name) => void taken.push(await rival.lock(name)));
  const holders = new Holders(stores.openSeveral(3), ["contended/0", "contended/1", "contended/2"], random);
  const writers = new Writers(stores.openSeveral(4), random);

  for (let leader = 0, written = 0; leader < LEADERS; leader += 1) {
    await until(
      () => {
        servers.checkAlive();
        return writers.acknowledged.length >= written + WRITES_BETWEEN;
      },
      () => `${WRITES_BETWEEN} acknowledged writes`,
      120_000,
    );
    written = writers.acknowledged.length;
    await letFall(servers, await servers.waitForLeader(), leader % 2 === 0 ? "kill" : "pause");
    await restartFollower(servers);
  }
  await Promise.all([writers.stop(), holders.stop()]);
  await writeEnd(holder);

  const [history = [], ...others] = await Promise.all(servers.endpoints.map((endpoint) => historyOf(endpoint, begin)));
  for (const other of others) expect(other).toEqual(history);
  const all = new Set(history);
  expect(writers.acknowledged.filter((write) => !all.has(write))).toEqual([]);
  await Promise.all(watchers.map(({ ended }) => ended));
  const complaints = watchers.map((watcher) => complaintOf(watcher, history)).filter((complaint) => complaint !== null);
  expect(complaints.slice(0, 5)).toEqual([]);

  expect(holders.complaints).toEqual([]);
  expect(taken).toEqual([]);
  for (const lock of held) lock.check();
  await Promise.all(held.map((lock) => lock.release()));
  await Promise.all(waiting);
  for (const { name, token } of taken)
    expect(token).toBeGreaterThan(held.find((lock) => lock.name === name)?.token ?? Number.NaN);
  console.log(`seed ${seed}: ${history.length} changes, each seen by its watches; ${holders.turns} times a lock changed hands`);
});

/** Clients of the cluster, each of which begins with another server. */
class Stores implements AsyncDisposable {
  readonly #servers: Servers;
  readonly #open: Store[] = [];

  constructor(servers: Servers) {
    this.#servers = servers;
  }

  open(): Store {
    const { endpoints } = this.#servers;
    const first = this.#open.length % endpoints.length;
    const store = connect({ endpoints: [...endpoints.slice(first), ...endpoints.slice(0, first)] });
    this.#open.push(store);
    return store;
  }

  openSeveral(number: number): Store[] {
    return Array.from({ length: number }, () => this.open());
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all(this.#open.map((store) => store.close()));
  }
}
