// A replica whose job bills each customer in a `once`, by appending a line to a file that all replicas share.
// Arguments: the URL of quorate's entry point, the file, and the settings as JSON.
import { once } from "node:events";
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

/**
 * @typedef {object} Settings
 * @property {import("quorate").StoreOptions} open
 * @property {number} customers
 * @property {boolean} stopsJobFirst Shuts down in the order of the NestJS example, instead of with `close` alone.
 */

const WORKERS = 8;

const [entry = "", file = "", json = ""] = process.argv.slice(2);
const parsed = /** @type {unknown} */ (JSON.parse(json));
const { open, customers, stopsJobFirst } = /** @type {Settings} */ (parsed);
const loaded = /** @type {unknown} */ (await import(entry));
const { openStore } = /** @type {typeof import("quorate")} */ (loaded);
const input = createInterface({ input: process.stdin });

/** @param {import("quorate").JobRun} run */
async function billAll({ signal }) {
  // The test says during which charge the shutdown begins, so that every restart meets a run, however busy the machine is.
  console.log("running");
  let chargesLeft = Number(await once(input, "line"));
  let next = 0;
  const worker = async () => {
    while (next < customers) {
      signal.throwIfAborted();
      const customer = next++;
      await store.once(`invoices/${customer}`, async () => {
        if (--chargesLeft === 0) process.kill(process.pid, "SIGTERM");
        await sleep(customer % 10);
        appendFileSync(file, `${customer}\n`);
        await sleep(customer % 7);
      });
    }
  };
  await Promise.all(Array.from({ length: WORKERS }, worker));
  console.log("finished");
}

const store = await openStore(open);
const job = await store.schedule("invoices", "0 3 1 1 *", billAll, { retries: 1, retryDelayMs: 10 });
input.on("line", (line) => void (line === "start" && store.runJob("invoices", { timeoutMs: 60_000 })));
console.log("ready");

await once(process, "SIGTERM");
if (stopsJobFirst) await job.stop();
await store.close();
process.exit(0);
