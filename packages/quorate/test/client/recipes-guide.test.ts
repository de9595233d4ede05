/** Runs the code of the recipes through the failures that they exist for. docs.slow.test.ts type-checks it. */
import { AsyncLocalStorage } from "node:async_hooks";
import { type ChannelListener, subscribe, unsubscribe } from "node:diagnostics_channel";
import { SpanKind, type SpanOptions, type SpanStatus, SpanStatusCode } from "@opentelemetry/api";
import { present } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import type { Store, Transaction } from "../../src/index.js";
import { openMemoryStore } from "../../src/testing.js";
import { loadExample } from "./page-program.js";

const PAGE = "docs/guides/recipes.md";
const logger = { debug() {}, info() {}, warn() {}, error() {} };
const open = () => openMemoryStore({ now: "2030-01-01T00:00:01Z", logger, runWaitMs: 0 });
const messages = (...ids: readonly number[]) => ids.map((id) => `outbox/order-placed/${id}`);

/** Starts the mailer, places the orders, and returns the idempotency keys of this process's requests. */
async function startMailer(store: Store, orders: readonly string[], firstResponse: () => unknown = () => {}): Promise<string[]> {
  const sent: string[] = [];
  const sendMail = async (_: string, key: string): Promise<void> => {
    if (sent.push(key) === 1) await firstResponse();
  };
  type Outbox = { readonly placeOrder: (id: string) => Promise<void> };
  const { placeOrder } = await loadExample<Outbox>(PAGE, "outbox/", { store, sendMail }, ["placeOrder"]);
  for (const id of orders) await placeOrder(id);
  return sent;
}

test("the outbox retries a failed message after the others", async () => {
  await using store = await open();
  const sent = await startMailer(store, ["1", "2", "3"], () => Promise.reject(new Error("mailbox full")));
  await store.advance(30_000);
  expect(sent).toEqual(messages(1, 2, 3, 1));
  expect(await store.list("outbox/")).toEqual([]);
});

test.each([
  ["closed", messages(2, 3)],
  ["evicted", messages(2, 3)],
  ["killed", messages(1, 2, 3)],
])("a mailer that is %s stops sending, and its successor empties the outbox", async (how, rest) => {
  await using store = await open();
  const old = store.connect();
  let respond = (): void => {};
  const response = new Promise<void>((resolve) => {
    respond = resolve;
  });
  const sent = await startMailer(old, ["1", "2", "3"], () => response);
  await store.advance(10_000);
  if (how === "closed") void old.close();
  else if (how === "killed") old.kill();
  else await store.unlock("mailer", present((await store.locks("mailer"))[0]?.holders[0], "the run").token);
  await store.advance(1000);
  respond();
  await store.advance(1000);
  await old.close();
  const sentBySuccessor = await startMailer(store, []);
  await store.advance(30_000);
  expect([sent, sentBySuccessor]).toEqual([messages(1), rest]);
});

test("a fenced write fails if a newer holder reads after its token was checked", async () => {
  await using store = await open();
  type Fencing = {
    readonly fenced: (name: string, token: number, work: (transaction: Transaction<string>) => unknown) => Promise<unknown>;
  };
  const { fenced } = await loadExample<Fencing>(PAGE, "fences/", { store, console: { log() {} } }, ["fenced"]);
  const { name, token } = await store.lock("importer");
  await store.unlock(name, token);
  const successor = await store.connect().lock(name);
  const write = fenced(name, token, async (transaction) => {
    await fenced(name, successor.token, (other) => other.get("next-page"));
    transaction.put("next-page", "stale");
  });
  await expect(write).rejects.toThrow("newer holder");
  expect(await store.get("next-page")).toBe("2");
});

test("the OpenTelemetry recipe starts each span in its caller's context, and ends it with its status", async () => {
  await using store = await open();
  const context = new AsyncLocalStorage<string>();
  const ended: object[] = [];
  function startSpan(name: string, { attributes }: SpanOptions) {
    const span = { name, attributes, parent: context.getStore(), code: SpanStatusCode.UNSET };
    return { setStatus: (status: SpanStatus) => Object.assign(span, status), end: () => ended.push({ ...span }) };
  }
  await loadExample(PAGE, "@opentelemetry", {
    SpanKind,
    SpanStatusCode,
    trace: { getTracer: () => ({ startSpan }) },
    subscribe(name: string, listener: ChannelListener) {
      subscribe(name, listener);
      onTestFinished(() => void unsubscribe(name, listener));
    },
  });
  await context.run("first", () => store.get("key"));
  await expect(context.run("second", () => store.get("key", { signal: AbortSignal.abort() }))).rejects.toMatchObject({
    code: "aborted",
  });
  expect(ended).toMatchObject([
    { name: "etcdserverpb.KV/Range", parent: "first", code: SpanStatusCode.UNSET },
    { name: "etcdserverpb.KV/Range", parent: "second", code: SpanStatusCode.ERROR },
  ]);
  await store.lock("orders/42");
  expect(ended.at(-1)).toMatchObject({ attributes: { "quorate.lock": "orders/42" } });
});
