/** `npm run bench -- console`: how long the requests of the web console take on a large store. */
import { join } from "node:path";
import { connect, type Store } from "quorate";
import { BenchFailure } from "./failure.js";
import { openServers } from "./grpc/servers.js";
import { count, time } from "./markdown.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";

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
  await Promise.all(Array.from({ length: locks }, (_, index) => store.lock(`lock/${index}`, { ttlMs: 600_000 })));
  // A deleted key forces range requests to count keys one by one.
  await store.delete("key/0");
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
  about: "Measures the console's requests on a large store.",
  numbers: {
    keys: { meaning: "keys in the large store", standard: 1_000_000, low: 100, high: 10_000_000 },
    locks: { meaning: "locks held in the large store", standard: 10_000, low: 0, high: 100_000 },
  },
  printsOnly: true,
  measure: ({ keys, locks }, { directory }) => latency(directory, keys, locks),
});
