/** `npm run bench -- groups`: many Raft groups on three hosts, when they are idle, when they are busy, and when a host is lost. */
import { busyTable } from "./groups/busy.js";
import { hostLossTable } from "./groups/host-loss.js";
import { idleTable } from "./groups/idle.js";
import { runBench } from "./one-table.js";

await runBench({
  name: "groups",
  about:
    "Many Raft groups on three hosts: their cost when idle, their throughput compared with Dragonboat, and the loss of a host.",
  numbers: {
    groups: { meaning: "the number of idle groups", standard: 1000, low: 1, high: 2000 },
    seconds: { meaning: "how long idle groups are measured", standard: 20, low: 1, high: 600 },
    rounds: { meaning: "measurements of busy groups, or 0 to skip them", standard: 3, low: 0, high: 20 },
    "loss-groups": {
      meaning: "the most groups with which a host is lost, or 0 to skip that",
      standard: 10_000,
      low: 0,
      high: 10_000,
    },
  },
  async measure({ groups, seconds, rounds, "loss-groups": lossGroups }, { directory }) {
    const busy = rounds === 0 ? [] : [...(await busyTable(directory, rounds)), ""];
    const hostLoss = lossGroups === 0 ? [] : [...(await hostLossTable(directory, lossGroups)), ""];
    return [...busy, ...hostLoss, ...(await idleTable(directory, groups, seconds))];
  },
});
