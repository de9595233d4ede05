/** A call to the store gives the right result, or is refused. */
import { bugsIn, type Mutant } from "../mutant.js";

export const CLIENT_REFUSALS: readonly Mutant[] = [
  ...bugsIn("packages/quorate/src/client/data/transaction.ts", "client/transaction-model", [
    {
      id: "CF01",
      title: "a transaction's get misses its own write",
      find: "own === undefined ? await this.#getStored(bytes) : afterWrite(own)",
      replace: "await this.#getStored(bytes)",
    },
    {
      id: "CF02",
      title: "a transaction's list comes up short after its own deletion",
      find: "limit: limit + own.length",
      replace: "limit",
    },
    {
      id: "CF03",
      title: "a write after the end of a transaction is dropped",
      find: "this.#hasEnded = true;",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/json.ts", "client/json", [
    {
      id: "CF04",
      title: "a Map is stored as an empty object",
      find: "!Array.isArray(json) && hasInternalState(json)",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/basics/arguments.ts", "client/lone-surrogates", [
    {
      id: "CF05",
      title: "two keys with lone surrogates become one",
      find: "if (hasLoneSurrogate(given))",
      replace: "if (false)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/data/entries.ts", "client/watch", [
    {
      id: "CF06",
      title: "a key that list would hide is written",
      find: "if (options?.includeLockKeys !== true) checkVisible(write);",
      replace: "",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/store.ts", "client/arguments", [
    {
      id: "CF07",
      title: "an empty string deletes every key",
      find: 'if (keys === "")',
      replace: "if (false)",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/coordination/once.ts", "client/arguments", [
    {
      id: "CF08",
      title: "a once record takes the key of another's attempt",
      find: "name.endsWith(ONCE_ATTEMPT)",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/schedule.ts", "client/schedule-refusals", [
    {
      id: "CF09",
      title: "a misread schedule runs",
      find: "misreading !== null",
      replace: "false",
    },
  ]),
  ...bugsIn("packages/quorate/src/client/jobs/schedule.ts", "client/schedule", [
    {
      id: "CF10",
      title: "a second job of one name replaces the first",
      find: "!context.replacesByName &&",
      replace: "false &&",
    },
  ]),
];
