/** `npm run bench -- groups`: many Raft groups, when they are idle, when they are busy, when a host is lost, on 15 hosts, and while they move. */
import { withBuild } from "./against/checkout.js";
import { backupTable } from "./groups/backups.js";
import { busyTable } from "./groups/busy.js";
import { erasureTables } from "./groups/erasure.js";
import { hostLossTable } from "./groups/host-loss.js";
import { idleTable } from "./groups/idle.js";
import { largeShopTable } from "./groups/large-shop.js";
import { placementTables } from "./groups/placement.js";
import { routeTables } from "./groups/routes.js";
import { scaleOutTable } from "./groups/scale-out.js";
import { shardTable } from "./groups/shards.js";
import { runBench, type Table } from "./one-table.js";

/** Release 0.14.0. A directory with a built checkout saves building it. */
const LAST_WITHOUT_SHARDS = process.env["BENCH_RELEASE"] ?? "58434681";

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
      meaning: "the length of a round of commands to objects",
      standard: 2500,
      low: 100,
      high: 60_000,
    },
    "compared-carts": {
      meaning: "the most objects in the comparison with release 0.14.0, or 0 to skip it. BENCH_RELEASE may name a built checkout",
      standard: 1_000_000,
      low: 0,
      high: 10_000_000,
    },
    carts: {
      meaning: "the number of objects in the first large shop, or 0 to skip it",
      standard: 1_000_000,
      low: 0,
      high: 10_000_000,
    },
    "more-carts": {
      meaning: "the number of objects in the second, or 0 to skip it. The default needs about 12 GiB of memory",
      standard: 10_000_000,
      low: 0,
      high: 100_000_000,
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
    const { "large-mib": largeMiB, "routed-writes": perSecond, "object-ms": roundMs } = numbers;
    const shops = [numbers.carts, numbers["more-carts"]].filter((carts) => carts > 0);
    const parts: [name: string, size: number, measure: (size: number) => Promise<Table>][] = [
      ["busy", numbers.rounds, (rounds) => busyTable(directory, rounds)],
      ["host-loss", numbers["loss-groups"], (groups) => hostLossTable(directory, groups)],
      ["scale-out", numbers["spread-groups"], (groups) => scaleOutTable(directory, groups)],
      ["routes", numbers["routed-groups"], (groups) => routeTables(directory, groups)],
      [
        "shards",
        numbers["compared-carts"],
        (carts) => withBuild(LAST_WITHOUT_SHARDS, (build) => shardTable(directory, build, carts, roundMs)),
      ],
      ["large-shop", shops.length, () => largeShopTable(directory, shops, perSecond)],
      ["placement", numbers["placed-groups"], (groups) => placementTables(directory, groups, perSecond)],
      ["erasure", numbers["purged-groups"], (groups) => erasureTables(directory, groups, largeMiB, perSecond)],
      ["backups", numbers["backed-up-groups"], (groups) => backupTable(directory, groups, largeMiB, perSecond)],
      ["idle", numbers.groups, (groups) => idleTable(directory, groups, numbers.seconds)],
    ];
    const tables = new Map<string, Table>();
    for (const [name, size, measure] of parts) if (size > 0) tables.set(`groups/${name}`, await measure(size));
    return tables;
  },
});
