// One worker of an application that shares a directory. It holds a lock of its own, competes for another, and watches a counter.
// It appends what happens to the journal that journal.ts checks. With WORKERS, it is first the primary of node:cluster.
import cluster from "node:cluster";
import { once } from "node:events";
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

  const own = await store.lock(`own-${process.pid}`, { ttlMs: 30_000 });
  own.signal.addEventListener("abort", () => isStopping || record("lost"));

  const watch = async () => {
    for await (const change of store.watch({ prefix: "counter" })) if (change.type === "put") record("saw", change.version);
  };
  /** @param {import("quorate").Lock} lock */
  const takeTurn = async ({ token, signal }) => {
    signal.throwIfAborted();
    record("entered", token);
    const work = store.put("counter", "", { timeoutMs: 60_000 }).then(() => setTimeout(10), unlessStopping);
    await Promise.race([work, once(signal, "abort")]);
    record("left", token);
  };
  const compete = async () => {
    // The TTL is short, because a killed holder blocks the others that long. On an overloaded machine, a takeover can outlast it.
    while (!isStopping) {
      await store.lock("turn", { ttlMs: 4000 }, takeTurn).catch((/** @type {import("quorate").StoreError} */ error) => {
        if (error.code !== "lost") throw error;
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
