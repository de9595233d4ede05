/** Generates the plan of a run from its seed. */
import type { Micros } from "../../core/types.js";
import { SeededRandom } from "../ports/random.js";
import { FAIR_WEATHER, type NetworkWeather } from "../ports/virtual-network.js";
import { drawIncidents, KINDS } from "./draw-incidents.js";
import type { Incident, IncidentKind, Plan, PlannedClients, PlannedOptions, PlannedSessions } from "./plan.js";

const SECOND = 1_000_000;

/** In percent of the planned election timeout. */
const MAX_TIMEOUT_PERCENT = 300;

/** Constraints on the plans that a simulation generates. */
export interface PlanLimits {
  /** The number of nodes. Default: random, from 1 to 7. */
  readonly nodes?: number;
  /** How long faults are injected. Default: random, from 10 to 60 s. Most runs stop earlier, after a number of events. */
  readonly stormMicros?: Micros;
  /** Only these kinds of incidents. Default: all. */
  readonly kinds?: readonly IncidentKind[];
  /** Whether the cluster uses leases. Default: random. */
  readonly leases?: boolean;
  /** With `outside`, clocks drift by more than the configured bound, which makes leases unsafe. Default: within the bound. */
  readonly clocks?: "within" | "outside";
  /** How many nodes wait to become members. Default: random, and none in half of the runs. */
  readonly standby?: number;
  /** Whether a quarter of the runs also have low bandwidth, long round trips and slow disks. Default false. */
  readonly slowNetworks?: boolean;
}

/** @internal Generates the plan of a run from its seed. */
export function drawPlan(seed: number, limits: PlanLimits = {}): Plan {
  const random = new SeededRandom(seed, 1);
  const nodes = limits.nodes ?? random.pick([1, 2, 3, 3, 3, 3, 3, 3, 4, 5, 5, 5, 5, 6, 7]) ?? 3;
  // Use a separate random stream, so that existing seeds keep their plans.
  const forSessions = new SeededRandom(seed, 40);
  const leadership = new SeededRandom(seed, 9);
  const leases = limits.leases ?? leadership.chance(450);
  const options = {
    ...drawOptions(random),
    ...drawLimits(forSessions),
    ...drawTransfers(new SeededRandom(seed, 53)),
    ...drawPurges(new SeededRandom(seed, 83)),
    leases,
    clockDriftPerMille: limits.clocks === "outside" ? 10 : 100,
  };
  const electionMicros = options.electionTimeoutMs * 1000;
  const stormMicros = limits.stormMicros ?? random.between(10 * SECOND, 60 * SECOND);
  const plan: Plan = {
    seed,
    nodes,
    standby: 0,
    options,
    weather: drawWeather(random, electionMicros),
    syncMicros: random.pick([500, 2000, 4000, 4000, 20_000]) ?? 4000,
    drift: limits.clocks === "outside" ? farApart(nodes) : drawDrift(random, nodes),
    patience: drawTimeoutPercentages(new SeededRandom(seed, 55), nodes, leases),
    priorities: Array.from({ length: nodes }, () => leadership.pick([1, 1, 1, 1, 0, 3]) ?? 1),
    clients: {
      ...drawClients(random, forSessions, options.maxSessions),
      leasePerMille: leases ? (leadership.pick([300, 700, 1000]) ?? 700) : 50,
    },
    onDisk: new SeededRandom(seed, 41).chance(250),
    ...(new SeededRandom(seed, 71).chance(250) && { fullHeapPerMille: 500 }),
    stormMicros,
    stormEvents: random.between(15_000, 28_000),
    incidents: drawIncidents(random, { nodes, stormMicros, electionMicros, kinds: kindsFor(limits, leases) }),
    coreExtra: random.below(1 + nodes),
    outsiders: random.pick(["down", "cut", "paused"] as const) ?? "down",
  };
  const has = (kind: IncidentKind): boolean => limits.kinds?.includes(kind) ?? true;
  const changing = has("members") ? withMembership(plan, limits) : plan;
  const interrupted = has("interrupt") ? withInterruptions(changing) : changing;
  const complete = withLongCommands(has("lateAnswers") && leases ? withLateResponses(interrupted) : interrupted);
  return limits.slowNetworks === true ? withSlowness(complete) : complete;
}

/** Simulated commands are small, so the links are scaled down until a batch of them can take longer than an election timeout. */
function withSlowness(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed, 61);
  if (random.chance(750)) return plan;
  const electionMicros = plan.options.electionTimeoutMs * 1000;
  const slowest = random.pick([2000, 5000, 20_000]) ?? 5000;
  const links = {
    bytesPerSecond: Array.from({ length: random.between(1, 5) }, () => random.between(slowest, 4 * slowest)),
    ...(random.chance(500) && { uplinkBytesPerSecond: plan.nodes * slowest }),
    latency: random.below(Math.floor(electionMicros / 6)),
    receiptMicros: Math.floor(0.4 * electionMicros),
  };
  const syncMicros = random.chance(500) ? Math.floor(electionMicros / 20) : plan.syncMicros;
  return { ...plan, syncMicros, weather: { ...plan.weather, links } };
}

/** In some runs, commands are slow and nodes fail between two slices of a command. */
function withLongCommands(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed, 60);
  if (random.chance(700)) return plan;
  const longCommands = {
    oneIn: random.pick([5, 20, 50]) ?? 20,
    mostSlices: random.pick([3, 10, 40]) ?? 10,
    sliceMicros: random.pick([500, 2000, 5000]) ?? 2000,
  };
  const incidents = plan.incidents.map(
    (incident): Incident => ("moment" in incident && random.chance(500) ? { ...incident, moment: "applying" } : incident),
  );
  return { ...plan, longCommands, incidents };
}

/**
 * In half of the runs with leases, responses reach the leader so late that a lease measured from their arrival would be too long.
 */
function withLateResponses(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed, 56);
  if (plan.nodes < 3 || random.chance(500)) return plan;
  const electionMicros = plan.options.electionTimeoutMs * 1000;
  const more: Incident[] = [];
  for (let at = random.between(SECOND, 4 * SECOND); at < plan.stormMicros; at += random.between(2 * SECOND, 8 * SECOND))
    more.push({
      at,
      kind: "lateAnswers",
      node: random.below(plan.nodes),
      extra: random.between(electionMicros / 2, 2 * electionMicros),
      mutedAfter: random.between(2 * electionMicros, 4 * electionMicros),
      lasts: random.between(2 * electionMicros, 4 * electionMicros),
    });
  return { ...plan, incidents: [...plan.incidents, ...more].sort((one, other) => one.at - other.at) };
}

/** In half of the runs, transfers of snapshots are interrupted. */
function withInterruptions(plan: Plan): Plan {
  const random = new SeededRandom(plan.seed, 54);
  if (plan.nodes < 3 || random.chance(500)) return plan;
  const electionMicros = plan.options.electionTimeoutMs * 1000;
  const gap = random.pick([SECOND, 2 * SECOND, 4 * SECOND]) ?? SECOND;
  const more: Incident[] = [];
  for (let at = random.between(SECOND, 3 * SECOND); at < plan.stormMicros; at += random.between(gap / 2, (gap * 3) / 2))
    more.push({
      at,
      kind: "interrupt",
      node: random.below(plan.nodes),
      alone: random.between(electionMicros, 8 * electionMicros),
      how: random.pick(["reset", "kill", "cut"] as const) ?? "reset",
      lasts: random.between(1, 4 * electionMicros),
    });
  // The log is kept short, so that a node that was away needs a snapshot, and the transfer takes a while.
  const options = {
    ...plan.options,
    snapshotLogEntries: 10,
    trailingEntries: 0,
    snapshotChunkBytes: random.pick([20, 50, 100]) ?? 50,
  };
  return { ...plan, options, incidents: [...plan.incidents, ...more].sort((one, other) => one.at - other.at) };
}

/** In half of the runs, nodes wait to be added, and the members change. */
function withMembership(plan: Plan, limits: PlanLimits): Plan {
  const random = new SeededRandom(plan.seed, 4);
  const drawn = random.chance(500) ? random.between(1, 3) : 0;
  const standby = limits.standby ?? drawn;
  if (standby === 0) return plan;
  const total = plan.nodes + standby;
  const gap = random.pick([300_000, 700_000, 1_500_000]) ?? SECOND;
  const changes: Incident[] = [];
  const moves = new SeededRandom(plan.seed, 42);
  for (let at = random.between(0, 3 * SECOND); at < plan.stormMicros; at += random.between(gap / 4, (gap * 7) / 4))
    changes.push({
      at,
      kind: "members",
      node: random.below(total),
      what: drawChange(random, moves, plan.options.leases),
      choice: random.nextUint32(),
    });
  const ambushes = drawAmbushes(new SeededRandom(plan.seed, 43), changes, plan.options.electionTimeoutMs * 1000);
  const forgetting = drawForgetting(new SeededRandom(plan.seed, 44), plan);
  const more = (values: readonly number[], draw: () => number): readonly number[] => [
    ...values,
    ...Array.from({ length: standby }, draw),
  ];
  // The target of a `strand` is not known in advance, but the operator must know which nodes it cannot rely on.
  const kept = plan.incidents.filter(({ kind }) => kind !== "strand");
  const incidents = kept.map((incident): Incident => {
    if (incident.kind === "partition" || incident.kind === "bridge" || incident.kind === "refuse")
      return { ...incident, sides: more(incident.sides, () => random.below(2)) };
    if (incident.kind === "blackout")
      return { ...incident, down: more(incident.down, () => random.between(1, 2000 * plan.options.electionTimeoutMs)) };
    // Faults may also hit standby nodes, but corruption stays limited to the nodes chosen for it.
    if ("node" in incident && incident.kind !== "damage" && incident.kind !== "wipe" && random.chance(300))
      return { ...incident, node: random.below(total) };
    return incident;
  });
  return {
    ...plan,
    standby,
    drift: more(plan.drift, () => (plan.drift.some((drift) => drift !== 0) ? random.between(-50_000, 50_000) : 0)),
    patience: more(plan.patience ?? [], () => 100),
    priorities: more(plan.priorities, () => 1),
    incidents: [...incidents, ...ambushes, ...forgetting, ...changes].sort((one, other) => one.at - other.at),
  };
}

/** In half of the runs where members change, some changes lose their leader at one of their steps. */
function drawAmbushes(random: SeededRandom, changes: readonly Incident[], electionMicros: Micros): readonly Incident[] {
  if (random.chance(500)) return [];
  const perMille = random.pick([100, 300, 700]) ?? 300;
  return changes
    .filter(() => random.chance(perMille))
    .map(({ at }) => ({
      at,
      kind: "ambush",
      how: random.pick(["kill", "powerLoss", "isolate", "isolate"] as const) ?? "kill",
      spares: random.below(4),
      after: random.pick([1, 1, 500, 2000, 10_000]) ?? 1,
      lasts: random.between(electionMicros / 4, 5 * electionMicros),
    }));
}

/** In most runs where members change, the nodes forget their commit index at the end of one change of the voters. */
function drawForgetting(random: SeededRandom, { options }: Plan): readonly Incident[] {
  if (random.chance(300)) return [];
  const electionMicros = options.electionTimeoutMs * 1000;
  const after = random.pick([2000, 10_000, 50_000]) ?? 10_000;
  const lasts = random.between(electionMicros / 4, 3 * electionMicros);
  return [{ at: random.below(2 * SECOND), kind: "ambush", how: "forgetCommitIndex", spares: 0, after, lasts }];
}

type Change = Extract<Incident, { readonly kind: "members" }>["what"];

/** Address changes use a separate random stream, so that existing seeds keep their plans. */
function drawChange(random: SeededRandom, moves: SeededRandom, leases: boolean): Change {
  const what = random.pick(leases ? [...CHANGES, "leases" as const] : CHANGES) ?? "add";
  return moves.chance(120) ? "readdress" : what;
}

const CHANGES = [
  "add",
  "add",
  "addLearner",
  "remove",
  "replace",
  "replace",
  "promote",
  "promote",
  "demote",
  "cancel",
  "readdWiped",
] as const;

/** A clock jump breaks every bound on drift, so runs with leases have none. */
function kindsFor({ kinds = KINDS }: PlanLimits, leases: boolean): readonly IncidentKind[] {
  return leases ? kinds.filter((kind) => kind !== "clockJump") : kinds;
}

function drawOptions(
  random: SeededRandom,
): Omit<PlannedOptions, "leases" | "clockDriftPerMille" | keyof ReturnType<typeof drawLimits>> {
  const electionTimeoutMs = random.between(150, 600);
  return {
    electionTimeoutMs,
    heartbeatIntervalMs: Math.max(5, Math.floor(electionTimeoutMs / random.between(3, 10))),
    segmentBytes: 64 * 1024,
    snapshotLogEntries: random.pick([10, 25, 40, 80, 200]) ?? 40,
    snapshotLogBytes: random.pick([2048, 16 * 1024, 64 * 1024]) ?? 16_384,
    trailingEntries: random.pick([0, 0, 5, 20, 50]) ?? 5,
    maxPendingProposals: random.chance(250) ? random.between(1, 4) : 65_536,
    maxPendingReads: random.chance(200) ? random.between(1, 3) : 65_536,
  };
}

/** In some runs, the nodes purge so often that faults strike every step of a purge. */
function drawPurges(random: SeededRandom): Pick<PlannedOptions, "purgePeriodMs"> {
  return random.chance(200) ? { purgePeriodMs: random.between(1000, 8000) } : {};
}

function drawWeather(random: SeededRandom, electionMicros: Micros): NetworkWeather {
  const rough = (perMille: number): number => (random.chance(450) ? random.below(perMille + 1) : 0);
  const slowest = random.chance(100) ? Math.floor(electionMicros / 2) : Math.floor(electionMicros / 12);
  return {
    delayLow: random.pick([50, 50, 500]) ?? 50,
    delayHigh: random.between(600, Math.max(600, random.chance(500) ? 2000 : slowest)),
    lossPerMille: random.chance(300) ? rough(300) : rough(50),
    duplicatePerMille: random.chance(300) ? rough(500) : rough(50),
    reorderPerMille: random.chance(300) ? rough(300) : rough(50),
    maxQueueBytes: random.chance(150) ? random.between(1000, 16_000) : FAIR_WEATHER.maxQueueBytes,
  };
}

/** Clocks that drift at most a tenth apart, which leases and timers must tolerate. */
function drawDrift(random: SeededRandom, nodes: number): readonly number[] {
  const drifts = random.chance(400);
  return Array.from({ length: nodes }, () => (drifts ? random.between(-50_000, 50_000) : 0));
}

/** In some runs each node has its own election timeout. Leases do not allow that. */
function drawTimeoutPercentages(random: SeededRandom, nodes: number, leases: boolean): readonly number[] {
  const differs = !leases && random.chance(300);
  return Array.from({ length: nodes }, () => (differs ? random.between(100, MAX_TIMEOUT_PERCENT) : 100));
}

/** Makes one clock slow and the others fast, far beyond the configured drift bound. */
function farApart(nodes: number): readonly number[] {
  return Array.from({ length: nodes }, (_, index) => (index === 0 ? -400_000 : 400_000));
}

/** Some limits are low, so that nodes reach them. */
function drawLimits(
  random: SeededRandom,
): Pick<PlannedOptions, "maxSessions" | "maxSessionRequests" | "maxSessionResultBytes" | "maxApplyLag" | "maxTrailingBytes"> {
  return {
    maxSessions: random.chance(300) ? random.between(1, 4) : 1000,
    maxSessionRequests: random.chance(300) ? random.between(1, 3) : 64,
    maxSessionResultBytes: random.pick([0, 9, 20, 65_536, 65_536]) ?? 65_536,
    maxApplyLag: random.chance(300) ? random.between(1, 5) : 100_000,
    maxTrailingBytes: random.chance(300) ? random.below(4000) : 64 * 1024 * 1024,
  };
}

/** Small states in small chunks, so that a transfer takes a while. */
function drawTransfers(random: SeededRandom): Pick<PlannedOptions, "snapshotChunkBytes" | "snapshotBytesPerSecond"> {
  return {
    snapshotChunkBytes: random.pick([50, 100, 400, 1024 * 1024]) ?? 100,
    snapshotBytesPerSecond: random.pick([65_536, 1024 * 1024, 1024 * 1024 * 1024]) ?? 1024 * 1024,
  };
}

function drawSessions(random: SeededRandom, count: number, maxSessions: number): PlannedSessions | null {
  if (random.chance(250)) return null;
  return {
    clients: random.between(1, count),
    // If few sessions are allowed, abandoned ones must expire soon to make room.
    expireAfterMs: random.pick(maxSessions < count ? [200, 500, 1000] : [200, 500, 1000, 3000, 20_000]) ?? 1000,
    keepAlive: random.chance(500),
    burst: random.pick([1, 1, 2, 5]) ?? 1,
    closePerMille: random.pick([0, 20, 100]) ?? 0,
    awayPerMille: random.pick([0, 30, 100]) ?? 0,
    gapMicros: random.pick([0, 200, 3000]) ?? 0,
  };
}

function drawClients(
  random: SeededRandom,
  forSessions: SeededRandom,
  maxSessions: number,
): Omit<PlannedClients, "leasePerMille"> {
  const pauseHigh = random.pick([20_000, 40_000, 60_000, 60_000, 120_000]) ?? 60_000;
  const count = random.between(2, 10);
  return {
    count,
    sessions: drawSessions(forSessions, count, maxSessions),
    pauseLow: random.between(100, 4000),
    pauseHigh,
    timeoutMs: random.pick([300, 1000, 2000, 2000]) ?? 2000,
    restlessPerMille: random.pick([20, 300, 1000]) ?? 300,
    stubbornPerMille: random.pick([0, 500, 1000]) ?? 0,
  };
}
