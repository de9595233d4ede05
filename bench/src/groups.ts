/** `npm run bench -- groups`: many Raft groups, when they are idle, when they are busy, when a host is lost, on 15 hosts, and while they move. */
import { backupTable } from "./groups/backups.js";
import { busyTable } from "./groups/busy.js";
import { erasureTables } from "./groups/erasure.js";
import { hostLossTable } from "./groups/host-loss.js";
import { idleTable } from "./groups/idle.js";
import { objectTable } from "./groups/objects.js";
import { placementTables } from "./groups/placement.js";
import { routeTables } from "./groups/routes.js";
import { scaleOutTable } from "./groups/scale-out.js";
import { runBench } from "./one-table.js";

await runBench({
  name: "groups",
  about:
    "Many Raft groups: their cost when idle, their throughput compared with Dragonboat, the loss of a host, scaling out, routes, objects, placement and erasure.",
  numbers: {
    groups: { meaning: "the number of idle groups, or 0 to skip them", standard: 1000, low: 0, high: 2000 },
    seconds: { meaning: "how long idle groups are measured", standard: 20, low: 1, high: 600 },
    rounds: { meaning: "measurements of busy groups, or 0 to skip them", standard: 3, low: 0, high: 20 },
    "loss-groups": {
      meaning: "the most groups with which a host is lost, or 0 to skip that",
      standard: 10_000,
      low: 0,
      high: 10_000,
    },
    "spread-groups": {
      meaning: "the number of groups on 15 hosts, or 0 to skip them. The default needs about 12 GiB of memory",
      standard: 30_000,
      low: 0,
      high: 50_000,
    },
    "routed-groups": {
      meaning: "the number of groups that one host routes to, for its memory, or 0 to skip all measurements of routes",
      standard: 10_000,
      low: 0,
      high: 10_000,
    },
    "object-ms": {
      meaning: "the length of a round of commands to objects, or 0 to skip objects",
      standard: 2500,
      low: 0,
      high: 60_000,
    },
    "placed-groups": {
      meaning: "the number of groups that move from three hosts to six, or 0 to skip that",
      standard: 3000,
      low: 0,
      high: 10_000,
    },
    "purged-groups": {
      meaning: "the number of small groups that six hosts purge, or 0 to skip that",
      standard: 3000,
      low: 0,
      high: 10_000,
    },
    "backed-up-groups": {
      meaning: "the number of small groups that six hosts back up and restore, or 0 to skip that",
      standard: 3000,
      low: 0,
      high: 10_000,
    },
    "large-mib": { meaning: "the size of one large group among them, in MiB", standard: 100, low: 0, high: 500 },
    "routed-writes": {
      meaning: "the writes per second while groups move, are purged or are backed up",
      standard: 100,
      low: 1,
      high: 10_000,
    },
  },
  async measure(numbers, { directory }) {
    const {
      groups,
      seconds,
      rounds,
      "loss-groups": lossGroups,
      "spread-groups": spreadGroups,
      "routed-groups": routedGroups,
      "placed-groups": placedGroups,
      "purged-groups": purgedGroups,
      "backed-up-groups": backedUpGroups,
    } = numbers;
    const busy = rounds === 0 ? [] : [...(await busyTable(directory, rounds)), ""];
    const hostLoss = lossGroups === 0 ? [] : [...(await hostLossTable(directory, lossGroups)), ""];
    const scaleOut = spreadGroups === 0 ? [] : [...(await scaleOutTable(directory, spreadGroups)), ""];
    const routed = routedGroups === 0 ? [] : [...(await routeTables(directory, routedGroups)), ""];
    const objects = numbers["object-ms"] === 0 ? [] : [...(await objectTable(directory, numbers["object-ms"])), ""];
    const placed = placedGroups === 0 ? [] : [...(await placementTables(directory, placedGroups, numbers["routed-writes"])), ""];
    const purged =
      purgedGroups === 0
        ? []
        : [...(await erasureTables(directory, purgedGroups, numbers["large-mib"], numbers["routed-writes"])), ""];
    const backedUp =
      backedUpGroups === 0
        ? []
        : [...(await backupTable(directory, backedUpGroups, numbers["large-mib"], numbers["routed-writes"])), ""];
    const idle = groups === 0 ? [] : [...(await idleTable(directory, groups, seconds)), ""];
    return [...busy, ...hostLoss, ...scaleOut, ...routed, ...objects, ...placed, ...purged, ...backedUp, ...idle].slice(0, -1);
  },
});
