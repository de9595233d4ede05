/** Runs the same writes and watchers against etcd and Quorate. Every watcher must receive the same events. */
import { spawnSync } from "node:child_process";
import { etcdArguments, freePorts, Processes, until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, test } from "vitest";
import {
  decodeRangeResponse,
  encodeCompactionRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  type RequestOp,
  type WatchResponse,
} from "../../../src/protocol/index.js";
import { deleteRequest, OPEN, putRequest, rangeRequest } from "../../store/harness.js";
import { call, frame, openSingle, type Single } from "../single.js";
import { WatchClient, words } from "./watch-client.js";

const missing = spawnSync("etcd", ["--version"]).status !== 0;
if (missing) console.log("etcd is not installed (Debian: etcd-server)");

const seed = Number(process.env["BESIDE_SEED"] ?? 1);
let state = seed;
function random(limit: number): number {
  state = (Math.imul(state, 1_103_515_245) + 12_345) & 0x7fff_ffff;
  return (state >>> 12) % limit;
}
const one = <T>(...choices: readonly T[]): T => choices[random(choices.length)] as T;

const processes = new Processes();
let single: Single;
let etcdPort = 0;
beforeAll(async () => {
  if (missing) return;
  const [client = 0, peer = 0] = await freePorts(2);
  etcdPort = client;
  const urls = { clientUrl: `http://127.0.0.1:${client}`, peerUrls: { a: `http://127.0.0.1:${peer}` } };
  processes.start("etcd", "etcd", etcdArguments({ name: "a", directory: processes.folder(), ...urls }));
  single = await openSingle();
  let up = false;
  const ask = async (): Promise<void> => {
    const get = frame(encodeRangeRequest(rangeRequest({ key: "a" })));
    while (!up) up = (await call(etcdPort, "/etcdserverpb.KV/Range", get)).code === 0;
  };
  void ask();
  await until(
    () => up,
    () => "etcd to answer",
  );
});
afterAll(async () => {
  if (missing) return;
  await processes.endAll();
  await single.close();
});

const KEYS = ["a", "ab", "b", "c", "d"];
let revision = 1;

async function both(method: string, body: Uint8Array): Promise<void> {
  const answers = await Promise.all([etcdPort, single.port].map((port) => call(port, `/etcdserverpb.KV/${method}`, frame(body))));
  expect(answers[1]?.text).toBe(answers[0]?.text);
  const [first] = answers;
  if (first?.code === 0 && method !== "Compact")
    revision = decodeRangeResponse(first.message.slice(0, 2 + (first.message[1] ?? 0))).header.revision;
}

/** Revisions that deleted something: etcd before 3.4.34 and 3.5.16 loses such events when it compacts at their own revision. */
const deletions = new Set<number>();

const write = async (keys: readonly string[], deletes: boolean): Promise<void> => {
  const success = keys.map(
    (key): RequestOp =>
      deletes
        ? { kind: "deleteRange", request: deleteRequest({ key }) }
        : { kind: "put", request: putRequest({ key, value: `${random(100)}` }) },
  );
  await both("Txn", encodeTxnRequest({ compare: [], success, failure: [] }));
  if (deletes) deletions.add(revision);
};

/** The events that a watcher received, in order, however they were split into responses. */
function reported(client: WatchClient, id: bigint): string[] {
  return client.responses
    .filter(({ watchId }) => watchId === id)
    .flatMap((response) => {
      if (response.events.length === 0) return [words(response)];
      const header = { ...response.header, revision: 0 };
      return response.events.map((event) => {
        const { createRevision, version } = event.kv;
        return `${words({ ...response, header, events: [event] })} created ${createRevision} version ${version}`;
      });
    });
}

const positions = new Map<WatchClient, number>();
/** The words of the next answer to a request for a watcher. */
async function created(client: WatchClient): Promise<string> {
  const from = positions.get(client) ?? 0;
  let position = -1;
  await until(
    () => {
      position = client.responses.findIndex((each, at) => at >= from && each.created);
      return position !== -1;
    },
    () => "a watcher to be created",
  );
  positions.set(client, position + 1);
  return words(client.responses[position] as WatchResponse);
}

/** Everybody who watches history has it: both servers serve who is behind in the order in which they came, or together. */
async function allHaveHistory(clients: readonly WatchClient[]): Promise<void> {
  await write(["barrier"], false);
  for (const client of clients) client.create({ key: "barrier", startRevision: revision });
  const ids = await Promise.all(clients.map(async (client) => BigInt((await created(client)).split("@")[0] ?? "")));
  await until(
    () => clients.every((client, at) => reported(client, ids[at] ?? 0n).length > 1),
    () => "the history of the barrier",
  );
}

test.skipIf(missing)("watchers get the same events from this server as from a real etcd", { timeout: 300_000 }, async () => {
  const clients = [new WatchClient(etcdPort), new WatchClient(single.port)];
  const where = `BESIDE_SEED=${seed}`;
  /** Which of their last two events they see: a put of every key, and then its deletion. */
  const watchers = new Map<bigint, number>();
  const cancelled = new Set<bigint>();
  for (let count = 0; count < 300; count += 1) {
    const kind = random(20);
    if (kind < 12) {
      await write(
        KEYS.filter(() => random(3) === 0),
        random(3) === 0,
      );
    } else if (kind < 13) {
      await allHaveHistory(clients);
      let compacted = revision - random(8);
      while (deletions.has(compacted)) compacted += 1;
      await both("Compact", encodeCompactionRequest({ revision: compacted, physical: true }));
    } else if (kind < 18) {
      const filters = one([], [], [], [0], [1]);
      const range = { key: one(...KEYS, ""), rangeEnd: one("", "", OPEN, "b", "zz") };
      // etcd 3.4 treats a negative revision as zero; newer versions reject it.
      const startRevision = Math.max(0, one(0, 0, revision - random(20), revision + random(5)));
      const prevKv = random(2) === 0;
      for (const client of clients) client.create({ ...range, startRevision, filters, prevKv });
      const answers = await Promise.all(clients.map(created));
      expect(answers[1], where).toBe(answers[0]);
      const id = BigInt(answers[0]?.split("@")[0] ?? "");
      if (id >= 0n) watchers.set(id, filters[0] === 1 ? 0 : 1);
    } else {
      const id = one(...watchers.keys(), 0n);
      for (const client of clients) client.cancel(id);
      cancelled.add(id);
    }
  }
  // Also those who wait for a revision to come see the last two.
  for (let count = 0; count < 5; count += 1) await write(["a"], false);
  await write(["\0", ...KEYS], false);
  await write(["\0", ...KEYS], true);
  const isOver = (client: WatchClient, [id, last]: readonly [bigint, number]): boolean => {
    const end = reported(client, id).at(-1) ?? "";
    return cancelled.has(id) || end.includes("canceled") || end.includes(`@${revision - 1 + last}`);
  };
  await until(
    () => clients.every((client) => [...watchers].every((each) => isOver(client, each))),
    () => `the last events, ${where}`,
  );
  for (const [id] of watchers) {
    const [theirs = [], ours = []] = clients.map((client) => reported(client, id));
    // How much it saw before it was cancelled is chance.
    const length = cancelled.has(id) ? Math.min(theirs.length, ours.length) - 1 : theirs.length;
    expect(ours.slice(0, length), `${where}, watcher ${id}`).toEqual(theirs.slice(0, length));
  }
  expect(watchers.size).toBeGreaterThan(20);
  for (const client of clients) client.close();
});
