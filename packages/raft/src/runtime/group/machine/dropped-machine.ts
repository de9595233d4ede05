/** Stands in for a state machine that was dropped to free memory for a snapshot. It keeps only what the status reports. */
import { invariant } from "../../../core/invariants.js";
import { EXECUTOR, type Executor, executorOf, type WithExecutor } from "../../api/executor.js";
import type { StateMachine } from "../../api/state-machine.js";

export const STATE_DROPPED =
  "this member is restoring a snapshot, and its reads wait because the heap cannot hold the old state too: raise --max-old-space-size to avoid that";

function refuse(): never {
  invariant(false, "a dropped state is never used", "the restore has not ended");
}

export function standInFor(machine: StateMachine): StateMachine & WithExecutor {
  const executor = executorOf(machine);
  return { apply: refuse, snapshot: refuse, restore: refuse, ...(executor != null && { [EXECUTOR]: lastReportOf(executor) }) };
}

/** No closure may refer to the executor, which holds the state. */
function lastReportOf(executor: Executor): Executor {
  const status = executor.status();
  const { code, refusal, isUnfit = false, nextMigration, startVersion, highestVersion, slotsIn } = executor;
  return {
    code,
    refusal,
    isUnfit,
    nextMigration,
    startVersion,
    highestVersion,
    slotsIn,
    refusedReads: 0,
    status: () => status,
    warnings: () => [],
    lead: refuse,
  };
}
