/** Lets a change of the group list wait while a backup holds it (../list/list-hold.ts). */
import type { RaftError } from "../../api/errors.js";
import { notExecuted } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import { type AbortableCall, CAUSE_OF, type Interruption, throwIfStopped } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import { listOf, type Root, started } from "./host-view.js";

export function* awaitRelease(call: AbortableCall, root: Root): Task<void> {
  const { hold } = listOf(started(root));
  const explain = (cause: Interruption): RaftError =>
    notExecuted(
      cause,
      `${CAUSE_OF[cause]} while a backup on ${memberName(hold?.owner ?? "")} was holding the list of groups: try again, or raise timeoutMs`,
    );
  while (root.isUp && hold !== null && listOf(started(root)).hold?.id === hold.id) yield* call.pause({ explain });
  throwIfStopped(root);
}
