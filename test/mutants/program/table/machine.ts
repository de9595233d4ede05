/** Machines from `defineMachine`: commands are atomic, and every member ends up with the same state. */
import type { Mutant } from "../mutant.js";

export const MACHINE: readonly Mutant[] = [
  {
    id: "TM01",
    title: "a command whose result cannot be encoded keeps its changes",
    file: "machine/defined-machine.ts",
    find: "const bytes = encodeResult(this.codec, result);",
    replace:
      "for (const change of changes.splice(0)) this.tree.apply(change);\n    const bytes = encodeResult(this.codec, result);",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "TM02",
    title: "a stack overflow becomes the command's result on this member only",
    file: "machine/defined-machine.ts",
    find: "      if (isStackOverflow(error)) throw error;\n",
    replace: "      void isStackOverflow;\n",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "TM03",
    title: "a value that the codec would corrupt is accepted",
    file: "machine/round-trip.ts",
    find: "if (found !== null) throw new InvalidValue(found(path));",
    replace: "void found;",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "TM04",
    title: "a rejected command changes a Date in the state",
    file: "machine/draft.ts",
    find: "      return copy;",
    replace: "      return value;",
    difficulty: "easy",
    kind: "safety",
    fromRuleAlone: false,
  },
  {
    id: "TM05",
    title: "a key from a caller leads to a built-in method",
    file: "machine/inherited.ts",
    find: "return readOnlyMethods.get(value);",
    replace: "return value;",
    difficulty: "medium",
    kind: "safety",
    fromRuleAlone: false,
  },
];
