import { once } from "node:events";
import Fastify from "fastify";

/** @param {import("quorate").Store} store */
export async function buildApp(store) {
  const app = Fastify();
  // Fastify calls this hook after the HTTP server has closed, so requests in flight can still use the store.
  app.addHook("onClose", () => store.close());
  // During an outage, a request may wait for the store until it closes, so the requests get only five seconds.
  const endRequests = () => void store.close().then(() => app.server.closeAllConnections());
  app.addHook("preClose", async () => void setTimeout(endRequests, 5000).unref());

  app.post("/visits", async () => ({ visits: await store.increment("visits") }));
  app.get("/status", async () => ({ report: await store.get("report"), handovers: await store.get("handovers") }));

  await store.schedule("report", "0 3 * * *", async (run) => {
    await store.put("report", `Report for ${run.tick.toISOString()}`);
    run.markFinished();
  });
  void store.lead("worker", async ({ signal }) => {
    if (!signal.aborted) await once(signal, "abort");
    // A closing store waits for its leaders, so this is the place to save progress.
    await store.increment("handovers");
  });
  return app;
}
