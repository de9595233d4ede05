/** Linearizable reads (ReadIndex, dissertation section 6.4), in the core and in the runtime. */
import { bugsIn, type Mutant } from "../mutant.js";

export const READS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/reads/read-index.ts", "core/reads", [
    {
      id: "RD01",
      title: "a read is given an index before the leader has committed anything in its term",
      find: "if (leadership === null || state.commitIndex < leadership.firstIndexOfTerm) return;",
      replace: "if (leadership === null) return;",
    },
    {
      id: "RD02",
      title: "a read is answered without waiting for its round",
      find: "if (read.round === null || read.round > confirmed) break;",
      replace: "if (read.round === null || read.round > Math.max(confirmed, state.readRound)) break;",
    },
    {
      id: "RD03",
      title: "a read joins the round that was started before it came in",
      find: "read.round = state.readRound + 1;",
      replace: "read.round = Math.max(1, state.readRound);",
    },
    {
      id: "RD09",
      title: "a follower confirms its own reads",
      find: "  state.forwardedReads.add(id);\n",
      replace: `  if (state.commitIndex > 0) {
    state.output.readsReady.push({ id, index: state.commitIndex });
    return "accepted";
  }
  state.forwardedReads.add(id);
`,
    },
    {
      id: "RD12",
      title: "a follower believes an answer to its read from anybody",
      find: "if (from !== state.leaderId || !state.forwardedReads.delete(message.requestId))",
      replace: "if (!state.forwardedReads.delete(message.requestId))",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/reads", [
    {
      id: "RD04",
      title: "the answer to any heartbeat confirms the newest round",
      find: "progress.ackedRound = Math.max(progress.ackedRound, message.readRound);",
      replace: "progress.ackedRound = state.readRound;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "runtime/reads", [
    {
      id: "RD05",
      title: "a read is answered before its index is applied",
      find: "this.#waiting.push({ index, reads: question.reads });",
      replace: "this.#waiting.push({ index: Math.min(index, 0), reads: question.reads });",
    },
    {
      id: "RD06",
      title: "a read is answered one entry before its index is applied",
      find: "const ready = this.#waiting.filter((each) => each.index <= index);",
      replace: "const ready = this.#waiting.filter((each) => each.index <= index + 1);",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "RD08",
      title: "a question that is asked again has the number of the one that was lost",
      find: "    this.#nextId += 1;\n",
      replace: "    this.#nextId = 1;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/node", [
    {
      id: "RD07",
      title: "a read of a certain index is answered at once",
      find: "if (isThere && atLeast !== null && atLeast <= running.raft.lastApplied)",
      replace: "if (isThere && atLeast !== null)",
    },
    {
      id: "RD17",
      title: "a read that need not ask the leader sees a command that is applied in part",
      find: "const isThere = running !== null && !running.host.isBusy &&",
      replace: "const isThere = running !== null &&",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/fields.ts", "runtime/wire/payload", [
    {
      id: "RD11",
      title: "a refused read comes over the wire as one with index 0",
      find: "return isThere ? value : null;",
      replace: "return value;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/apply-in-steps", [
    {
      id: "RD18",
      title: "a linearizable read sees a command that is applied in part",
      find: "    if (!this.#parts.host.isBusy) this.#parts.reads.applied(this.#raft.lastApplied);",
      replace: "    this.#parts.reads.applied(this.#raft.lastApplied);",
    },
  ]),
];
