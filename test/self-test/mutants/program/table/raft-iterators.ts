/** Ending a public iterator ends its wait, and releases what it holds. */
import { bugsIn, type Mutant } from "../mutant.js";

export const ITERATORS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/api/interruptible.ts", "machine/iterators", [
    {
      id: "IT01",
      title: "a watch that was ended keeps waiting",
      find: "stop?.abort();",
      replace: "",
    },
    {
      id: "IT02",
      title: "a backup that was ended keeps its snapshot",
      find: "const released = source.return?.();",
      replace: "const released = Promise.resolve();",
    },
  ]),
];
