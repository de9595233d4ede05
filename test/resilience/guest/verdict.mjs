// Judges a run by comparing it with its own past, and with the same application alone.
/** @typedef {import("./application.mjs").Measurements} Measurements */
/** @typedef {Measurements["samples"]} Samples */

/** Bounds on what a member adds. docs/guides/memory.md sizes a container from the resident memory. */
const MAX_ADDED = { residentMib: 100, descriptors: 40, cpuPercent: 20, blockMs: 150 };
/** A host's log budget, and as much again for the buffers that wait for a major collection. */
const FULL_LOG_MIB = 256;
/** The growth that is noise: a segment or a snapshot in progress, calls in flight, compiled code and the allocator. */
const MAX_GROWTH = { residentMib: 25, heapMib: 5, buffersMib: 10, descriptors: 2, timers: 4, listeners: 2 };
const MAX_CPU_GROWTH = { cpuPercent: 3 };
/** Requests wait for their commits, so a busy disk lowers the rate for a while. The whole run must keep this share of it. */
const MIN_RATE_SHARE = 0.5;
/** Modules that were loaded on demand stay after `close`. So does compiled code, whose size depends on the optimizer. */
const MAX_LEFT = { heapDataMib: 6, buffersMib: 4, descriptors: 0, timers: 0, listeners: 0 };

/** @param {Samples} samples */
function summarize(samples) {
  /** @param {keyof Samples[number]} name @param {number} share */
  const quantile = (name, share) =>
    samples.map((each) => each[name]).sort((a, b) => a - b)[Math.floor(share * (samples.length - 1))] ?? 0;
  const span = (/** @type {"at" | "cpuMs" | "requests"} */ name) => quantile(name, 1) - quantile(name, 0);
  return {
    residentMib: quantile("residentMib", 1),
    descriptors: quantile("descriptors", 0.5),
    // A host's groups share a timer while their deadlines are close, so the median varies with the load. A leak raises all quantiles.
    timers: quantile("timers", 0.9),
    listeners: quantile("listeners", 0.5),
    cpuPercent: (100 * span("cpuMs")) / span("at"),
    cpuMsPerRequest: span("cpuMs") / span("requests"),
    requestsPerSecond: (1000 * span("requests")) / span("at"),
    blockMs: quantile("blockMs", 1),
  };
}

/** @param {Samples} samples */
function halvesOf(samples) {
  const half = Math.floor(samples.length / 2);
  return { first: summarize(samples.slice(0, half)), second: summarize(samples.slice(half)) };
}

/**
 * Returns the CPU use that the first half predicts for the second. It corrects for a machine that slows down, measured by the run
 * without a member, and for requests that a busy disk has delayed. Neither lowers the prediction: the run without a member may speed up
 * by itself, and heartbeats cost the same at any rate. So the check is less sensitive when the request rates of the halves differ.
 * @param {ReturnType<typeof halvesOf>} run @param {ReturnType<typeof halvesOf>} alone
 */
function expectedCpuPercent({ first, second }, alone) {
  const slowdown = alone.second.cpuMsPerRequest / alone.first.cpuMsPerRequest;
  return first.cpuPercent * Math.max(1, slowdown) * Math.max(1, second.requestsPerSecond / first.requestsPerSecond);
}

/**
 * @template {string} Name
 * @param {string} what @param {Record<Name, number>} limits @param {Record<NoInfer<Name>, number>} from @param {Record<NoInfer<Name>, number>} to
 */
function exceeded(what, limits, from, to) {
  return /** @type {Name[]} */ (Object.keys(limits))
    .filter((name) => !(to[name] - from[name] <= limits[name]))
    .map(
      (name) => `${name} ${what}: from ${from[name].toFixed(1)} to ${to[name].toFixed(1)}, and ${limits[name]} more are allowed`,
    );
}

/** Returns the figures for the table, and the failed checks. @param {Measurements} run @param {Measurements} alone @param {boolean} hasFullLog */
export function judge({ before, early, samples, late, closed, health, problems }, alone, hasFullLog) {
  const [whole, base] = [summarize(samples), summarize(alone.samples)];
  const [halves, baseHalves] = [halvesOf(samples), halvesOf(alone.samples)];
  const first = { ...halves.first, ...early };
  const second = { ...halves.second, ...late };
  const hasStalled = [first, second, baseHalves.first, baseHalves.second].some((half) => half.requestsPerSecond === 0);
  const isSlowed = whole.requestsPerSecond < MIN_RATE_SHARE * base.requestsPerSecond;
  const rates = `${whole.requestsPerSecond.toFixed(1)} per second, compared with ${base.requestsPerSecond.toFixed(1)} alone`;
  const maxAdded = { ...MAX_ADDED, residentMib: MAX_ADDED.residentMib + (hasFullLog ? FULL_LOG_MIB : 0) };
  const failures = [
    ...new Set(problems),
    ...(hasStalled ? ["no request was served for half of the run"] : []),
    ...(isSlowed ? [`the application serves too few requests: ${rates}`] : []),
    // A busy machine may cause an election.
    ...(health.passed > 10 * health.failed ? [] : [`${health.failed} health checks failed, and ${health.passed} passed`]),
    ...exceeded("exceeds the application alone", maxAdded, base, whole),
    ...exceeded("keeps growing", MAX_GROWTH, first, second),
    ...exceeded("grows beyond its prediction", MAX_CPU_GROWTH, { cpuPercent: expectedCpuPercent(halves, baseHalves) }, second),
    ...exceeded("is not given back", MAX_LEFT, before, closed),
  ];
  /** @param {keyof typeof whole} name @param {string} unit */
  const added = (name, unit, digits = 0) => `+${(whole[name] - base[name]).toFixed(digits)} ${unit}`.replace("+-", "-");
  const figures = [
    `${first.requestsPerSecond.toFixed(0)} then ${second.requestsPerSecond.toFixed(0)} requests/s`,
    added("residentMib", "MiB"),
    added("descriptors", "descriptors"),
    added("timers", "timers"),
    added("cpuPercent", "% CPU", 1),
    `longest block ${whole.blockMs.toFixed(0)} ms (alone ${base.blockMs.toFixed(0)})`,
    `${(closed.heapDataMib - before.heapDataMib).toFixed(1)} MiB of heap left after close`,
  ];
  return { figures: figures.join(", "), failures };
}
