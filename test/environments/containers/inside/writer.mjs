// node writer.mjs store ENDPOINT | visits URL...
// Writes one value at a time, for at most an hour. GET :9000/ reports on the time since the previous report.
// GET /pause responds once no write is in flight, and GET /resume continues.
import { createServer, request } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";

const [mode, ...targets] = process.argv.slice(2);
/** @returns {{ acknowledged: number, failed: number, lost: number, longestGapMs: number, errors: Record<string, number>, unverified?: string }} */
const fresh = () => ({ acknowledged: 0, failed: 0, lost: 0, longestGapMs: 0, errors: {} });
let window = fresh();
let lastAck = performance.now();
const noteGap = () => (window.longestGapMs = Math.max(window.longestGapMs, Math.round(performance.now() - lastAck)));

/** Puts a new key each time, and looks for all acknowledged keys at each report. */
async function storeWorkload() {
  const { connect } = await import("quorate");
  const store = connect({ endpoints: targets, auth: { user: "root", password: process.env["ROOT_PASSWORD"] ?? "" } });
  const prefix = `writer/${Date.now()}/`;
  const keys = new Set();
  let next = 0;
  return {
    async write() {
      const key = `${prefix}${next++}`;
      await store.put(key, "x");
      keys.add(key);
    },
    async verify() {
      const missing = new Set(keys);
      for await (const { key } of store.scan(prefix)) missing.delete(key);
      for (const key of missing) keys.delete(key);
      window.lost += missing.size;
    },
  };
}

/** Increments the example's counter over a new connection each time. A result that does not rise reveals lost writes. */
function visitsWorkload() {
  let highest = 0;
  let turn = 0;
  /** @param {string} url */
  const post = (url) =>
    new Promise((resolve, reject) => {
      const sent = request(url, { method: "POST", agent: false, signal: AbortSignal.timeout(2000) }, (response) => {
        response.toArray().then((chunks) => (response.statusCode === 200 ? resolve : reject)(chunks.join("")), reject);
      });
      sent.on("error", reject).end();
    });
  return {
    async write() {
      const count = Number(await post(`${targets[turn++ % targets.length]}/visits`));
      if (count <= highest) window.lost += highest - count + 1;
      highest = count;
    },
    async verify() {},
  };
}

const workload = mode === "store" ? await storeWorkload() : visitsWorkload();
let isPaused = false;
let inFlight = Promise.resolve();

/** @param {string | undefined} path */
async function respond(path) {
  if (path !== "/") {
    isPaused = path === "/pause";
    await inFlight.catch(() => {});
    return "";
  }
  noteGap();
  const writing = performance.now() - lastAck < 1000;
  if (writing) await workload.verify().catch((error) => (window.unverified = String(error)));
  const report = `${JSON.stringify({ writing, ...window })}\n`;
  window = fresh();
  return report;
}

createServer(({ url }, response) => void respond(url).then((body) => response.end(body))).listen(9000);
process.on("SIGTERM", () => process.exit());

while (performance.now() < 3_600_000) {
  while (isPaused) await sleep(50);
  try {
    inFlight = workload.write();
    await inFlight;
    noteGap();
    lastAck = performance.now();
    window.acknowledged++;
  } catch (error) {
    const kind = String(error instanceof Error && "code" in error ? error.code : error)
      .trim()
      .slice(0, 100);
    window.failed++;
    window.errors[kind] = (window.errors[kind] ?? 0) + 1;
  }
  await sleep(50);
}
process.exit();
