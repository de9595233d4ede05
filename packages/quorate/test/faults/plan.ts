/** Derives the schedule of faults from a seed. */
import { SeededRandom } from "@quorate/raft/sim";
import { present } from "@quorate/test-support";
import * as faults from "./faults.js";

/** How long faults are injected. */
export const FAULT_PHASE_MS = 10_000;
/** Long enough for the client's ping to time out, and for its next ping to come due on the dead connection. */
const BULK_FREEZE_MS = 9500;
const FRAME_FAULTS = 30;

/** Each seed has two clients: one knows an address per member, the other a single load-balanced address. */
export const CLIENTS = ["per-member", "balanced"] as const;
export type ClientName = (typeof CLIENTS)[number];

/** The calls that a stream fault can hit. */
export type Target = "write" | "read" | "watch" | "lease";

export interface Step<Fault extends faults.Fault = faults.Fault> {
  readonly atMs: number;
  readonly client: ClientName;
  readonly fault: Fault;
  readonly target: Target;
  /** How many matching frames pass before the fault fires. */
  readonly skip: number;
  /** The length of a freeze, of the drain after GOAWAY, or of a member's downtime. */
  readonly durationMs: number;
  /** Determines the remaining details, such as the member to restart or the offset at which a frame is truncated. */
  readonly detail: number;
}

export function pick<T>(random: SeededRandom, from: readonly T[]): T {
  return present(random.pick(from), "item to pick");
}

export function drawPlan(seed: number): readonly Step[] {
  const random = new SeededRandom(seed);
  const step = (variants: readonly faults.Fault[], latestMs: number): Step => {
    const fault = pick(random, variants);
    // A rejection is final by the gRPC specification and would rightly end a watch, so it only hits writes.
    const isRejection = fault.kind === "http-error" && faults.REJECTIONS.includes(fault.status);
    return {
      atMs: random.below(latestMs),
      client: pick(random, CLIENTS),
      fault,
      target: isRejection ? "write" : pick(random, ["write", "write", "write", "read", "watch", "watch", "lease"]),
      skip: random.below(fault.kind === "disconnect" ? 6 : 2),
      durationMs: random.between(100, fault.kind === "freeze" ? 4000 : 1000),
      detail: random.below(1_000_000),
    };
  };
  const families = [faults.DISCONNECTS, faults.STREAM_RESETS, faults.MISSING_TRAILERS, faults.HTTP_ERRORS];
  const steps = Array.from({ length: FRAME_FAULTS }, (_, index) =>
    step(index % 10 === 0 ? faults.GOAWAYS : pick<readonly faults.Fault[]>(random, families), FAULT_PHASE_MS - 500),
  );
  // The client needs seconds to detect silence, so these faults come early and do not prolong the run.
  if (random.chance(400)) steps.push(step([faults.SILENT_GOAWAY], FAULT_PHASE_MS / 2));
  if (random.chance(500)) steps.push(step(faults.LIGHT_FREEZES, FAULT_PHASE_MS / 2));
  // Expensive faults follow the seed's number, so that every short range of seeds has them and no batch has too many.
  const bulkFreeze = faults.BULK_FREEZES[[1, 6, 20].indexOf(seed % 30)];
  if (bulkFreeze !== undefined) steps.push({ ...step([bulkFreeze], 500), client: "balanced", durationMs: BULK_FREEZE_MS });
  const restart = faults.RESTARTS[[2, 7].indexOf(seed % 30)];
  if (restart !== undefined) steps.push(step([restart], FAULT_PHASE_MS / 2));
  return steps.sort((one, other) => one.atMs - other.atMs);
}

export function describeStep({ atMs, client, fault, target, skip, durationMs, detail }: Step): string {
  const parameters = [
    fault.kind !== "restart" && `client ${client}`,
    "stage" in fault && `target ${target}`,
    fault.kind !== "restart" && fault.kind !== "freeze" && `skip ${skip}`,
    ["goaway", "freeze", "restart"].includes(fault.kind) && `${durationMs} ms`,
    `detail ${detail}`,
  ];
  return `${String(atMs).padStart(5)} ms  ${faults.nameOf(fault)} (${parameters.filter(Boolean).join(", ")})`;
}
