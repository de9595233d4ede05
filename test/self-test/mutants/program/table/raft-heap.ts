/** Bugs in what a node does when its heap is nearly full. */
import { bugsIn, type Mutant } from "../mutant.js";

export const HEAP: readonly Mutant[] = [
  ...bugsIn("packages/raft/src/runtime/group/machine/machine-runner.ts", "runtime/heap", [
    {
      id: "HP01",
      title: "a dropped state is read and applied to",
      find: "return this.#work !== null || this.droppedAt !== null;",
      replace: "return this.#work !== null;",
    },
  ]),
  ...bugsIn("packages/raft/src/core/election/campaign.ts", "runtime/heap", [
    {
      id: "HP02",
      title: "a follower without a state campaigns after a timeout",
      find: "state.campaignsSuspended || state.dismissed",
      replace: "state.dismissed",
    },
    {
      id: "HP03",
      title: "a follower without a state accepts a leadership transfer",
      find: "state.campaignsSuspended || isBehindTombstone(state)) return ignore",
      replace: "isBehindTombstone(state)) return ignore",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/snapshots/snapshot-takeover.ts", "runtime/heap", [
    {
      id: "HP04",
      title: "a follower never campaigns again after it has dropped its state",
      find: "suspendCampaigns(false)",
      replace: "suspendCampaigns(true)",
    },
    {
      id: "HP05",
      title: "a snapshot in progress keeps a dropped state in memory",
      find: "if (!heap.isAmple) work.releaseState();",
      replace: "",
    },
    {
      id: "HP06",
      title: "a backup that waits for a restore is forgotten",
      find: "work.resume();",
      replace: "",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/status/status.ts", "runtime/heap", [
    {
      id: "HP07",
      title: "the status reports a snapshot as applied before it is restored",
      find: "group.running?.runner.droppedAt ?? raft?.lastApplied",
      replace: "raft?.lastApplied",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/api/heap-policy.ts", "runtime/heap", [
    {
      id: "HP08",
      title: "garbage makes a follower drop its state",
      find: "Math.min(used, live + unmeasured",
      replace: "Math.max(used, live + unmeasured",
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/migration-budget.ts", "runtime/heap", [
    {
      id: "HP09",
      title: "a migration does not count the copy that it has yet to decode",
      find: "reading.live + this.#remaining()",
      replace: "reading.live + 0 * this.#remaining()",
    },
  ]),
  ...bugsIn("packages/raft/src/platform/process/heap-gauge.ts", "platform/heap-gauge", [
    {
      id: "HP20",
      title: "a collection that is reported late is measured with the garbage made since",
      find: "<= MAX_DELAY_MS",
      replace: "<= MAX_DELAY_MS * 1000",
    },
  ]),
  ...bugsIn("packages/raft/src/runtime/group/peers/greetings.ts", "runtime/heap", [
    {
      id: "HP21",
      title: "a leader chooses a successor that has no state",
      find: "this.#isSuspended ? 0 : group.options.priority",
      replace: "group.options.priority",
    },
    {
      id: "HP24",
      title: "a repeated log position can be overtaken by acknowledgements, and look like a rollback",
      find: 'if (name === peers.connectionTo(member, "main"))',
      replace: 'if (peers.connectionTo(member, "main") !== null)',
    },
  ]),
  ...bugsIn("packages/raft/src/machine/versioned/leader.ts", "machine/initial-state", [
    {
      id: "HP22",
      title: "a command runs although the initial state is not stored",
      find: "if (header.version === 0) return responding",
      replace: "if (header.version < 0) return responding",
    },
    {
      id: "HP23",
      title: "the heap budget abandons an initial state",
      find: "(isPristine ? null :",
      replace: "(isPristine && version < 0 ? null :",
      caughtBy: { file: "runtime/heap" },
    },
  ]),
];
