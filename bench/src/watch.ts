/**
 * `npm run bench -- watch`: how many events a second reach the watchers of one key, from etcd and from Quorate's server, in turns. All
 * watchers share a stream, or each has its own.
 */
import { join } from "node:path";
import { openServers, type ServerCluster, type ServerKind } from "./grpc/servers.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";
import { type WatchRate, watchRate } from "./watch/load.js";

/** Before those that count: our servers compile their code while they run. */
const WARM_UP_ROUNDS = 2;

const perSecond = (rates: readonly number[]): string => Math.round(median(rates)).toLocaleString("en");

await runBench({
  name: "watch",
  about: "Events a second that reach the watchers of one key, from the leader of three; etcd's and Quorate's in turns.",
  hasProfiles: true,
  printsOnly: true,
  numbers: {
    watchers: { meaning: "watchers of the key", standard: 100, low: 1, high: 1000 },
    puts: { meaning: "puts of each measurement", standard: 20_000, low: 100, high: 100_000 },
    outstanding: { meaning: "puts that wait for their answer at any moment", standard: 1000, low: 1, high: 1000 },
    rounds: { meaning: "how often everything is measured; medians are shown", standard: 5, low: 1, high: 100 },
  },
  async measure({ watchers, puts, outstanding, rounds }, { directory, facts, execArgv }) {
    const kinds: readonly ServerKind[] = facts.etcd === null ? ["quorate"] : ["etcd", "quorate"];
    const clusters: ServerCluster[] = [];
    const rates = new Map<string, WatchRate[]>();
    try {
      for (const kind of kinds) clusters.push(await openServers(kind, join(directory, kind), { execArgv }));
      for (let round = -WARM_UP_ROUNDS; round < rounds; round += 1) {
        for (const streams of new Set([1, watchers])) {
          for (const cluster of clusters) {
            const { port } = await cluster.leader();
            const rate = await watchRate({ port, watchers, streams, puts, outstanding });
            if (round >= 0) rates.set(`${streams} ${cluster.kind}`, [...(rates.get(`${streams} ${cluster.kind}`) ?? []), rate]);
            process.stderr.write(`${cluster.kind}, ${streams} streams: ${Math.round(rate.eventsPerSecond)} events a second\n`);
          }
        }
      }
    } finally {
      for (const cluster of clusters) await cluster.close();
    }
    const row = ([name, all]: readonly [string, readonly WatchRate[]]): string => {
      const [streams, kind] = name.split(" ");
      const events = perSecond(all.map(({ eventsPerSecond }) => eventsPerSecond));
      const answered = perSecond(all.map(({ putsPerSecond }) => putsPerSecond));
      return `| ${watchers} on ${streams} | ${kind === "etcd" ? "etcd" : "Quorate"} | ${events} | ${answered} |`;
    };
    return [
      "| watchers on streams | server | events/s | puts/s |",
      "| --- | --- | --- | --- |",
      ...Array.from(rates, row),
      ...(facts.etcd === null ? ["", "etcd was left out: it is not installed (Debian: etcd-server)."] : []),
    ];
  },
});
