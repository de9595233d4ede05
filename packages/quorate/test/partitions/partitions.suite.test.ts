/**
 * Partitions the network between real servers, in several topologies and for several durations, while clients compete for a few
 * keys. After each partition, all servers must catch up quickly, however long it lasted. The whole history must be linearizable.
 * On request, etcd is measured in the same way.
 *
 * `npm run suite -- partitions` creates the namespaces, and sets CUTS and CUTS_RESULTS, the file for the measurements.
 */
import { appendFileSync } from "node:fs";
import { Processes, pause } from "@quorate/test-support";
import { afterEach, expect, test } from "vitest";
import { History } from "../e2e/history.js";
import { judge } from "../e2e/judge.js";
import { Workload } from "../e2e/workload.js";
import { Cluster, type Kind } from "./cluster.js";
import { Network } from "./network.js";
import { SHAPES, type ShapeName } from "./shapes.js";
import { Watch } from "./watch.js";

interface Plan {
  readonly kinds: readonly Kind[];
  readonly cuts: readonly { readonly shape: ShapeName; readonly seconds: number }[];
}

const PLAN: Plan = JSON.parse(process.env["CUTS"] ?? '{ "kinds": [], "cuts": [] }');
/**
 * Catching up takes about a second. A 13-second partition exposes a connection that waits for TCP to retransmit, which happens
 * after 12.6 and 25.4 seconds.
 */
const LEVEL_WITHIN_MS = 8000;
/** The pause between two partitions, so that each starts with a stable cluster. */
const QUIET_MS = 2000;

let processes = new Processes();
afterEach(async () => {
  await processes.endAll();
  processes = new Processes();
});

for (const kind of PLAN.kinds) {
  for (const servers of [3, 5]) {
    const cuts = PLAN.cuts.filter(({ shape }) => SHAPES[shape].servers === servers);
    if (cuts.length === 0) continue;
    const seconds = cuts.reduce((sum, cut) => sum + cut.seconds, 0);
    const timeout = 300_000 + 1000 * seconds + 60_000 * cuts.length;
    test(`${kind}, ${servers} servers, ${cuts.length} partitions`, { timeout }, async () => {
      const network = new Network(["a", "b", "c", "d", "e"].slice(0, servers));
      const cluster = new Cluster(kind, network, processes);
      try {
        await run(kind, network, cluster, cuts);
      } finally {
        cluster.close();
        await processes.endAll();
        network.remove();
      }
    });
  }
}

async function run(kind: Kind, network: Network, cluster: Cluster, cuts: Plan["cuts"]): Promise<void> {
  await cluster.leader();
  const history = new History();
  const workload = new Workload({ endpoints: cluster.endpoints, clients: 4, keys: 4, history, random: Math.random });
  const watch = new Watch(cluster.endpoints);
  workload.start();
  const late: string[] = [];
  for (const { shape, seconds } of cuts) {
    await pause(QUIET_MS);
    // Keys of its own for each cut: the effort of judging a key grows with what stays open on it.
    workload.nextRound();
    const { title, pairs } = SHAPES[shape];
    const leader = await cluster.leader();
    watch.begin();
    network.cut(
      pairs(
        leader,
        cluster.names.filter((name) => name !== leader),
      ),
    );
    await pause(seconds * 1000);
    network.heal();
    const levelMs = Math.round(await watch.level());
    note({ kind, title, seconds, levelMs, pauseMs: Math.round(watch.longestPauseMs) });
    if (levelMs > LEVEL_WITHIN_MS) late.push(`${title} for ${seconds} s: level after ${levelMs} ms`);
  }
  await watch.stop();
  await workload.stop();
  cluster.checkAlive();
  // etcd is here to be compared with, and not to be tested.
  if (kind === "etcd") return;
  expect((await judge(history, cluster)).slice(0, 20)).toEqual([]);
  expect(late).toEqual([]);
  console.log(`${history.acknowledged} acknowledged, ${history.unknown} of unknown outcome, ${history.size} operations`);
}

function note(result: Readonly<Record<string, string | number>>): void {
  const line = JSON.stringify(result);
  console.log(line);
  const file = process.env["CUTS_RESULTS"];
  if (file !== undefined) appendFileSync(file, `${line}\n`);
}
