/** Linearizable reads (ReadIndex, dissertation section 6.4), in the core and in the runtime. */
import { bugsIn, type Mutant } from "../mutant.js";

export const READS: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/core/reads/read-index.ts", "core/reads", [
    {
      id: "RD01",
      title: "a leader assigns a read index before it has committed an entry in its term",
      find: "if (leadership === null || state.commitIndex < leadership.firstIndexOfTerm) return;",
      replace: "if (leadership === null) return;",
    },
    {
      id: "RD02",
      title: "a read is served before a quorum has acknowledged its heartbeat round",
      find: "if (read.round === null || read.round > confirmed) break;",
      replace: "if (read.round === null || read.round > Math.max(confirmed, state.readRound)) break;",
    },
    {
      id: "RD03",
      title: "a read is confirmed by a heartbeat round that started before the read arrived",
      find: "read.round = state.readRound + 1;",
      replace: "read.round = Math.max(1, state.readRound);",
    },
    {
      id: "RD09",
      title: "a follower uses its own commit index as the read index instead of asking the leader",
      find: "  state.forwardedReads.add(id);\n",
      replace: `  if (state.commitIndex > 0) {
    state.output.readsReady.push({ id, index: state.commitIndex });
    return "accepted";
  }
  state.forwardedReads.add(id);
`,
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/heartbeat.ts", "core/reads", [
    {
      id: "RD04",
      title: "a response to any heartbeat counts as an acknowledgement of the latest read round",
      find: "progress.ackedRound = Math.max(progress.ackedRound, message.readRound);",
      replace: "progress.ackedRound = state.readRound;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "runtime/reads", [
    {
      id: "RD05",
      title: "a read is served before its read index is applied",
      find: "this.#waiting.push({ index, reads: reads.splice(0) });",
      replace: "this.#waiting.push({ index: Math.min(index, 0), reads: reads.splice(0) });",
    },
    {
      id: "RD06",
      title: "a read is served one entry before its read index is applied",
      find: "each.index <= index ||",
      replace: "each.index <= index + 1 ||",
      caughtBy: { file: "runtime/node" },
    },
    {
      id: "RD08",
      title: "a retried ReadIndex request reuses the ID of the lost request",
      find: "    this.#nextId += 1;\n",
      replace: "    this.#nextId = 1;\n",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/requests.ts", "runtime/node", [
    {
      id: "RD07",
      title: "a read with a minimum index is served before that index is applied",
      find: "if (canReadNow && atLeast !== null && atLeast <= running.raft.lastApplied)",
      replace: "if (canReadNow && atLeast !== null)",
    },
    {
      id: "RD17",
      title: "a local read sees a partially applied command",
      find: "const canReadNow = running !== null && !running.runner.isBusy &&",
      replace: "const canReadNow = running !== null &&",
      caughtBy: { file: "runtime/apply-in-steps" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/wire/fields.ts", "runtime/wire/payload", [
    {
      id: "RD11",
      title: "a rejected ReadIndex response is decoded as a success with index 0",
      find: "return isPresent ? value : null;",
      replace: "return value;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "runtime/apply-in-steps", [
    {
      id: "RD18",
      title: "a linearizable read sees a partially applied command",
      find: "    if (!this.#parts.runner.isBusy) this.#parts.reads.applied(this.#raft.lastApplied);",
      replace: "    this.#parts.reads.applied(this.#raft.lastApplied);",
    },
  ]),
];
