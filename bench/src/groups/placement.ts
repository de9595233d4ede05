/** A cluster with placement grows from three hosts to six, and retires one, while host a routes writes to all its groups. */
import { setTimeout as pause } from "node:timers/promises";
import { until } from "@quorate/test-support";
import { count } from "../markdown.js";
import { type Member, withCluster } from "./hosts.js";

const [ORIGINAL, ADDED] = [["a", "b", "c"] as const, ["d", "e", "f"] as const];
export const ALL = [...ORIGINAL, ...ADDED];
const REPLICAS = 3;
const SETTLES_WITHIN_MS = 3_600_000;
export const BASELINE_MS = 15_000;
/** A new host gets its leaders after 20 election timeouts, and a former member closes a group after ten. */
const CALM_MS = 25_000;

type Name = (typeof ALL)[number];
type Members = Readonly<Record<Name, Member>>;

export function settled({ a }: Members, hosts: number): Promise<void> {
  return until(
    () => a.call("isSettledOn", hosts),
    () => `the groups to settle on ${hosts} hosts`,
    SETTLES_WITHIN_MS,
    250,
  );
}

const sharesOf = (members: Members) => Promise.all(ALL.map((name) => members[name].call("share")));
const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Waits until the leaders have stopped moving. */
export async function calm(members: Members): Promise<void> {
  for (let [before, after] = ["", "unknown"]; before !== after;) {
    await pause(CALM_MS);
    [before, after] = [after, (await sharesOf(members)).map(({ leaders }) => leaders).join()];
  }
}

/** A row of the first table. */
export async function underLoad({ a }: Members, perSecond: number, title: string, work: () => Promise<unknown>): Promise<string> {
  await a.call("startRouting", perSecond);
  const start = performance.now();
  await work();
  const seconds = (performance.now() - start) / 1000;
  const { calls, failures, p50, p99 } = await a.call("stopRouting");
  for (const message of new Set(failures)) process.stderr.write(`${title}: ${message}\n`);
  return `| ${title} | ${count(seconds)} s | ${failures.length} of ${count(calls)} | ${count(p50)} / ${count(p99)} ms |`;
}

function spreadOf(values: readonly number[]): string {
  const mean = sum(values) / values.length;
  const deviation = Math.max(...values.map((value) => Math.abs(value / mean - 1)));
  return `${count(Math.min(...values))} to ${count(Math.max(...values))} (within ${(deviation * 100).toFixed(1)}%)`;
}

/** Host a is left out, because it also holds the callers. */
async function heapRatio({ b, d }: Members): Promise<string> {
  const [original, added] = [await b.call("heap"), await d.call("heap")];
  return `${(original / added).toFixed(2)} (${count(original / 2 ** 20)} / ${count(added / 2 ** 20)} MiB)`;
}

export function placementTables(directory: string, groups: number, perSecond: number): Promise<string[]> {
  const settings = { machine: "versioned", placement: { replicas: REPLICAS }, initialHosts: ORIGINAL.length } as const;
  return withCluster(directory, ALL, settings, async (members, start) => {
    const { a } = members;
    await settled(members, ORIGINAL.length);
    await a.call("create", groups);
    await settled(members, ORIGINAL.length);
    const before = await sharesOf(members);
    const phases = [await underLoad(members, perSecond, "Three hosts", () => pause(BASELINE_MS))];
    const grow = async (): Promise<void> => {
      await a.call("addHosts", await Promise.all(ADDED.map((name) => members[name].call("identity"))));
      await settled(members, ALL.length);
    };
    phases.push(await underLoad(members, perSecond, "Growing to six, until no group has to move", grow));
    phases.push(await underLoad(members, perSecond, "Afterwards, until the leaders are calm", () => calm(members)));

    const shares = await sharesOf(members);
    const moves = sum(shares.map(({ arrivals }) => arrivals)) - sum(before.map(({ arrivals }) => arrivals));
    const necessary = sum(shares.slice(ORIGINAL.length).map(({ replicas }) => replicas));
    const heaps = [await heapRatio(members)];
    for (const name of ["b", "d"] as const) {
      await members[name].call("close").then(() => members[name].kill());
      await start(name);
      await settled(members, ALL.length);
    }
    await calm(members);
    heaps.push(await heapRatio(members));

    const retire = (): Promise<void> => a.call("retire", "f").then(() => settled(members, ALL.length - 1));
    phases.push(await underLoad(members, perSecond, "Retiring a live host", retire));
    const spreads = [shares.map(({ replicas }) => replicas), shares.map(({ leaders }) => leaders)].map(spreadOf);
    return [
      `| ${count(groups)} placed groups, ${count(perSecond)} routed writes per second | Time | Failed calls | Median / p99 |`,
      "|---|---|---|---|",
      ...phases,
      "",
      "| After growing: replicas per host | Leaders per host | Moves / necessary moves | Heap of an original / a new host | After a restart |",
      "|---|---|---|---|---|",
      `| ${[...spreads, `${(moves / necessary).toFixed(2)} (${count(moves)} / ${count(necessary)})`, ...heaps].join(" | ")} |`,
    ];
  });
}
