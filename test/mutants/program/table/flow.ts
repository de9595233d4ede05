/** Flow: what may wait, for whom, and how much is kept (docs/reference/limits.md). */
import type { Mutant } from "../mutant.js";

export const FLOW: readonly Mutant[] = [
  {
    id: "FL15",
    title: "a command in the log changes when its caller uses the buffer again",
    file: "runtime/group/requests.ts",
    find: "node.proposals.copy(command)",
    replace: "command",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: true,
  },
];
