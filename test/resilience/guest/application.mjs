// An ordinary web application, alone or with a member. It follows the runner's messages, and reports what it has measured.
import { once } from "node:events";
import { createServer } from "node:http";
import { setTimeout as sleep } from "node:timers/promises";
import { retained, sample, signal } from "./probes.mjs";

/** @type {import("./run.mjs").Job} */
const { kind, place, isLoaded, seconds } = JSON.parse(process.argv[2] ?? "");
/** The first fifth of the run warms up the compiler and the allocator, and is not judged. */
const WARM_UP = 0.2;
/** @type {string[]} */
const problems = [];
process.on("warning", ({ name, message }) => name === "MaxListenersExceededWarning" && problems.push(message));

/** @type {import("./members.mjs").Member | null} */
let member = null;
let requests = 0;
const health = { passed: 0, failed: 0 };
const rows = Array.from({ length: 20_000 }, (_, id) => ({ id, name: `customer ${id}`, total: id * 1.5 }));

/**
 * Not an object literal: if a collection happens to find most objects of a literal alive, V8 allocates all later ones in the old
 * generation (pretenuring). The garbage would then cost far more memory and CPU time in that one case, with or without a member.
 */
class Line {
  /** @param {number} id @param {unknown[]} cells */
  constructor(id, ...cells) {
    this.id = id;
    this.cells = cells;
  }
}

/** Makes about 10 MB of short-lived garbage. */
function render() {
  let count = 0;
  for (let from = 0; from < 4 * rows.length; from += 200) {
    const page = rows.slice(from % rows.length, (from % rows.length) + 200);
    count += page.map(({ id, name, total }) => new Line(id, name, total * 1.2)).filter(({ id }) => id % 2 === 1).length;
  }
  return count;
}

async function serve() {
  requests += 1;
  if (requests % 10 === 0) health[member?.isHealthy() === false ? "failed" : "passed"] += 1;
  if (requests % 100 === 0) await member?.metrics();
  if (isLoaded) await Promise.all([member?.write(requests, signal), member?.read(signal)]);
  return String(render());
}

const server = createServer((_request, response) => {
  serve().then(
    (text) => response.end(text),
    (error) => response.end(String(problems.push(String(error)))),
  );
});
// On a busy machine, closing an idle connection would race with the runner's next request.
server.keepAliveTimeout = 0;
await once(server.listen(0, "127.0.0.1"), "listening");

/** Tells the runner that a phase has ended, and waits until it starts the next. @param {object} message */
async function report(message) {
  process.send?.(message);
  await once(process, "message");
}

const chosen = kind === null ? undefined : (await import("./members.mjs")).KINDS[kind];
const before = { ...(await retained()), ...sample() };
member = (await chosen?.open(place)) ?? null;
await member?.read(signal);
let written = 0;
const fill = async () => {
  while (written < (chosen?.fill ?? 0)) await member?.write(written++, new AbortController().signal);
};
if (isLoaded) await Promise.all(Array.from({ length: 50 }, fill));
await report({ port: /** @type {import("node:net").AddressInfo} */ (server.address()).port });

await sleep(WARM_UP * seconds * 1000);
const early = await retained();
const samples = [{ ...sample(), requests }];
for (const end = performance.now() + (1 - WARM_UP) * seconds * 1000; performance.now() < end;) {
  await sleep(500);
  samples.push({ ...sample(), requests });
}
const late = await retained();
await report({});

server.closeIdleConnections();
await member?.close();
member = null;
// The process-wide watch of the thread pool ends at its next tick, within 50 ms. Timers fire in order, however late they are.
await sleep(60);
const closed = { ...(await retained()), ...sample() };
server.close();
const measurements = { before, early, samples, late, closed, health, problems };
/** @typedef {typeof measurements} Measurements */
// The process must now exit by itself.
process.send?.(measurements, () => process.disconnect?.());
