/** `npm run bench -- embedding`: what an embedded store costs its application, and what `shared` and `thread` add. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { setTimeout } from "node:timers/promises";
import { Processes } from "@quorate/test-support";
import { openStore, type Store, type StoreOptions, setPauseChecks } from "quorate";
import { count } from "./markdown.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";

type Placement = Pick<StoreOptions, "shared" | "thread">;

const PLACEMENTS: readonly (readonly [string, Placement])[] = [
  ["default", {}],
  ["`thread`", { thread: true }],
  ["`shared`", { shared: true }],
  ["both", { shared: true, thread: true }],
];
const AWAITS = 300_000;
const LOAD_MS = 1000;
const SETTLE_MS = 700;
const VALUE = "x".repeat(100);

const OWNER = `
import { openStore } from ${JSON.stringify(import.meta.resolve("quorate"))};
await openStore(JSON.parse(process.argv[1]));
console.log("open");
`;

async function awaitNanoseconds(): Promise<number> {
  const runs: number[] = [];
  for (let run = 0; run < 7; run += 1) {
    const start = performance.now();
    for (let done = 0; done < AWAITS; done += 1) await Promise.resolve();
    runs.push(((performance.now() - start) * 1e6) / AWAITS);
  }
  return median(runs);
}

async function awaitTable(directory: string): Promise<string[]> {
  const rows = ["| The process holds | Time per `await` |", "| --- | --- |"];
  const row = async (what: string): Promise<void> => void rows.push(`| ${what} | ${(await awaitNanoseconds()).toFixed(0)} ns |`);
  await using store = await openStore({ directory });
  await row("nothing");
  // The loops never yield to the event loop, so the lease cannot be renewed.
  const lock = await store.lock("job", { ttlMs: 600_000 });
  await row("a lock, without using its `signal`");
  lock.signal.throwIfAborted();
  await row("a lock and its `signal`");
  setPauseChecks(false);
  await row("the same, after `setPauseChecks(false)`");
  setPauseChecks(true);
  return rows;
}

async function perSecond(callers: number, call: (caller: number) => Promise<unknown>): Promise<number> {
  const run = async (): Promise<number> => {
    const start = performance.now();
    let calls = 0;
    const loop = async (_: unknown, caller: number): Promise<void> => {
      for (; performance.now() - start < LOAD_MS; calls += 1) await call(caller);
    };
    await Promise.all(Array.from({ length: callers }, loop));
    return (calls * 1000) / (performance.now() - start);
  };
  // The first run warms up the compiler.
  await run();
  return run();
}

async function fill(store: Store, keys: number): Promise<void> {
  for (let first = 0; first < keys; first += 100)
    await Promise.all(Array.from({ length: Math.min(100, keys - first) }, (_, key) => store.put(`key/${first + key}`, VALUE)));
}

/** The time from kill -9 of the owner until a write of the other process has succeeded. */
async function takeoverMs(options: StoreOptions, keys: number): Promise<number> {
  const processes = new Processes();
  try {
    const owner = processes.start("owner", process.execPath, ["--input-type=module", "-e", OWNER, JSON.stringify(options)]);
    await owner.waitForLine((line) => line === "open", "that it is open");
    await using store = await openStore(options);
    await fill(store, keys);
    // Lets the successor finish loading its spare thread, as it would have in a long-running application.
    await setTimeout(SETTLE_MS);
    const start = performance.now();
    owner.kill("SIGKILL");
    await store.put("after", VALUE, { timeoutMs: 60_000 });
    return performance.now() - start;
  } finally {
    await processes.endAll();
  }
}

await runBench({
  name: "embedding",
  about: "The cost of pause checks, and the throughput and takeover time of a single-member store with shared and thread.",
  numbers: {
    keys: { meaning: "keys in the store at a takeover", standard: 1000, low: 0, high: 1_000_000 },
    kills: { meaning: "takeovers to measure", standard: 5, low: 1, high: 100 },
  },
  async measure({ keys, kills }, where) {
    const newDirectory = (): string => mkdtempSync(join(where.directory, "store-"));
    const awaits = await awaitTable(newDirectory());
    const rows = [
      `| Options | Gets/s, 1 caller | Puts/s, 1 caller | Puts/s, 64 callers | Takeover with ${count(keys)} keys: median, maximum |`,
      "| --- | --- | --- | --- | --- |",
    ];
    for (const [name, placement] of PLACEMENTS) {
      const store = await openStore({ ...placement, directory: newDirectory() });
      const put = (caller: number): Promise<number> => store.put(`key/${caller}`, VALUE);
      const rates = [await perSecond(1, () => store.get("key/0")), await perSecond(1, put), await perSecond(64, put)];
      await store.close();
      const times: number[] = [];
      while (placement.shared === true && times.length < kills)
        times.push(await takeoverMs({ ...placement, directory: newDirectory() }, keys));
      const takeover = times.length === 0 ? "" : `${count(median(times))} ms, ${count(Math.max(...times))} ms`;
      rows.push(`| ${name} | ${rates.map(count).join(" | ")} | ${takeover} |`);
    }
    return [...rows, "", ...awaits];
  },
});
