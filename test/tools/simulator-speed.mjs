// Measures the simulator's speed on one core: events per second of CPU time under heavy faults with all checks on, and the
// speedup over real time for a fault-free cluster of five. Run `node test/tools/simulator-speed.mjs` after `npm run build`.
import { drawPlan, registers } from "../../packages/raft/dist/sim/index.js";
import { FAIR_WEATHER } from "../../packages/raft/dist/sim/ports/virtual-network.js";
import { World } from "../../packages/raft/dist/sim/world.js";

Error.stackTraceLimit = 0;

/** @param {readonly import("../../packages/raft/dist/sim/index.js").Plan[]} plans */
function measure(plans) {
  const before = process.cpuUsage();
  let events = 0;
  let simulatedSeconds = 0;
  for (const plan of plans) {
    const report = new World({ plan, workload: registers }).run();
    events += report.events;
    simulatedSeconds += report.simulatedMicros / 1e6;
  }
  const used = process.cpuUsage(before);
  const seconds = (used.user + used.system) / 1e6;
  return { perSecond: Math.round(events / seconds), timesReal: Math.round(simulatedSeconds / seconds) };
}

const storms = Array.from({ length: 60 }, (_, seed) => drawPlan(seed + 1));
measure(storms.slice(0, 10));
const stormy = measure(storms);
console.log(`storms: ${stormy.perSecond} events a second of processor time, ${stormy.timesReal} × real time`);

const plan = drawPlan(1, { nodes: 5 });
const quiet = measure([
  {
    ...plan,
    options: { ...plan.options, electionTimeoutMs: 1000, heartbeatIntervalMs: 100 },
    weather: FAIR_WEATHER,
    drift: plan.drift.map(() => 0),
    clients: { ...plan.clients, count: 0 },
    stormMicros: 1800e6,
    stormEvents: Number.MAX_SAFE_INTEGER,
    incidents: [],
  },
]);
console.log(`a quiet cluster of five: ${quiet.perSecond} events a second of processor time, ${quiet.timesReal} × real time`);
