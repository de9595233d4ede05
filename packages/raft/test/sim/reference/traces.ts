/** Traces of simulated clusters, and their check by the reference model. */
import { drawPlan, type Incident, type Plan, registers, SeededRandom } from "../../../src/sim/index.js";
import { Reference, type TraceRecord } from "../../../src/sim/reference/index.js";
import { World } from "../../../src/sim/world.js";

export type Trace = readonly TraceRecord[];

const SECOND = 1_000_000;

/** A run with all kinds of faults and few requests, so that its trace is short. Members change only if there are `standby` nodes. */
export function stormyPlan(seed: number, standby = 0): Plan {
  return withFewRequests(drawPlan(seed, { stormMicros: 10 * SECOND, standby }));
}

/** Mutes the leader until it is replaced, so that its last entries are truncated. Drawn faults rarely do that. */
export function withMutedLeader(plan: Plan): Plan {
  const election = plan.options.electionTimeoutMs * 1000;
  const mute: Incident = { kind: "lateAnswers", at: 3 * election, node: 0, extra: 0, mutedAfter: 0, lasts: 3 * election };
  return { ...plan, incidents: [mute, ...plan.incidents] };
}

/** A run in which disks keep losing entries. The simulator's own plans need dozens of runs for one repair of each kind. */
export function damagingPlan(seed: number): Plan {
  const stormMicros = 20 * SECOND;
  const plan = drawPlan(seed, { nodes: 3, stormMicros, standby: 0 });
  const random = new SeededRandom(seed);
  const incidents: Incident[] = [];
  for (let at = 2 * SECOND; at < stormMicros; at += 2 * SECOND) {
    const down = random.between(1000, SECOND);
    if (random.chance(400)) incidents.push({ kind: "strand", at, node: 0, alone: 300_000, down, lasts: 2 * SECOND });
    else incidents.push({ kind: "damage", at, node: 0, how: "flip", where: "log", place: random.nextUint32(), down });
    if (random.chance(500)) incidents.push({ kind: "kill", at: at + down, node: random.between(1, 2), moment: "now", down });
  }
  return withFewRequests({ ...plan, incidents });
}

function withFewRequests(plan: Plan): Plan {
  return { ...plan, clients: { ...plan.clients, count: 3, pauseLow: 20_000, pauseHigh: 300_000 } };
}

/** The simulator's own reference model is off, so that the caller decides what to check. */
export function simulatedTrace(plan: Plan): Trace {
  const records: TraceRecord[] = [];
  new World({ plan, workload: registers, withReference: false, trace: (record) => records.push(record) }).run();
  return records;
}

export interface Verdict {
  /** Null: accepted to the end. */
  readonly refusal: string | null;
  /** Which record was refused. */
  readonly position: number;
}

export function check(trace: Trace): Verdict {
  const reference = new Reference();
  for (const [position, record] of trace.entries()) {
    const refusal = reference.accept(record);
    if (refusal !== null) return { refusal, position };
  }
  return { refusal: null, position: trace.length };
}

/** The records around a place, for error messages. */
export function around(trace: Trace, position: number): string {
  return trace
    .slice(Math.max(0, position - 20), position + 3)
    .map((record) => JSON.stringify(record))
    .join("\n");
}
