import { once } from "node:events";
import { getStore } from "./store";

export async function start() {
  const store = await getStore();
  await store.schedule("report", "0 3 * * *", async (run) => {
    await store.put("report", `Report for ${run.tick.toISOString()}`);
    run.markFinished();
  });
  void store.lead("worker", async ({ signal }) => {
    if (!signal.aborted) await once(signal, "abort");
    // A closing store waits for its leaders, so this is the place to save progress.
    await store.increment("handovers");
  });

  // Next.js's own handlers exit without waiting for the store. NEXT_MANUAL_SIG_HANDLE=true turns them off.
  for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => void store.close().then(() => process.exit(0)));
}
