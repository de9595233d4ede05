/** Draws the faults of a run: which kinds, how often, and on which nodes. */
import type { Micros } from "../../core/types.js";
import type { SeededRandom } from "../ports/random.js";
import type { Incident, IncidentKind } from "./plan.js";

const SECOND = 1_000_000;

/** How often each kind is drawn, relative to the others that the run allows. */
const WEIGHTS: Readonly<Record<IncidentKind, number>> = {
  kill: 4,
  powerLoss: 6,
  blackout: 2,
  pause: 4,
  clockJump: 1,
  isolate: 4,
  partition: 4,
  bridge: 2,
  reset: 3,
  slowDisk: 2,
  fullDisk: 2,
  failSync: 1,
  failWrite: 1,
  badReads: 1,
  damage: 2,
  wipe: 1,
  transfer: 4,
  stepDown: 1,
  close: 2,
  refuse: 2,
  strand: 1,
  // Drawn separately in draw-plan.ts.
  members: 0,
  ambush: 0,
  interrupt: 0,
  lateAnswers: 0,
};

export const ALL_KINDS = Object.keys(WEIGHTS) as IncidentKind[];
export const KINDS = ALL_KINDS.filter((kind) => WEIGHTS[kind] > 0);

export interface StormLimits {
  readonly nodes: number;
  readonly stormMicros: Micros;
  readonly electionMicros: Micros;
  readonly kinds: readonly IncidentKind[];
}

export function drawIncidents(
  random: SeededRandom,
  { nodes, stormMicros, electionMicros, kinds: allowed }: StormLimits,
): readonly Incident[] {
  const chosen = allowed.filter(() => random.chance(600));
  // Nearly every run includes crashes, so that other faults are combined with recovery.
  if (!chosen.includes("powerLoss") && allowed.includes("powerLoss") && random.chance(950)) chosen.push("powerLoss");
  const kinds = chosen.length === 0 ? allowed.slice(0, 1) : chosen;
  // Only a minority may be lost permanently. A `strand` also damages a leader, which is then repaired; fault-injector.ts ensures
  // that only a minority is damaged at a time.
  const damageable = shuffled(random, nodes).slice(0, Math.floor((nodes - 1) / 2));
  const gap = random.pick([200_000, 400_000, 800_000, 1_600_000]) ?? SECOND;
  const incidents: Incident[] = [];
  // In most runs, the cluster bootstraps before the first fault.
  const peace = random.chance(700) ? Math.min(2 * SECOND, Math.floor(stormMicros / 4)) : 0;
  for (
    let at = peace + random.between(0, 2 * gap);
    at < stormMicros;
    at += random.between(Math.floor(gap / 4), Math.floor((gap * 7) / 4))
  ) {
    const kind =
      incidents.length === 0 && kinds.includes("powerLoss") && random.chance(700) ? "powerLoss" : weighted(random, kinds);
    const incident = drawIncident(random, kind, at, { nodes, electionMicros, damageable });
    if (incident !== null) incidents.push(incident);
    // This would rarely happen by chance: the target of a leadership transfer cannot reach the other nodes.
    if (incident?.kind === "transfer" && incident.to !== null && random.chance(300))
      incidents.push({
        at: at + random.between(0, 4000),
        kind: "isolate",
        node: incident.to,
        deaf: false,
        mute: true,
        lasts: random.between(electionMicros / 4, 3 * electionMicros),
      });
  }
  return incidents;
}

interface Surroundings {
  readonly nodes: number;
  readonly electionMicros: Micros;
  readonly damageable: readonly number[];
}

function drawIncident(
  random: SeededRandom,
  kind: IncidentKind,
  at: Micros,
  { nodes, electionMicros, damageable }: Surroundings,
): Incident | null {
  const node = random.below(nodes);
  const down = random.between(1, 2 * electionMicros);
  const lasts = random.between(electionMicros / 4, 5 * electionMicros);
  const moment = random.pick(["now", "writing", "writing", "electing", "snapshotting", "opening"] as const) ?? "now";
  switch (kind) {
    case "kill":
    case "powerLoss":
      return { at, kind, node, moment, down };
    case "blackout":
      return { at, kind, node, moment, down: Array.from({ length: nodes }, () => random.between(1, 2 * electionMicros)) };
    case "pause":
      return { at, kind, node, lasts: random.between(electionMicros / 4, 4 * electionMicros) };
    case "clockJump":
      return { at, kind, node, by: random.between(electionMicros / 4, 4 * electionMicros) };
    case "isolate": {
      const deaf = random.chance(700);
      return { at, kind, node, deaf, mute: !deaf || random.chance(600), lasts };
    }
    case "partition":
      return { at, kind, sides: Array.from({ length: nodes }, () => random.below(2)), oneWay: random.chance(300), lasts };
    case "bridge":
      return { at, kind, node, sides: Array.from({ length: nodes }, () => random.below(2)), lasts };
    case "reset":
      return { at, kind, node, other: random.below(nodes) };
    case "slowDisk":
      return { at, kind, node, extra: random.between(electionMicros / 8, 2 * electionMicros), lasts };
    case "fullDisk":
      return { at, kind, node, lasts };
    case "failSync":
    case "failWrite":
      return { at, kind, node, down };
    case "badReads":
      return { at, kind, node, failing: random.below(3), short: random.below(3), down };
    case "damage": {
      const victim = random.pick(damageable);
      if (victim === undefined) return null;
      const how =
        random.pick(["flip", "flip", "zeros", "misdirected", "lostWrite", "garbledLoss", "newestVote"] as const) ?? "flip";
      const where = random.pick(["log", "log", "log", "snapshot", "identity"] as const) ?? "log";
      return { at, kind, node: victim, how, where, place: random.nextUint32(), down };
    }
    case "strand":
      if (nodes < 3) return null;
      return { at, kind, node, alone: random.between(electionMicros / 8, 2 * electionMicros), down, lasts: 2 * lasts };
    case "wipe": {
      const victim = random.pick(damageable);
      return victim === undefined ? null : { at, kind, node: victim, down };
    }
    case "transfer":
      return {
        at,
        kind,
        node,
        to: random.chance(300) ? null : random.below(nodes),
        timeout: random.between(electionMicros, 6 * electionMicros),
      };
    case "stepDown":
      return { at, kind, node };
    case "close":
      return { at, kind, node, down };
    case "refuse":
      return { at, kind, node, sides: Array.from({ length: nodes }, () => random.below(2)), lasts };
    case "members":
    case "ambush":
    case "interrupt":
    case "lateAnswers":
      return null;
  }
}

function weighted(random: SeededRandom, kinds: readonly IncidentKind[]): IncidentKind {
  let left = random.below(kinds.reduce((sum, kind) => sum + WEIGHTS[kind], 0));
  for (const kind of kinds) {
    left -= WEIGHTS[kind];
    if (left < 0) return kind;
  }
  return kinds[0] ?? "kill";
}

function shuffled(random: SeededRandom, count: number): number[] {
  const all = Array.from({ length: count }, (_, index) => index);
  for (let index = count - 1; index > 0; index -= 1) {
    const other = random.below(index + 1);
    [all[index], all[other]] = [all[other] ?? 0, all[index] ?? 0];
  }
  return all;
}
