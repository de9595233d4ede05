/**
 * `npm run bench -- console`: what the web console costs a cluster. An open console is represented by its requests, because an
 * operator's browser does not run on the servers' processors.
 */
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { connect, type Store } from "quorate";
import { BenchFailure } from "./failure.js";
import { runPuts } from "./grpc/load.js";
import { openServers, type ServerCluster } from "./grpc/servers.js";
import { count, time } from "./markdown.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";

const STREAMS = 64;
const KEYS_PER_TRANSACTION = 100;
const WRITERS = 16;
const REPETITIONS = 5;
const FIRST_PAGE = { prefix: "", from: null, through: null };

async function query(port: number, name: string, request: object): Promise<{ readonly next?: string }> {
  const options = { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(request) };
  const response = await fetch(`http://127.0.0.1:${port}/console/api/${name}`, options);
  if (!response.ok) throw new BenchFailure(`the console's ${name} request failed: ${await response.text()}`);
  return (await response.json()) as { readonly next?: string };
}

/** Sends the requests of all three views once a second, which is more than one browser tab does. */
async function browse(port: number, signal: AbortSignal): Promise<void> {
  while (!signal.aborted) {
    await Promise.all([
      query(port, "cluster", { seconds: 6 }),
      query(port, "keys", FIRST_PAGE),
      query(port, "holders", { filter: "" }),
    ]);
    await pause(1000, undefined, { signal }).catch(() => undefined);
  }
}

async function fill(store: Store, keys: number, locks: number): Promise<void> {
  let next = 0;
  const write = async (): Promise<void> => {
    while (next < keys) {
      const first = next;
      next += KEYS_PER_TRANSACTION;
      await store.transact((transaction) => {
        for (let key = first; key < first + KEYS_PER_TRANSACTION; key += 1) transaction.put(`key/${key}`, "value");
      });
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, write));
  await Promise.all(Array.from({ length: locks }, (_, place) => store.lock(`lock/${place}`, { ttlMs: 600_000 })));
  // A deleted key forces range requests to count keys one by one.
  await store.delete("key/0");
}

async function throughput(directory: string, turns: number): Promise<string[]> {
  const clusters: ServerCluster[] = [];
  const stores: Store[] = [];
  try {
    for (const words of [[], ["--console"]]) {
      const cluster = await openServers("quorate", join(directory, `cluster${clusters.length}`), { words });
      const store = connect({ endpoints: `127.0.0.1:${(await cluster.leader()).port}` });
      clusters.push(cluster);
      stores.push(store);
      await fill(store, 1000, 100);
    }
    const [disabled, enabled] = clusters as [ServerCluster, ServerCluster];
    const rows = [
      { label: "disabled", cluster: disabled, isOpen: false, rates: [] as number[] },
      { label: "enabled, not open", cluster: enabled, isOpen: false, rates: [] as number[] },
      { label: "open on the leader", cluster: enabled, isOpen: true, rates: [] as number[] },
    ];
    // Turn 0 is the warm-up. The order alternates, so that drift affects all rows alike.
    for (let turn = 0; turn <= turns; turn += 1)
      for (const { cluster, isOpen, rates } of turn % 2 === 0 ? rows : rows.toReversed()) {
        const closed = new AbortController();
        const browsing = isOpen ? browse((await cluster.leader()).port, closed.signal) : null;
        const load = runPuts(cluster, STREAMS, { payloadBytes: 16, warmUpMs: 100, measureMs: 1000, connections: 4, directory });
        const [{ putsPerSecond }] = await Promise.all([load.finally(() => closed.abort()), browsing]);
        if (turn > 0) rates.push(putsPerSecond);
      }
    return [
      "| Console | Puts/s, median | Slowest and fastest turn |",
      "| --- | --- | --- |",
      ...rows.map(
        ({ label, rates }) =>
          `| ${label} | ${count(median(rates))} | ${count(Math.min(...rates))}, ${count(Math.max(...rates))} |`,
      ),
    ];
  } finally {
    await Promise.all(stores.map((store) => store.close()));
    await Promise.all(clusters.map((cluster) => cluster.close()));
  }
}

async function latency(directory: string, keys: number, locks: number): Promise<string[]> {
  const cluster = await openServers("quorate", join(directory, "large"), { members: 1, words: ["--console"] });
  const { port } = await cluster.leader();
  const store = connect({ endpoints: `127.0.0.1:${port}` });
  try {
    await fill(store, keys, locks);
    const { next } = await query(port, "keys", FIRST_PAGE);
    const lines = [`| Request, with ${count(keys)} keys and ${count(locks)} locks | Median time |`, "| --- | --- |"];
    for (const [label, name, request] of [
      ["Open a page of keys", "keys", FIRST_PAGE],
      ["Refresh that page", "keys", { ...FIRST_PAGE, through: next }],
      ["List locks, jobs and leases", "holders", { filter: "" }],
    ] as const) {
      const micros: number[] = [];
      for (let repetition = 0; repetition < REPETITIONS; repetition += 1) {
        const startedAt = performance.now();
        await query(port, name, request);
        micros.push(1000 * (performance.now() - startedAt));
      }
      lines.push(`| ${label} | ${time(median(micros))} |`);
    }
    return lines;
  } finally {
    await store.close();
    await cluster.close();
  }
}

await runBench({
  name: "console",
  about: "Measures put throughput with the console disabled, enabled and open, and the console's requests on a large store.",
  numbers: {
    turns: { meaning: "one-second measurements of each row", standard: 9, low: 1, high: 100 },
    keys: { meaning: "keys in the large store", standard: 1_000_000, low: 100, high: 10_000_000 },
    locks: { meaning: "locks held in the large store", standard: 10_000, low: 0, high: 100_000 },
  },
  measure: async ({ turns, keys, locks }, { directory }) => [
    ...(await throughput(directory, turns)),
    "",
    ...(await latency(directory, keys, locks)),
  ],
});
