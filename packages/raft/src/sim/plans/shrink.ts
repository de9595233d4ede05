/**
 * Shrinks a failing plan. It removes faults by halves and then one at a time (delta debugging, Zeller and Hildebrandt 2002). It
 * also removes network noise, clock drift, clients, and the time after the failure. Each smaller plan is kept if it still fails
 * in the same way. Every consumer has its own random stream, so a removal changes little else in the run.
 */

import { FAIR_WEATHER } from "../ports/virtual-network.js";
import type { Finding } from "../world.js";
import type { Plan } from "./plan.js";

/** The smallest plan that still fails in the same way. */
export interface Shrunk {
  readonly plan: Plan;
  readonly finding: Finding;
  /** How many runs it took. */
  readonly runs: number;
}

const DEFAULT_RUNS = 300;

/** `fails` runs a plan and returns what it found, or null. */
export function shrink(
  plan: Plan,
  finding: Finding,
  fails: (plan: Plan) => Finding | null,
  maxRuns: number = DEFAULT_RUNS,
): Shrunk {
  const kind = kindOf(finding.complaint);
  let best = plan;
  let found = finding;
  let runs = 0;
  const attempt = (candidate: Plan): boolean => {
    if (runs >= maxRuns) return false;
    runs += 1;
    const again = fails(candidate);
    if (again === null || kindOf(again.complaint) !== kind) return false;
    best = candidate;
    found = again;
    return true;
  };
  const cutTime = (): void => {
    const late = best.incidents.filter(({ at }) => at <= found.at);
    if (late.length < best.incidents.length) attempt({ ...best, incidents: late });
    if (found.at < best.stormMicros) attempt({ ...best, stormMicros: found.at + 1000 });
  };

  cutTime();
  for (const calmer of calmerWorlds(best)) attempt({ ...best, ...calmer });
  removeInHalves(
    () => best.incidents,
    (incidents) => attempt({ ...best, incidents }),
  );
  for (let count = 1; count < best.clients.count; count *= 2)
    if (attempt({ ...best, clients: { ...best.clients, count } })) break;
  for (const calmer of calmerWorlds(best)) attempt({ ...best, ...calmer });
  cutTime();
  removeInHalves(
    () => best.incidents,
    (incidents) => attempt({ ...best, incidents }),
  );
  return { plan: best, finding: found, runs };
}

/** Removes as many items as possible: halves first, then smaller chunks, then single ones. */
export function removeInHalves<Item>(current: () => readonly Item[], attempt: (rest: readonly Item[]) => boolean): void {
  for (let size = Math.ceil(current().length / 2); size >= 1; size = size === 1 ? 0 : Math.ceil(size / 2)) {
    for (let at = current().length - size; at > -size; at -= size) {
      const from = Math.max(0, at);
      const all = current();
      attempt([...all.slice(0, from), ...all.slice(from + size)]);
    }
  }
}

function calmerWorlds({ weather, drift, syncMicros, clients, skewMs }: Plan): readonly Partial<Plan>[] {
  const { lossPerMille, duplicatePerMille, reorderPerMille, maxQueueBytes } = FAIR_WEATHER;
  const worlds: Partial<Plan>[] = [
    { weather: FAIR_WEATHER, drift: drift.map(() => 0) },
    { weather: { ...weather, lossPerMille } },
    { weather: { ...weather, duplicatePerMille } },
    { weather: { ...weather, reorderPerMille } },
    { weather: { ...weather, maxQueueBytes } },
    { weather: { ...weather, delayHigh: Math.min(weather.delayHigh, FAIR_WEATHER.delayHigh) } },
    { drift: drift.map(() => 0) },
    { patience: [] },
    { syncMicros: Math.min(syncMicros, 4000) },
    { clients: { ...clients, pauseHigh: Math.max(clients.pauseHigh, 60_000) } },
    { clients: { ...clients, sessions: null } },
  ];
  return skewMs === undefined ? worlds : [...worlds, { skewMs: [] }];
}

/** Two failures are of the same kind if their messages differ only in node names and numbers. */
export function kindOf(complaint: string): string {
  const [first = ""] = complaint.split("\n");
  return first.replaceAll(/n?\d+(\.\d+)?/g, "#").slice(0, 80);
}
