/** Runs the first example of the jobs guide against a ledger. Only its store, customers and payment provider are replaced. */
import { present, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import type { Store } from "../../src/index.js";
import { openMemoryStore } from "../../src/testing.js";
import { loadExample } from "./page-program.js";

const MINUTE = 60_000;
const customers = ["ann", "bob", "cem"];
const [ANN, BOB, CEM] = customers.map((customer) => `invoices/2030-02/${customer}`);
const logger = { debug() {}, info() {}, warn() {}, error() {} };

interface Page {
  readonly bill: (customer: string, tick: Date) => Promise<void>;
}

async function openShop() {
  const store = await openMemoryStore({ now: "2030-02-01T02:59:59Z", logger, runWaitMs: 0 });
  /** The idempotency key of every request. Nothing is deduplicated, so a key cannot hide a repeated charge. */
  const ledger: string[] = [];
  let respond = (): void => {};
  const response = new Promise<void>((resolve) => {
    respond = resolve;
  });
  onTestFinished(() => {
    respond();
    return store.close();
  });
  return {
    store,
    ledger,
    respond,
    response,
    slowFor: (slow: string) => (customer: string) => (customer === slow ? response : undefined),
    states: async () => (await store.jobRuns("invoices")).map(({ state }) => state).reverse(),
    /** Starts a process that runs the page's code. */
    async start(provider: (customer: string, client: Store) => unknown = () => {}) {
      const client = store.connect();
      const charge = async (customer: string, key: string): Promise<void> => {
        ledger.push(key);
        await provider(customer, client);
      };
      const scope = { store: client, customers, charge };
      return { client, ...(await loadExample<Page>("docs/guides/jobs.md", "function sendInvoices", scope, ["bill"])) };
    },
  };
}

test("manual runs and backfills bill nobody again, and the next month bills everyone", async () => {
  const { store, ledger, start } = await openShop();
  await start();
  for (const time of ["2030-02-01T09:00Z", "2030-02-28T23:59Z"]) {
    await store.advance(new Date(time));
    expect(ledger).toEqual([ANN, BOB, CEM]);
    expect((await store.runJob("invoices", { wait: true })).state).toBe("succeeded");
  }
  await store.advance(new Date("2030-03-02"));
  expect(await store.backfillJob("invoices", { from: new Date("2030-02-01"), to: store.now() })).toHaveLength(2);
  expect(ledger).toEqual([ANN, BOB, CEM, ...customers.map((customer) => `invoices/2030-03/${customer}`)]);
});

test.each([
  ["bob", 1000, ["interrupted", "succeeded"]],
  ["bob", 9000, ["interrupted", "succeeded"]],
  ["cem", 9000, ["succeeded"]],
])("a deploy keeps the charge of %s, which takes another %i ms", async (customer, ms, expected) => {
  const { store, ledger, start, slowFor, respond, states } = await openShop();
  const { client } = await start(slowFor(customer));
  await store.advance(2000);
  await start();
  const closed = client.close();
  await store.advance(ms);
  respond();
  await closed;
  await store.advance(MINUTE);
  expect(ledger).toEqual([ANN, BOB, CEM]);
  expect(await states()).toEqual(expected);
});

test.each([
  ["bob", ["timedOut", "succeeded"]],
  ["cem", ["succeeded"]],
])("a timeout keeps the charge of %s", async (customer, expected) => {
  const { store, ledger, start, slowFor, respond, states } = await openShop();
  await start(slowFor(customer));
  await store.advance(11 * MINUTE);
  respond();
  await store.advance(MINUTE);
  expect(ledger).toEqual([ANN, BOB, CEM]);
  expect(await states()).toEqual(expected);
});

test.each([
  ["one at a time", "invoices", 1],
  ["concurrently", "concurrent", 3],
])("evicting an account's lock repeats no other charge, if customers are billed %s", async (_, job, inFlight) => {
  const { store, ledger, start, response, respond } = await openShop();
  const locks: { readonly token: number; readonly signal: AbortSignal; readonly name: string }[] = [];
  const { client, bill } = await start((customer, own) =>
    own.lock(`accounts/${customer}`, async ({ name, token, signal, markFinished }) => {
      locks.push({ name, token, signal });
      await Promise.race([response, new Promise((resolve) => signal.addEventListener("abort", resolve))]);
      signal.throwIfAborted();
      markFinished();
    }),
  );
  await client.schedule("concurrent", "0 0 1 1 *", ({ tick }) => Promise.allSettled(customers.map((each) => bill(each, tick))));
  await store.runJob(job);
  await until(
    () => locks.length === inFlight,
    () => "the charges to start",
  );
  const { name, token, signal } = present(
    locks.find((lock) => lock.name === "accounts/ann"),
    "Ann's lock",
  );
  await store.unlock(name, token);
  await store.advance(100);
  expect(signal.aborted).toBe(true);
  respond();
  await store.advance(MINUTE);
  expect(ledger.sort()).toEqual([ANN, ANN, BOB, CEM]);
});

test("a declined card blocks nobody, fails the run, and is the only charge that is retried", async () => {
  const { store, ledger, start, states } = await openShop();
  await start(() => {
    if (ledger.length === 1) throw new Error("card declined");
  });
  await store.advance(2000);
  expect(ledger).toEqual([ANN, BOB, CEM]);
  expect((await store.jobRuns("invoices"))[0]?.error).toContain("card declined");
  await store.advance(MINUTE);
  expect(ledger).toEqual([ANN, BOB, CEM, ANN]);
  expect(await states()).toEqual(["failed", "succeeded"]);
});

test("a crash repeats only the charge in progress, with the same idempotency key", async () => {
  const { store, ledger, start, slowFor } = await openShop();
  const { client } = await start(slowFor("bob"));
  await store.advance(2000);
  client.kill();
  await start();
  await store.advance(MINUTE);
  expect(ledger).toEqual([ANN, BOB, BOB, CEM]);
});
