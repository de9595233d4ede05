/** Earlier names of exports of `@quorate/raft/sim`, so that programs which use them keep working. */
import type { Micros } from "../core/types.js";
import type { StateMachine } from "../runtime/api/state-machine.js";
import type { Plan } from "./plans/plan.js";
import { type DiskFaults, VirtualDisk, type VirtualDiskOptions } from "./ports/virtual-disk.js";
import type { TraceRecord } from "./reference/index.js";
import { explainPlan } from "./simulate.js";
import type { ReachableNode } from "./workloads/clients.js";
import type { Workload } from "./workloads/workload.js";

/** @deprecated Use `ReachableNode`. */
export type Contact<Machine extends StateMachine> = ReachableNode<Machine>;

/** @deprecated Use `DiskFaults`. */
export type DiskTrouble = DiskFaults;

/** @deprecated Use `VirtualDiskOptions`. */
export type PlatterOptions = VirtualDiskOptions;

/** @deprecated Use `VirtualDisk`. */
export class Platter extends VirtualDisk {
  /** @deprecated Use `faults`. */
  get trouble(): DiskFaults {
    return this.faults;
  }

  set trouble(faults: DiskFaults) {
    this.faults = faults;
  }

  /** @deprecated Use `onFault`. */
  get onTrouble(): VirtualDisk["onFault"] {
    return this.onFault;
  }

  set onTrouble(callback: VirtualDisk["onFault"]) {
    this.onFault = callback;
  }
}

/** @deprecated Use `explainPlan`, which calls the lines `timeline`. */
export function tellPlan<Machine extends StateMachine, State>(
  plan: Plan,
  workload: Workload<Machine, State>,
  trace?: (record: TraceRecord) => void,
): { readonly plan: Plan; readonly at: Micros; readonly story: readonly string[] } {
  const { at, timeline } = explainPlan(plan, workload, trace);
  return { plan, at, story: timeline };
}
