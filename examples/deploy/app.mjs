// A web application with an embedded store. Every replica runs this file with the same environment, whose QUORATE_* variables
// have the same names as those of `quorate serve`. See docs/guides/deployment.md.
import { once } from "node:events";
import { createServer } from "node:http";
import { hostname } from "node:os";
import { openStore } from "quorate";

const { HOST, PORT = "8080", SINGLE_MACHINE, QUORATE_DATA = "data", QUORATE_ZONE } = process.env;
const { QUORATE_DISCOVER, QUORATE_SECRET, QUORATE_PEER_ADDRESS, QUORATE_MIN_VOTERS = "1", QUORATE_NO_BOOTSTRAP } = process.env;
const DRAIN_MS = 5000;

// Kubernetes, Docker and systemd send SIGTERM, and PM2 sends SIGINT. The listeners stay, so a second signal does not cut the
// shutdown short.
const stopRequested = new Promise((resolve) => process.on("SIGTERM", resolve).on("SIGINT", resolve));

function clusterOptions() {
  if (SINGLE_MACHINE === "true" && !QUORATE_DISCOVER) return { singleNode: true };
  // A missing variable must not turn each replica into a cluster of its own.
  if (!QUORATE_DISCOVER) throw new Error("set QUORATE_DISCOVER, or SINGLE_MACHINE=true for one machine");
  return {
    discover: QUORATE_DISCOVER,
    secret: QUORATE_SECRET,
    minVoters: Number(QUORATE_MIN_VOTERS),
    bootstrap: QUORATE_NO_BOOTSTRAP !== "true",
    ...(QUORATE_PEER_ADDRESS && { peerAddress: QUORATE_PEER_ADDRESS }),
    ...(QUORATE_ZONE && { zone: QUORATE_ZONE }),
  };
}

/** @param {string} level @returns {(fields: object, message: string) => void} */
const log = (level) => (_fields, message) => console.log(`${level}: ${message}`);

const store = await openStore({
  directory: QUORATE_DATA,
  ...clusterOptions(),
  shared: true, // the workers of one machine are one member
  thread: true, // a busy event loop does not stall the cluster
  waitUntilReady: false, // the probes respond while the cluster forms
  autoCompaction: { mode: "periodic", periodMs: 300_000 }, // coordination needs little history, which is held in memory
  logger: { debug() {}, info: log("info"), warn: log("warn"), error: log("error") },
});

/** @param {string} route @returns {Promise<[status: number, body: string]>} */
async function respond(route) {
  switch (route) {
    case "GET /livez":
      return [200, "ok"];
    case "GET /readyz": {
      const { ready, reason } = store.readiness();
      return [ready ? 200 : 503, reason ?? "ok"];
    }
    case "GET /leader":
      return [200, (await store.leader("worker"))?.value ?? "none"];
    case "POST /visits":
      return [200, String(await store.increment("visits"))];
    default:
      return [404, "not found"];
  }
}

const server = createServer((request, response) => {
  /** @param {[status: number, body: string]} result */
  const send = ([status, body]) => response.writeHead(status, { "content-type": "text/plain" }).end(`${body}\n`);
  respond(`${request.method} ${request.url}`).then(send, (error) => send([503, String(error)]));
});
await once(server.listen(Number(PORT), HOST), "listening");

/** Runs background work in one process of the whole deployment. It ends when the store is closed. */
async function work() {
  await store.ready;
  process.send?.("ready"); // PM2 waits for this message before it stops the old worker
  await store.lead("worker", { value: `${hostname()}/${process.pid}` }, async ({ signal, token }) => {
    console.log(`leading with fencing token ${token}`);
    if (!signal.aborted) await once(signal, "abort");
  });
}

const failure = await Promise.race([stopRequested.then(() => null), store.failed, work().catch(String)]);
if (failure !== null) console.error("the store failed:", failure);

// Requests in flight still need the store. Closing it then stops the worker, releases its locks and hands over its vote.
setTimeout(() => server.closeAllConnections(), DRAIN_MS);
await new Promise((resolve) => server.close(resolve));
await store.close();
process.exit(failure === null ? 0 : 1);
