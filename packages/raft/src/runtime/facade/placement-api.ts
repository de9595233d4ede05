/** The promise-based calls of ../host/placement, which raft-host.ts includes in `RaftHost`. */

import type { AbortSignalLike } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import { readOption, STRING } from "../api/option-rules.js";
import type { Group } from "../group/group.js";
import { settleNow } from "../group/outcomes.js";
import { type SubmitChange, submitChange } from "../group/requests.js";
import type { Root } from "../host/common/host-view.js";
import type { RetireCalls } from "../host/departures/retire-calls.js";
import type { Placer } from "../host/placement/placer.js";
import type { RetirementProgress } from "../host/placement/status.js";
import { contextsOf } from "../ports.js";
import { asError } from "../task.js";
import { promised } from "./promised.js";

/** Options for `retire`. After a timeout or an abort, the call stops waiting, but the retirement continues. */
export interface RetireOptions {
  /** There is no default, because the duration depends on the size of the groups. A timeout error names the stuck groups. */
  readonly timeoutMs?: number;
  readonly signal?: AbortSignalLike;
  /** Called whenever the progress changes. If it throws, the error is reported as a warning. */
  readonly onProgress?: (progress: RetirementProgress) => void;
}

export function retirementApi(
  { root, retireCalls }: { readonly root: Root; readonly retireCalls: RetireCalls },
  warn: (message: string) => void,
): Record<"retire" | "cancelRetirement", (name: string, options?: RetireOptions) => Promise<void>> {
  return {
    async retire(name, options) {
      readOption("the name", STRING, name);
      const { timeoutMs, signal, onProgress } = optionsOf("retire", options);
      const scope = contextsOf(root.clock).capture();
      const report = (progress: RetirementProgress): void => {
        try {
          if (onProgress !== undefined) scope.runInAsyncScope(onProgress, undefined, progress);
        } catch (error) {
          warn(`retire: onProgress threw an error: ${asError(error).message}`);
        }
      };
      await promised<true>(root, signal, (settle) => retireCalls.retire(name, { timeoutMs, onProgress: report }, settle));
    },
    async cancelRetirement(name, options) {
      readOption("the name", STRING, name);
      const { timeoutMs, signal } = optionsOf("cancelRetirement", options);
      await promised<true>(root, signal, (settle) => retireCalls.cancel(name, timeoutMs, settle));
    },
  };
}

/** `submitChange` for one of a host's groups. */
export function guardedChanges(placer: Placer, node: Group): SubmitChange {
  return (wanted, options, settle) => {
    const refusal = placer.refusalOf(node, wanted);
    return refusal === null ? submitChange(node, wanted, options, settle) : settleNow(settle, refusal);
  };
}
