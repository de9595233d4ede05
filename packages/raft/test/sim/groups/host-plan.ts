/**
 * The plan of a run of many groups, as plain data. Each step has its own time and its own random numbers, so that the removal of
 * one step changes little else, and a failing plan can be shrunk.
 */
import { SeededRandom } from "../../../src/sim/ports/random.js";

export const GROUPS = ["red", "green", "blue", "grey", "gold", "pink"];

/** How often each kind of step is drawn. */
const WORK = {
  write: 24,
  read: 6,
  burst: 4,
  create: 8,
  remove: 6,
  transfer: 3,
  changeMembers: 4,
  addStranger: 4,
  startAll: 10,
  heal: 4,
};
const FAULTS = {
  failGroup: 2,
  pause: 2,
  close: 2,
  kill: 7,
  losePower: 3,
  flipBit: 1,
  fillDisk: 2,
  slowDisk: 1,
  reset: 2,
  storm: 2,
  cut: 3,
  isolateLeader: 4,
  pauseLeader: 3,
};
const WEIGHTS = { ...WORK, ...FAULTS };

export type StepKind = keyof typeof WEIGHTS;
export const STEP_KINDS = Object.keys(WEIGHTS) as readonly StepKind[];

export interface Step {
  /** Its position in the plan as it was drawn, which also selects its random numbers. */
  readonly number: number;
  readonly atMs: number;
  readonly kind: StepKind;
  readonly host: string;
  readonly group: string;
}

export interface HostPlan {
  readonly seed: number;
  readonly hosts: readonly string[];
  readonly steps: readonly Step[];
  /** When the faults end. */
  readonly endMs: number;
  /** Whether the clients call through routes. */
  readonly isRouted?: boolean;
}

const STEPS = 300;
const MAX_GAP_MS = 400;

export function drawHostPlan(seed: number): HostPlan {
  const random = new SeededRandom(seed);
  const hosts = (random.chance(500) ? "abc" : "abcde").split("");
  // Each run omits some kinds of fault. With all of them, hosts are down so often that few groups get far.
  const kinds = STEP_KINDS.filter((kind) => kind in WORK || random.chance(700)).flatMap((kind) =>
    Array.from({ length: WEIGHTS[kind] }, () => kind),
  );
  let atMs = 0;
  const steps = Array.from({ length: STEPS }, (_, number) => {
    atMs += random.below(MAX_GAP_MS);
    return { number, atMs, kind: pick(random, kinds), host: pick(random, hosts), group: pick(random, GROUPS) };
  });
  return { seed, hosts, steps, endMs: atMs + MAX_GAP_MS };
}

export function pick<T>(random: SeededRandom, from: readonly T[]): T {
  return random.pick(from) as T;
}
