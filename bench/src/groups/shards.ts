/** Objects in shards, compared with release 0.14.0, in which each object is a group. */
import { setTimeout as pause } from "node:timers/promises";
import { until } from "@quorate/test-support";
import type { Build } from "../against/checkout.js";
import { VERSIONS } from "../libraries/go-cluster.js";
import { count } from "../markdown.js";
import { dragonboatRate, WARM_UP_MS } from "./busy.js";
import { compare } from "./compare.js";
import { HOSTS, READY_WITHIN_MS, withCluster } from "./hosts.js";
import { CALLERS_PER_HOST, fill, onAll, SHOP, type Shop, sum, updateRate } from "./shop.js";

const [FEW, SOME, MANY] = [16, 48, 1000];
const MESSAGES_PER_RELAY = 16;
/** With more callers, the creation of groups is slower. */
const CREATORS_OF_GROUPS = 16;

async function messageRate(shop: Shop, concurrency: number | null, ms: number): Promise<number> {
  await onAll(shop, (member) => member.call("handleRelays", SOME, concurrency));
  const end = Date.now() + ms;
  await shop.a.call("startMessages", SOME, MESSAGES_PER_RELAY, end);
  await pause(Math.max(0, end - Date.now()));
  await until(
    async () => (await shop.a.call("totals")).events === 0,
    () => "the last messages",
    READY_WITHIN_MS,
    100,
  );
  return (1000 * sum(await onAll(shop, (member) => member.call("takePassed")))) / ms;
}

async function rowsOf(ours: Shop, theirs: Shop, carts: number, ms: number): Promise<[string, string][]> {
  const rates = (measure: (shop: Shop) => Promise<number>) => compare(ours, theirs, "per second", measure);
  const rows: [string, string][] = [];
  const both = async (work: (shop: Shop) => Promise<unknown>) => [await work(ours), await work(theirs)];
  await both((shop) => fill(shop, { from: 0, to: SOME, callers: CREATORS_OF_GROUPS }));
  await both((shop) => shop.a.call("startMessages", SOME, 1, 0));
  await both((shop) => updateRate(shop, FEW, WARM_UP_MS));
  rows.push([`Commands to ${FEW} objects`, await rates((shop) => updateRate(shop, FEW, ms))]);
  rows.push([`Commands with a \`key\` to ${SOME} objects`, await rates((shop) => updateRate(shop, SOME, ms, true))]);
  rows.push([`Messages between ${SOME} objects, with \`concurrency: 16\``, await rates((shop) => messageRate(shop, 16, ms))]);
  rows.push(["The same with the default, which keeps them in order here", await rates((shop) => messageRate(shop, null, ms))]);
  const [, theirCost] = await both((shop) => fill(shop, { from: SOME, to: MANY, callers: CREATORS_OF_GROUPS }));
  rows.push([`Commands to ${count(MANY)} objects`, await rates((shop) => updateRate(shop, MANY, ms))]);
  const ourCost = await fill(ours, { from: MANY, to: carts, callers: CALLERS_PER_HOST });
  rows.push([
    `Commands to ${count(carts)} objects here, and ${count(MANY)} there`,
    await rates((shop) => updateRate(shop, shop === ours ? carts : MANY, ms)),
  ]);
  const costs = [ourCost, theirCost as number];
  rows.push([
    "CPU time of a creation, on all hosts",
    `${costs.map((cost) => `${count(cost)} µs`).join(" | ")} | ${(ourCost / (theirCost as number)).toFixed(3)}`,
  ]);
  return rows;
}

export async function shardTable(directory: string, { library }: Build, carts: number, roundMs: number): Promise<string[]> {
  const rows = await withCluster(directory, HOSTS, SHOP, (ours) =>
    withCluster(directory, HOSTS, { ...SHOP, library }, (theirs) => rowsOf(ours, theirs, Math.max(carts, 2 * MANY), roundMs)),
  );
  const dragonboat = await dragonboatRate(directory, MANY);
  return [
    `| Three hosts, ${HOSTS.length * CALLERS_PER_HOST} callers | Shards | 0.14.0, with a group for each object | Ratio |`,
    "|---|---|---|---|",
    ...rows.map(([title, cells]) => `| ${title} | ${cells} |`),
    "",
    dragonboat === null
      ? "Dragonboat was skipped, because Go is not installed."
      : `With a group for each of ${count(MANY)} entities, Dragonboat ${VERSIONS.dragonboat} commits ${count(dragonboat)} commands per second.`,
  ];
}
