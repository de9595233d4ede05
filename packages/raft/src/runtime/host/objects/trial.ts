/** Runs a command on an object's initial state, as its first leader would, so that a command that throws creates no object. */

import { type Executor, executorOf, PLAIN_SLOT } from "../../api/executor.js";
import type { StateMachine } from "../../api/state-machine.js";
import { sliceLimitOf } from "../../group/shared/time-slices.js";
import { supports } from "../../wire/features.js";
import type { Root } from "../common/host-view.js";

/** Returns the command's result. `machine` must be new, and is of no further use. `protocol` is the version that all hosts speak. */
export function tryCommand(
  { options, hostProcess, running }: Root,
  machine: StateMachine,
  command: Uint8Array,
  protocol: number,
): Uint8Array {
  const executor = executorOf(machine) as Executor;
  const leader = executor.lead({
    name: options.id,
    maxEntryBytes: options.maxEntryBytes,
    slices: { run: (limit, step) => hostProcess.slices.run(sliceLimitOf(limit, running?.raft, options), step) },
    members: () => [{ name: options.id, code: executor.code }],
    allReadFormat4: () => supports({ version: protocol }, "entryFormat4"),
    nextUint32: () => hostProcess.random.nextUint32(),
    warn: () => undefined,
  });
  for (let index = 0; ;) {
    const batch = leader.begin();
    const entries = [...batch.own].filter((entry) => entry !== null);
    // The first batches only log the initial state.
    const executes = batch.commands === "execute";
    if (executes)
      batch.slice(() => {
        batch.add(command, PLAIN_SLOT);
        return false;
      });
    entries.push(...batch.take().entries);
    const results = machine.apply(entries.map((data) => ({ index: ++index, term: 1, data })));
    if (executes) return results?.at(-1) as Uint8Array;
  }
}
