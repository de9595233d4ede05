/** Flow control and the limits on queues and retained data (docs/reference/limits.md). */
import { bugsIn, type Mutant } from "../mutant.js";

export const FLOW: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/requests", [
    {
      id: "FL15",
      title: "a command in the log changes when its caller reuses the buffer",
      find: "node.proposals.copy(command)",
      replace: "command",
    },
  ]),
];
