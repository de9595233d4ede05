/**
 * `npm run bench -- calls`: the JavaScript function calls that one put costs on three servers. A lightly loaded server runs mostly
 * unoptimized code, so this count determines its CPU time. Unlike a timing, it is steady enough to reveal a regression of a few percent.
 */
import { existsSync, mkdirSync, readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { setTimeout as pause } from "node:timers/promises";
import { LAST_RELEASE, until } from "@quorate/test-support";
import { Etcd3 } from "etcd3";
import { type Build, thisBuild, withBuild } from "./against/checkout.js";
import type { Counts } from "./calls/counter.js";
import { BenchFailure } from "./failure.js";
import { openServers } from "./grpc/servers.js";
import { runBench } from "./one-table.js";

/** Single rounds differ by 6%, which is twice the limit. */
const ROUNDS = 15;
const PUTS_PER_ROUND = 150;
/**
 * Puts that follow each other within 10 ms share their commit notices (steady-writes.ts), so their count would depend on the speed
 * of the machine. With this pause, every put pays for its own notices.
 */
const PAUSE_MS = 12;
/** The baseline has a few puts instead of none, because some timers stop while nothing is written. */
const BASELINE_PUTS = 12;
const BASELINE_PAUSE_MS = 80;
const SETTLE_MS = 1000;
const VALUE = "v".repeat(256);
const SHOWN_FUNCTIONS = 15;

/** Each server's counts since the previous call. */
function takeCounts(pids: readonly number[], directory: string): Promise<Counts[]> {
  const take = async (pid: number): Promise<Counts> => {
    const file = join(directory, String(pid));
    process.kill(pid, "SIGUSR2");
    await until(
      () => existsSync(file),
      () => `process ${pid} to write its call counts`,
    );
    const counts = JSON.parse(readFileSync(file, "utf8")) as Counts;
    rmSync(file);
    return counts;
  };
  return Promise.all(pids.map(take));
}

/**
 * Timers and heartbeats run in proportion to the elapsed time. Subtracting the baseline, scaled to the same duration, cancels their
 * calls, and leaves those of the additional puts.
 */
function callsPerPut(loaded: readonly Counts[], baselines: readonly Counts[]): Map<string, number> {
  const perPut = new Map<string, number>();
  const add = ({ calls }: Counts, weight: number): void => {
    for (const [name, count] of calls) perPut.set(name, (perPut.get(name) ?? 0) + count * weight);
  };
  for (const [server, counts] of loaded.entries()) {
    const baseline = baselines[server] as Counts;
    const scale = counts.ms / baseline.ms;
    const puts = PUTS_PER_ROUND - scale * BASELINE_PUTS;
    add(counts, 1 / puts);
    add(baseline, -scale / puts);
  }
  return perPut;
}

function totalOf(calls: ReadonlyMap<string, number>): number {
  return Math.round([...calls.values()].reduce((sum, count) => sum + count, 0));
}

/** Starts three servers of a build. Each call of `measure` runs one round. */
async function startServers({ program }: Build, directory: string) {
  mkdirSync(directory);
  const counter = new URL(`./calls/counter.js?directory=${encodeURIComponent(directory)}`, import.meta.url);
  const cluster = await openServers("quorate", directory, { program, execArgv: ["--import", counter.href] });
  // The puts go to each member in turn, so the count does not depend on which member leads.
  const clients = cluster.ports.map((port) => new Etcd3({ hosts: `127.0.0.1:${port}` }));
  let keys = 0;
  const write = async (puts: number, pauseMs: number): Promise<void> => {
    for (const end = keys + puts; keys < end; keys += 1) {
      await clients[keys % clients.length]?.put(String(keys).padStart(32, "0")).value(VALUE);
      await pause(pauseMs);
    }
  };
  return {
    async measure(): Promise<Map<string, number>> {
      const { pids } = await cluster.leader();
      // Connecting, waking up and the servers' startup tasks are not counted.
      await write(30, 0);
      await pause(SETTLE_MS);
      await takeCounts(pids, directory);
      await write(PUTS_PER_ROUND, PAUSE_MS);
      const loaded = await takeCounts(pids, directory);
      await write(BASELINE_PUTS, BASELINE_PAUSE_MS);
      return callsPerPut(loaded, await takeCounts(pids, directory));
    },
    async [Symbol.asyncDispose](): Promise<void> {
      for (const client of clients) client.close();
      await cluster.close();
    },
  };
}

/** The median ignores a round with an election. */
function medianOf(rounds: readonly Map<string, number>[]): Map<string, number> {
  return rounds.toSorted((a, b) => totalOf(a) - totalOf(b))[Math.floor(ROUNDS / 2)] ?? new Map<string, number>();
}

async function compare(release: Build, directory: string, limit: number): Promise<string[]> {
  await using ours = await startServers(thisBuild, join(directory, "ours"));
  await using theirs = await startServers(release, join(directory, "theirs"));
  const [ourRounds, theirRounds]: [Map<string, number>[], Map<string, number>[]] = [[], []];
  while (ourRounds.length < ROUNDS) {
    ourRounds.push(await ours.measure());
    theirRounds.push(await theirs.measure());
  }
  const [now, before] = [medianOf(ourRounds), medianOf(theirRounds)];
  const added = Array.from(now, ([name, calls]) => [name, calls - (before.get(name) ?? 0)] as const).sort(
    ([, a], [, b]) => b - a,
  );
  const percent = 100 * (totalOf(now) / totalOf(before) - 1);
  const lines = [
    ...added.slice(0, SHOWN_FUNCTIONS).map(([name, calls]) => `${`+${calls.toFixed(1)}`.padStart(7)} ${name}`),
    "",
    `this build: ${totalOf(now)} calls per put on three servers (median of ${ourRounds.map(totalOf).join(", ")})`,
    `${release.name}: ${totalOf(before)} (median of ${theirRounds.map(totalOf).join(", ")})`,
    `difference: ${percent.toFixed(1)}%, with a limit of ${limit}%`,
  ];
  if (!(percent <= limit)) throw new BenchFailure(`a put makes too many function calls:\n${lines.join("\n")}`);
  return lines;
}

await runBench({
  name: "calls",
  about: "Counts the JavaScript function calls per put on three servers, and fails if they exceed those of the last release.",
  numbers: { limit: { meaning: "the tolerated increase, in percent", standard: 3, low: 0, high: 1000 } },
  printsOnly: true,
  measure: ({ limit }, { directory }) => withBuild(LAST_RELEASE, (release) => compare(release, directory, limit)),
});
