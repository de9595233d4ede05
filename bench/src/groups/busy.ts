/** Commits per second over many busy groups, compared with Dragonboat. */
import { mkdtempSync, rmSync } from "node:fs";
import { join } from "node:path";
import { freePorts, until } from "@quorate/test-support";
import { buildProgram } from "../built-programs.js";
import { BenchFailure } from "../failure.js";
import { startGoMember, VERSIONS } from "../libraries/go-cluster.js";
import { count } from "../markdown.js";
import { median } from "../statistics.js";
import { HOSTS, READY_WITHIN_MS, withHosts } from "./hosts.js";
import type { Methods } from "./member.js";

const GROUPS = [16, 256, 1000, 4000];
/** Dragonboat's default is 16. */
const SHARDS = [1, 2, 4, 16];
const IN_FLIGHT = 1024;
const BYTES = 256;
/** Three Node.js processes on two cores need about this long under full load to compile their code. Dragonboat gets the same time. */
export const WARM_UP_MS = 20_000;
const MEASURE_MS = 5000;

type Saturate = Methods["saturate"];

/** Commits per second at the start of the warm-up, and after it. */
interface Rates {
  readonly fresh: number;
  readonly warm: number;
}

async function commitsPerSecond(hosts: readonly Saturate[], groups: number, warmUpMs: number): Promise<Rates> {
  const total = async (field: "commits" | "leaders", ms: number): Promise<number> =>
    (await Promise.all(hosts.map((saturate) => saturate(IN_FLIGHT, BYTES, ms)))).reduce((sum, each) => sum + each[field], 0);
  await until(
    async () => (await total("leaders", 0)) === groups,
    () => `${groups} leaders`,
    READY_WITHIN_MS,
    200,
  );
  const rate = async (ms: number): Promise<number> => {
    const start = performance.now();
    return (1000 * (await total("commits", ms))) / (performance.now() - start);
  };
  const fresh = await rate(MEASURE_MS);
  await rate(warmUpMs - MEASURE_MS);
  return { fresh, warm: await rate(MEASURE_MS) };
}

function measureQuorate(directory: string, groups: number): Promise<Rates> {
  return withHosts(directory, { groups, machine: "bytes" }, (members) => {
    const hosts = HOSTS.map(
      (name): Saturate =>
        (...load) =>
          members[name].call("saturate", ...load),
    );
    return commitsPerSecond(hosts, groups, WARM_UP_MS);
  });
}

async function measureDragonboat(
  program: string,
  parent: string,
  groups: number,
  shards: number,
  warmUpMs: number,
): Promise<Rates> {
  const directory = mkdtempSync(join(parent, "dragonboat-"));
  const addresses = (await freePorts(HOSTS.length)).map((port) => `127.0.0.1:${port}`).join();
  const members = HOSTS.map((name, index) => startGoMember(program, [index, join(directory, name), addresses, groups, shards]));
  try {
    const hosts = members.map(
      ({ ask }): Saturate =>
        async (...load) =>
          JSON.parse(await ask(load)) as Awaited<ReturnType<Saturate>>,
    );
    return await commitsPerSecond(hosts, groups, warmUpMs);
  } finally {
    await Promise.all(members.map(({ close }) => close()));
    rmSync(directory, { recursive: true, force: true });
  }
}

/** Go is compiled ahead of time, so this search needs no long warm-up. */
async function fastestShards(program: string, directory: string, groups: number): Promise<number> {
  const trials: number[] = [];
  for (const shards of SHARDS) trials.push((await measureDragonboat(program, directory, groups, shards, MEASURE_MS)).warm);
  return SHARDS[trials.indexOf(Math.max(...trials))] ?? 1;
}

const buildDragonboat = (): string | null => buildProgram("build-go-groups.mjs", VERSIONS.dragonboat);

/** Commits per second, or null without Go. */
export async function dragonboatRate(directory: string, groups: number): Promise<number | null> {
  const program = buildDragonboat();
  if (program === null) return null;
  return (await measureDragonboat(program, directory, groups, await fastestShards(program, directory, groups), WARM_UP_MS)).warm;
}

export async function busyTable(directory: string, rounds: number): Promise<string[]> {
  const program = buildDragonboat();
  if (program === null) throw new BenchFailure("Dragonboat could not be built: install Go, or pass --rounds 0");
  const lines = [
    `| Busy groups | Quorate, commits per second | Dragonboat ${VERSIONS.dragonboat} | Its shards | Ratio | Ratio when freshly started |`,
    "|---|---|---|---|---|---|",
  ];
  for (const groups of GROUPS) {
    const shards = await fastestShards(program, directory, groups);
    const ours: Rates[] = [];
    const theirs: Rates[] = [];
    for (let round = 0; round < rounds; round += 1) {
      ours.push(await measureQuorate(directory, groups));
      theirs.push(await measureDragonboat(program, directory, groups, shards, WARM_UP_MS));
    }
    const rateOf = (samples: readonly Rates[], when: keyof Rates): number => median(samples.map((rates) => rates[when]));
    const ratio = (when: keyof Rates): string => `${(rateOf(ours, when) / rateOf(theirs, when)).toFixed(2)}×`;
    const cells = [
      count(groups),
      count(rateOf(ours, "warm")),
      count(rateOf(theirs, "warm")),
      shards,
      ratio("warm"),
      ratio("fresh"),
    ];
    lines.push(`| ${cells.join(" | ")} |`);
  }
  return lines;
}
