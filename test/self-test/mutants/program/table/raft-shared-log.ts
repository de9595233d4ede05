/** Carrying a stopped group's entries forward, and storing the commit index at close. */
import { bugsIn, type Mutant } from "../mutant.js";

export const SHARED_LOG: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/log/read-back.ts", "runtime/log/log-groups", [
    {
      id: "WB01",
      title: "the first record of an index wins when entries are read back",
      find: "through = run.first - 1;",
      replace: "",
    },
    {
      id: "WB02",
      title: "entries are read back past a damaged record",
      find: "if (header === null || item === undefined) throw",
      replace: "if (header === null) { yield { index, term: 2, type: 'lost' }; continue; }\nif (item === undefined) throw",
    },
    {
      id: "WB06",
      title: "a group is carried forward without its lost entries",
      find: "item !== undefined)) return items;",
      replace: "item !== undefined)) return items.filter(({ type }) => type !== 'lost');",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/write-ahead-log.ts", "runtime/log/log-groups", [
    {
      id: "WB08",
      title: "a group with entries in the active segment is read back from the full segments alone",
      find: " || this.#active?.highest.has(group) === true",
      replace: "",
    },
    {
      id: "WB09",
      title: "old entries are carried forward over a stopped group's queued write",
      find: "return this.#hasWrites(group) || this.#beingRecovered",
      replace: "return this.#beingRecovered",
    },
    {
      id: "WB11",
      title: "the log closes while entries are being read back",
      find: "this.#full.isBusy || this.#carryForward.isReading",
      replace: "this.#full.isBusy",
    },
    {
      id: "WB12",
      title: "a reopened group inherits the tickets of its previous run",
      find: "state.reported = 0;",
      replace: "",
    },
    {
      id: "WB13",
      title: "the final commit index is written after a batch that a full disk refused",
      find: 'this.#enter("failed");\n}\nthis.#onClosed = done;',
      replace: 'this.#enter("idle");\n}\nthis.#onClosed = done;',
    },
    {
      id: "WB14",
      title: "the final commit index is written to a log that has failed",
      find: 'if (this.#state === "failed" || this.#active === null) return [];',
      replace: "if (this.#active === null) return [];",
    },
    {
      id: "WB15",
      title: "the final commit index is written to a log that awaits repair",
      find: " && hardState.recovering !== true",
      replace: "",
    },
    {
      id: "WB16",
      title: "the final commit index is written after the directory's lock was lost",
      find: " && this.#disk.checkLock?.() == null",
      replace: "",
    },
    {
      id: "WB17",
      title: "the final commit index is stored without the vote",
      find: "{ ...hardState, commitIndex }",
      replace: "{ ...hardState, votedFor: null, commitIndex }",
    },
    {
      id: "WB19",
      title: "only the oldest segment is read back",
      find: "(needing) => this.#full.all.filter(",
      replace: "(needing) => this.#full.all.slice(0, 1).filter(",
      caughtBy: { file: "runtime/host/healing", test: "a failed group no longer leads, does not keep the log from" },
    },
    {
      id: "WB20",
      title: "a stale final commit index lowers the stored one",
      find: "commitIndex > hardState.commitIndex &&",
      replace: "commitIndex !== hardState.commitIndex &&",
    },
    {
      id: "WB21",
      title: "a write that finds the disk full while the log closes is followed by another",
      find: "if (this.#isClosing) return this.#fail(error);",
      replace: 'if (this.#isClosing) {\nthis.#enter("idle");\nreturn this.#settleClosing();\n}',
    },
    {
      id: "WB26",
      title: "a write starts while another is in flight",
      find: 'if (this.#state !== "idle" || this.#isClosing) return;',
      replace: 'if (this.#state === "failed" || this.#isClosing) return;',
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/log/carry-forward.ts", "runtime/log/log-groups", [
    {
      id: "WB07",
      title: "old entries are carried forward over those of a group that has run meanwhile",
      find: "state?.hardState !== hardState",
      replace: "state === null",
    },
    {
      id: "WB10",
      title: "unreadable entries are carried forward as an empty log",
      find: "read?.get(group) ?? asError(error);",
      replace: "read?.get(group) instanceof Error ? [] : (read?.get(group) ?? asError(error));",
      caughtBy: { file: "runtime/host/healing", test: "unreadable entries of a failed group cause a warning" },
    },
    {
      id: "WB18",
      title: "entries are carried forward without the group's vote",
      find: "{ hardState, logStart: { position: start,",
      replace: "{ hardState: { ...hardState, votedFor: null }, logStart: { position: start,",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/shutdown.ts", "runtime/closing", [
    {
      id: "WB22",
      title: "the final commit index covers entries that are not on disk",
      find: "Math.min(driver.publishedCommitIndex, raft.durableIndex)",
      replace: "driver.publishedCommitIndex",
    },
    {
      id: "WB23",
      title: "the final commit index covers a log that a snapshot has replaced",
      find: " || !raft.isLogStartDurable",
      replace: "",
    },
    {
      id: "WB24",
      title: "the final commit index is one that no event has published",
      find: "Math.min(driver.publishedCommitIndex,",
      replace: "Math.min(raft.commitIndex,",
    },
    {
      id: "WB25",
      title: "a clean close does not store the commit index",
      find: "if (isClean) storeCommitIndex(started);",
      replace: "",
      caughtBy: { file: "runtime/host/restore-group", test: "a clean close stores the commit index, and a power loss" },
    },
  ]),
];
