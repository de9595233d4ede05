// Runs an application beside each kind of member, and alone: `npm run suite -- guest [--sample]`. Every member belongs to a cluster of
// three, whose other members run in this process. Cases with the same load and heap limit run side by side. Running more at
// once would saturate two cores, and each process would then get the same CPU share regardless of its member's cost.
import { fork } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { Agent, get } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { parseArgs } from "node:util";
import { freePorts } from "@quorate/test-support";
import { chosen } from "../../tools/user-project.mjs";
import { KINDS } from "./members.mjs";
import { judge } from "./verdict.mjs";

/** @typedef {{ kind: string | null, place: import("./members.mjs").Place, isLoaded: boolean, seconds: number }} Job */

const REQUEST_INTERVAL_MS = 50;
/** V8 otherwise enlarges the young generation at unpredictable times, by up to 190 MiB, which would hide a leak or look like one. */
const FLAGS = ["--expose-gc", "--min-semi-space-size=16", "--max-semi-space-size=16"];
/** Only catches hangs. */
const PHASE_MS = 300_000;

const text = /** @type {const} */ ({ type: "string" });
const { values } = parseArgs({ options: { sample: { type: "boolean" }, kinds: text, loads: text, heaps: text, seconds: text } });
const kinds = chosen("--kinds", values.kinds, Object.keys(KINDS));
const loads = chosen("--loads", values.loads ?? (values.sample ? "light" : undefined), ["idle", "light"]);
const heaps = chosen("--heaps", values.heaps ?? (values.sample ? "512" : undefined), ["256", "512", "default"]);
const seconds = Number(values.seconds ?? (values.sample ? 50 : 600));
if (!(seconds >= 10)) {
  console.error(`--seconds is "${values.seconds}": it must be at least 10`);
  process.exit(2);
}
if (process.platform !== "linux") {
  console.log("skipped: this suite counts descriptors in /proc");
  process.exit(0);
}

const root = mkdtempSync(join(tmpdir(), "quorate-guest-"));
/** @type {Set<import("node:child_process").ChildProcess>} */
const children = new Set();
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(root, { recursive: true, force: true, maxRetries: 5 });
});
for (const name of ["SIGINT", "SIGTERM"]) process.on(name, () => process.exit(1));

/** Starts an application and its peers, and resolves once its log is full. @param {string | null} kind @param {string} load @param {string} heap */
async function start(kind, load, heap) {
  const name = `${kind ?? "alone"}, ${load}, heap ${heap}`;
  const folder = mkdtempSync(join(root, "case-"));
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const placeOf = (/** @type {number} */ place) => ({ addresses, place, directory: join(folder, String(place)) });
  const job = { kind, place: placeOf(0), isLoaded: load === "light", seconds };
  const execArgv = heap === "default" ? FLAGS : [...FLAGS, `--max-old-space-size=${heap}`];
  const child = fork(new URL("application.mjs", import.meta.url), [JSON.stringify(job)], { execArgv });
  children.add(child);
  // "exit" can be emitted before the last message has been read.
  const exited = once(child, "close").finally(() => children.delete(child));
  /** @template Result @param {Promise<Result>} phase @param {string} what */
  const within = (phase, what, ms = PHASE_MS) =>
    Promise.race([
      phase,
      sleep(ms, null, { ref: false }).then(() => Promise.reject(new Error(`${name}: no ${what} in ${ms} ms`))),
    ]);
  /** @param {number} [ms] @returns {Promise<unknown>} */
  const nextReport = async (ms) => {
    const crashed = exited.then((status) =>
      Promise.reject(new Error(`${name}: the application exited with ${status.join(" ")}`)),
    );
    return await within(Promise.race([new Promise((resolve) => child.once("message", resolve)), crashed]), "report", ms);
  };
  const chosenKind = KINDS[kind ?? ""];
  const opening = chosenKind === undefined ? [] : [1, 2].map((place) => chosenKind.open(placeOf(place)));
  const [ready, peers] = await Promise.all([nextReport(), Promise.all(opening)]);
  const { port } = /** @type {{ port: number }} */ (ready);

  const agent = new Agent({ keepAlive: true, maxSockets: 1 });

  async function sendRequests() {
    const ended = nextReport(seconds * 1000 + PHASE_MS);
    child.send("run");
    let isOver = false;
    const end = () => {
      isOver = true;
    };
    ended.then(end, end);
    // The next request waits for the response, so a pause of the machine does not look like a burst of work.
    for (let at = performance.now(); !isOver; at = Math.max(at + REQUEST_INTERVAL_MS, performance.now())) {
      await sleep(Math.max(0, at - performance.now()));
      await new Promise((resolve, reject) => {
        get({ host: "127.0.0.1", port, agent }, (response) => response.resume().once("end", resolve)).once("error", reject);
      });
    }
    await ended;
  }

  async function close() {
    child.send("close");
    const measurements = /** @type {import("./application.mjs").Measurements} */ (await nextReport());
    await within(exited, "exit after close", 30_000);
    agent.destroy();
    await Promise.all(peers.map((peer) => peer.close()));
    rmSync(folder, { recursive: true });
    return measurements;
  }
  return { name, kind, sendRequests, close };
}

const counts = { passed: 0, failed: 0 };

/** @param {string} load @param {string} heap */
async function compare(load, heap) {
  const cases = [];
  for (const kind of [null, ...kinds]) cases.push(await start(kind, load, heap));
  // Closing a case stalls the peers of all others, which share this thread and the disk, so their requests must end first.
  await Promise.all(cases.map((each) => each.sendRequests()));
  const results = await Promise.all(cases.map(async (each) => ({ ...each, run: await each.close() })));
  const alone = results.find(({ kind }) => kind === null)?.run;
  for (const { name, kind, run } of results) {
    if (kind === null || alone === undefined) continue;
    const { figures, failures } = judge(run, alone, kind === "host" && load === "light");
    counts[failures.length === 0 ? "passed" : "failed"] += 1;
    console.log([`${failures.length === 0 ? "ok    " : "FAILED"}  ${name}: ${figures}`, ...failures].join("\n        "));
  }
}

for (const load of loads) for (const heap of heaps) await compare(load, heap);
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.exitCode = counts.failed === 0 ? 0 : 1;
