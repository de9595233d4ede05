/** The parts of a plan that depend on its workload. They use their own random streams, so other workloads keep their runs. */
import { type CodeVersion, executorOf } from "../../runtime/api/executor.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";
import { SeededRandom } from "../ports/random.js";
import { forgetfulRegisters, registers } from "../workloads/registers.js";
import type { SimulatedProcess, Workload } from "../workloads/workload.js";
import type { Incident, Plan } from "./plan.js";

export type Definitions = Pick<Workload<StateMachine>, "stateMachine" | "deploys">;

/** The workload's state machine, followed by those that are deployed over it. */
export function definitionsOf({ stateMachine, deploys = [] }: Definitions): readonly Definitions["stateMachine"][] {
  return [stateMachine, ...deploys];
}

export interface Release extends CodeVersion {
  /** The lowest version of a state for which the definition declares every step. */
  readonly oldest: number;
}

/** The versions of each definition. They are 0 for a byte-level state machine. */
export function codesOf(workload: Definitions): readonly Release[] {
  return definitionsOf(workload).map((create) => {
    const executor = executorOf(create());
    return { version: 0, allowed: 0, ...executor?.code, oldest: executor?.oldestVersion ?? 0 };
  });
}

/**
 * Creates the machine of a process, or else one that can apply the whole log. Any definition from `defineMachine` can. Of
 * byte-level state machines, only the last has every command.
 */
export function factoryOf<Machine>(workload: Definitions, codes: readonly CodeVersion[]) {
  const definitions = definitionsOf(workload);
  const forReplay = codes.findIndex(({ version }) => version > 0);
  return (owner?: SimulatedProcess, deployed = forReplay): Machine => definitions.at(deployed)?.(owner) as Machine;
}

/**
 * Completes a drawn plan, and records the workload in it, so that a replay can refuse to run it with another. A plan that has been
 * completed before keeps its faults, because it may have been shrunk.
 */
export function planOf(plan: Plan, workload: Definitions & { readonly name: string }, isVersioned: boolean): Plan {
  // A workload that is derived from a built-in one may have kept its name.
  const builtIn = workload === registers || workload === forgetfulRegisters;
  const named = { ...plan, workload: { name: workload.name, builtIn } };
  if (plan.workload !== undefined) return named;
  const deploys = drawDeploys(plan, workload.deploys?.length ?? 0);
  if (deploys.length > 0) named.incidents = [...plan.incidents, ...deploys].sort((one, other) => one.at - other.at);
  // A versioned machine keeps its state in memory.
  return isVersioned ? { ...named, onDisk: false, skewMs: drawSkew(plan) } : named;
}

function drawSkew({ seed, nodes, standby }: Plan): readonly number[] {
  const random = new SeededRandom(seed, 70);
  const maxMs = random.pick([0, 50, 2000]) ?? 0;
  return Array.from({ length: nodes + standby }, () => random.between(0, 2 * maxMs) - maxMs);
}

/** Each deploy restarts the nodes one at a time. Some are abandoned after a few nodes, or after all, and then repeated. */
function drawDeploys({ seed, nodes, standby }: Plan, count: number): readonly Incident[] {
  const random = new SeededRandom(seed, 71);
  const total = nodes + standby;
  // Most runs end their faults after a few seconds.
  const gap = Math.floor((random.pick([500_000, 1_500_000, 4_000_000]) ?? 0) / total);
  const incidents: Incident[] = [];
  let at = random.below(2_000_000);
  const roll = (deployed: number, first: number, restarts: number): void => {
    for (let step = 0; step < restarts; step += 1) {
      const down = random.between(1, gap);
      incidents.push({ at, kind: "deploy", node: (first + step) % total, deployed, graceful: random.chance(700), down });
      at += down + random.below(gap);
    }
    at += random.below(1_000_000);
  };
  for (let deployed = 1; deployed <= count; deployed += 1) {
    const first = random.below(total);
    if (random.chance(400)) {
      const reached = random.between(1, total);
      roll(deployed, first, reached);
      roll(deployed - 1, first, reached);
    }
    roll(deployed, first, total);
  }
  return incidents;
}
