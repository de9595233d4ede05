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

const GROUPS = [16, 256, 1000];
/** Dragonboat's default is 16. */
const SHARDS = [1, 2, 4, 16];
const IN_FLIGHT = 1024;
const BYTES = 256;
const WARM_UP_MS = 4000;
const MEASURE_MS = 5000;

type Saturate = Methods["saturate"];

async function commitsPerSecond(hosts: readonly Saturate[], groups: number): Promise<number> {
  const total = async (field: "commits" | "leaders", ms: number): Promise<number> =>
    (await Promise.all(hosts.map((saturate) => saturate(IN_FLIGHT, BYTES, ms)))).reduce((sum, each) => sum + each[field], 0);
  await until(
    async () => (await total("leaders", 0)) === groups,
    () => `${groups} leaders`,
    READY_WITHIN_MS,
    200,
  );
  await total("commits", WARM_UP_MS);
  const start = performance.now();
  return (1000 * (await total("commits", MEASURE_MS))) / (performance.now() - start);
}

function measureQuorate(directory: string, groups: number): Promise<number> {
  return withHosts(directory, { groups, machine: "bytes" }, (members) => {
    const hosts = HOSTS.map(
      (name): Saturate =>
        (...load) =>
          members[name].call("saturate", ...load),
    );
    return commitsPerSecond(hosts, groups);
  });
}

async function measureDragonboat(program: string, parent: string, groups: number, shards: number): Promise<number> {
  const directory = mkdtempSync(join(parent, "dragonboat-"));
  const addresses = (await freePorts(HOSTS.length)).map((port) => `127.0.0.1:${port}`).join();
  const members = HOSTS.map((name, index) => startGoMember(program, [index, join(directory, name), addresses, groups, shards]));
  try {
    const hosts = members.map(
      ({ ask }): Saturate =>
        async (...load) =>
          JSON.parse(await ask(load)) as Awaited<ReturnType<Saturate>>,
    );
    return await commitsPerSecond(hosts, groups);
  } finally {
    await Promise.all(members.map(({ close }) => close()));
    rmSync(directory, { recursive: true, force: true });
  }
}

export async function busyTable(directory: string, rounds: number): Promise<string[]> {
  const program = buildProgram("build-go-groups.mjs", VERSIONS.dragonboat);
  if (program === null) throw new BenchFailure("Dragonboat could not be built: install Go, or pass --rounds 0");
  const lines = [
    `| Busy groups | Quorate, commits per second | Dragonboat ${VERSIONS.dragonboat} | Its shards | Ratio |`,
    "|---|---|---|---|---|",
  ];
  for (const groups of GROUPS) {
    const trials: number[] = [];
    for (const shards of SHARDS) trials.push(await measureDragonboat(program, directory, groups, shards));
    const shards = SHARDS[trials.indexOf(Math.max(...trials))] ?? 1;
    const ours: number[] = [];
    const theirs: number[] = [];
    for (let round = 0; round < rounds; round += 1) {
      ours.push(await measureQuorate(directory, groups));
      theirs.push(await measureDragonboat(program, directory, groups, shards));
    }
    const ratio = (median(ours) / median(theirs)).toFixed(2);
    lines.push(`| ${count(groups)} | ${count(median(ours))} | ${count(median(theirs))} | ${shards} | ${ratio}× |`);
  }
  return lines;
}
