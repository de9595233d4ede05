// One worker of an application that shares a directory. It holds a lock of its own, competes for another, and watches a counter.
// It appends what happens to the journal that journal.ts checks. With WORKERS, it is first the primary of node:cluster.
import cluster from "node:cluster";
import { appendFileSync } from "node:fs";
import { setTimeout } from "node:timers/promises";
import { openStore } from "quorate";

const { DIRECTORY, JOURNAL, THREAD, WORKERS } = process.env;

/** @param {string} what @param {unknown} [value] */
function record(what, value) {
  appendFileSync(String(JOURNAL), `${JSON.stringify({ pid: process.pid, what, value })}\n`);
}

async function work() {
  process.on("uncaughtExceptionMonitor", (error) => record("crashed", error.stack));
  const ignore = () => undefined;
  /** @type {import("quorate").Logger} */
  const logger = {
    debug: ignore,
    info: (_, message) => message.startsWith("this process") && record("owns"),
    warn: ignore,
    error: (_, message) => record("crashed", message),
  };
  const store = await openStore({ directory: String(DIRECTORY), shared: true, thread: THREAD === "1", logger });
  let isStopping = false;
  process.on("SIGINT", () => {
    isStopping = true;
    void store.close().then(() => process.exit(0));
  });
  /** @param {import("quorate").StoreError} error */
  const unlessStopping = (error) => isStopping || record("crashed", error.stack);

  const own = await store.lock(`own-${process.pid}`);
  own.signal.addEventListener("abort", () => isStopping || record("lost"));

  const watch = async () => {
    for await (const change of store.watch({ prefix: "counter" })) if (change.type === "put") record("saw", change.version);
  };
  const compete = async () => {
    while (!isStopping) {
      await store.lock("turn", { ttlMs: 5000 }, async ({ token }) => {
        record("entered", token);
        await store.put("counter", "").catch(unlessStopping);
        await setTimeout(10);
        record("left", token);
      });
    }
  };
  watch().catch(unlessStopping);
  compete().catch(unlessStopping);
  record("ready");
  process.send?.("ready");
}

if (WORKERS !== undefined && cluster.isPrimary) {
  for (let count = 0; count < Number(WORKERS); count += 1) cluster.fork();
} else {
  // A worker of node:cluster exits by itself when its primary is killed.
  await work();
}
