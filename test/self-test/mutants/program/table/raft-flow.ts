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
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "sim/slow/seeds", [
    {
      id: "FL20",
      title: "a late ReadIndex response is discarded",
      find: "this.#mustRetry && this.#inFlight.size >= maxRequests",
      replace: "this.#mustRetry && maxRequests > 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/reads.ts", "runtime/reads", [
    {
      id: "FL21",
      title: "a read joins a ReadIndex request that was already sent",
      find: "if (each === id) break;",
      replace: "if (each < 0) break;",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/byte-window.ts", "sim/slow/seeds", [
    {
      id: "FL22",
      title: "proposals queue in the log instead of the lanes",
      find: "MIN_BYTES : this.#size) - bytes;",
      replace: "MIN_BYTES : this.#size);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/proposals.ts", "runtime/shedding", [
    {
      id: "OV01",
      title: "a command that was reported as shed is still sent",
      find: "proposal.state);\n      this.#waiting.remove(proposal);",
      replace: "proposal.state);",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/shedding.ts", "runtime/shedding", [
    {
      id: "OV02",
      title: "lease renewals and keep-alives are shed",
      find: "if (isUrgent(proposal.caller)) continue;",
      replace: "",
    },
    {
      id: "OV03",
      title: "commands are shed from a backlog that fits their timeout",
      find: "* microsPerCommand > timeoutOf(proposal))",
      replace: "* microsPerCommand > 0)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/cost.ts", "runtime/admission", [
    {
      id: "OV04",
      title: "one stall proves a cost",
      find: "periodMean, this.#previousMean)",
      replace: "periodMean)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/flights.ts", "runtime/admission", [
    {
      id: "OV05",
      title: "the bytes of an overdue batch are freed twice",
      find: "if (!flight.isSuspectedLost) this.bytes -=",
      replace: "this.bytes -=",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/admission.ts", "sim/slow/overload", [
    {
      id: "OV06",
      title: "commands are started although they cannot finish",
      find: "else this.#shed();",
      replace: "",
      caughtBy: { file: "sim/slow/overload", test: "twice the capacity" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/admission/work-meter.ts", "sim/slow/within-capacity", [
    {
      id: "OV08",
      title: "slow disks are mistaken for an overload",
      find: "Math.min(now - since - this.#minRtt, slowMicros)",
      replace: "now - since",
      caughtBy: { file: "sim/slow/within-capacity", test: "slow disks" },
    },
    {
      id: "OV09",
      title: "a full link is measured only when a batch has passed it",
      find: "const INTERIM_MICROS = 1_000_000;",
      replace: "const INTERIM_MICROS = 1_000_000_000;",
      caughtBy: { file: "sim/slow/overload", test: "large changes" },
    },
    {
      id: "OV10",
      title: "one stall proves that the link is full",
      find: "round === null || !hasApplied ||",
      replace: "round === null || (hasApplied && now < 0) ||",
      caughtBy: { file: "runtime/admission", test: "one stall" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/sessions/client-session.ts", "sim/slow/overload", [
    {
      id: "OV07",
      title: "refused commands suppress a session's keep-alive",
      find: "if (reply !== null) this.#wasRenewed = true;",
      replace: "this.#wasRenewed = true;",
      caughtBy: { file: "sim/slow/overload", test: "keep-alives get through" },
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/proposals/fairness.ts", "sim/slow/seeds", [
    {
      id: "FL23",
      title: "a light caller waits for its turn among all heavy callers",
      find: "const LIGHT_BYTES = 8 * 1024;",
      replace: "const LIGHT_BYTES = 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/replication/append-entries.ts", "sim/slow/seeds", [
    {
      id: "FL24",
      title: "a repeated probe carries a full message of entries",
      find: "probe(state, progress, false);",
      replace: "sendAppend(state, progress);",
    },
  ]),
  ...bugsIn("packages/raft/src/core/snapshot/sending.ts", "sim/slow/seeds", [
    {
      id: "FL25",
      title: "a slow snapshot chunk is sent again",
      find: 'if (transfer.waiting === "answer") probeTransfer',
      replace: "if (transfer.offset < 0) probeTransfer",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/signs-of-life.ts", "sim/slow/seeds", [
    {
      id: "FL26",
      title: "a follower campaigns while a message from its leader is arriving",
      find: "  resetElectionTimer(state);",
      replace: "  void resetElectionTimer;",
    },
    {
      id: "FL27",
      title: "a leader steps down while its followers are receiving a long message",
      find: "progress.signOfLifeAt = now;",
      replace: "progress.signOfLifeAt = 0;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/signs-of-life.ts", "core/signs-of-life", [
    {
      id: "FL28",
      title: "a sign of life counts as a response, and so keeps a leader forever",
      find: "progress.signOfLifeAt = now;",
      replace: "progress.lastContact = now;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/slow-leader.ts", "sim/slow/choked", [
    {
      id: "CK01",
      title: "a leader on a choked link keeps leading",
      find: "arrival.bytes < USEFUL_BYTES * timeouts",
      replace: "arrival.bytes < -USEFUL_BYTES",
    },
    {
      id: "CK02",
      title: "on uniformly slow links, every leader is replaced",
      find: "bytes !== undefined && id === state.leaderId",
      replace: "bytes !== undefined && id !== null",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/slow-leader.ts", "core/signs-of-life", [
    {
      id: "CK03",
      title: "slow leaders are tolerated forever after the first",
      find: "now >= state.slowLeader.until",
      replace: "now < 0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/router.ts", "sim/slow/choked", [
    {
      id: "CK04",
      title: "only some of the arriving bytes count toward the useful rate",
      find: "total = arriving.bytes",
      replace: "total = bytes",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/process/running-groups.ts", "sim/slow/edges", [
    {
      id: "FL29",
      title: "the traffic of other groups delays an election",
      find: ">= dueSince)",
      replace: ">= -dueSince)",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/driver.ts", "sim/slow/edges", [
    {
      id: "FL30",
      title: "a disk that is slow but makes progress counts as stalled",
      find: "this.#log?.progressedAt ?? 0",
      replace: "0",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/follower-retention.ts", "sim/slow/seeds", [
    {
      id: "FL31",
      title: "the log is compacted while a follower receives a snapshot",
      find: "if (left < 0) break;",
      replace: "if (left !== 0) break;",
    },
  ]),
];
