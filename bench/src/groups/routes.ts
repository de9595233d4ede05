/** Routed calls on five hosts, compared with calls on a replica's node, and with forwarding over HTTP. */
import { freePorts } from "@quorate/test-support";
import { count } from "../markdown.js";
import { median } from "../statistics.js";
import { compare } from "./compare.js";
import { type Member, withCluster } from "./hosts.js";
import type { Calls } from "./route-calls.js";

const HOSTS = ["a", "b", "c", "d", "e"] as const;
const GROUPS = 200;
const ROUND_MS = 2500;
const LANES = 8;
const WATCHES = 10_000;
const FLOOD = { count: 1000, bytes: 2 ** 20 };

type Members = Readonly<Record<(typeof HOSTS)[number], Member>>;

const sum = (values: readonly number[]): number => values.reduce((total, value) => total + value, 0);

/** Creates groups with three replicas each, spread evenly over `hosts`. */
async function place(members: Members, hosts: readonly (keyof Members)[], groups: number): Promise<void> {
  const indexes = Array.from({ length: groups }, (_, index) => index);
  const placeOn = (host: keyof Members, at: number): Promise<void> => {
    const voters = [...hosts, ...hosts].slice(at, at + 3);
    const own = indexes.filter((index) => index % hosts.length === at).map((index) => [`tenant-${index}`, voters] as const);
    return members[host].call("place", own, LANES);
  };
  await Promise.all(hosts.map(placeOn));
}

async function comparisons(members: Members): Promise<string[]> {
  const all = Object.values(members);
  const ports = await freePorts(HOSTS.length);
  const httpPorts = Object.fromEntries(HOSTS.map((host, at) => [host, ports[at] ?? 0]));
  for (const host of HOSTS) await members[host].call("serveHttp", host, httpPorts);
  const writeOnAll = async (calls: Calls, callers: number): Promise<number> =>
    sum((await Promise.all(all.map((member) => member.call("write", calls, callers, ROUND_MS)))).map(({ writes }) => writes));
  const cpuMicros = async (): Promise<number> => sum(await Promise.all(all.map((member) => member.call("cpuMicros"))));

  const foreign = { groups: "foreign", through: "route" } as const;
  const cpu = await compare<Calls>(foreign, { ...foreign, through: "http" }, "µs", async (calls) => {
    const before = await cpuMicros();
    const writes = await writeOnAll(calls, LANES);
    return ((await cpuMicros()) - before) / writes;
  });
  const local = { groups: "local", through: "route" } as const;
  const throughput = await compare<Calls>(local, { ...local, through: "node" }, "per second", async (calls) => {
    return (1000 * (await writeOnAll(calls, 200))) / ROUND_MS;
  });
  const latency = await compare<Calls>(foreign, { groups: "followed", through: "node" }, "µs", async (calls) => {
    const times: number[][] = [];
    for (const member of all) times.push((await member.call("write", calls, 1, ROUND_MS / all.length)).times);
    return 1000 * median(times.flat());
  });
  return [
    `| ${GROUPS} groups on five hosts | Routed | Otherwise | Ratio |`,
    "|---|---|---|---|",
    `| Median latency of a write without a replica, and of one on a follower | ${latency} |`,
    `| CPU time of all hosts per write without a replica, and with \`locate\` and HTTP | ${cpu} |`,
    `| Writes to local replicas with 1,000 callers, and through their nodes | ${throughput} |`,
  ];
}

/** Host e has no replica of the first group. */
async function strain(members: Members): Promise<string[]> {
  const measure = async () => {
    const each = await Promise.all(Object.values(members).map((member) => member.call("strain")));
    return { terms: sum(each.map(({ terms }) => terms)), peakBytes: Math.max(...each.map(({ peakBytes }) => peakBytes)) };
  };
  const row = async (what: string, run: () => Promise<string>): Promise<string> => {
    const before = await measure();
    const result = await run();
    const { terms, peakBytes } = await measure();
    return `| ${what} | ${result} | ${terms - before.terms} | ${count(peakBytes / 2 ** 20)} MiB |`;
  };
  const watches = (many: number): Promise<string> =>
    row(
      `${count(many)} watches`,
      async () => `A write reaches all in ${count(await members.e.call("watch", "tenant-0", many))} ms`,
    );
  return [
    "| Load from one host on one group | Result | New terms | Peak memory of any host |",
    "|---|---|---|---|",
    await watches(WATCHES / 10),
    await watches(WATCHES),
    await row(`${count(FLOOD.count)} queries at once, with results of 1 MiB`, async () => {
      return `${count(await members.e.call("flood", "tenant-0", FLOOD.count, FLOOD.bytes))} served, any others refused`;
    }),
  ];
}

async function memory(members: Members, groups: number): Promise<string> {
  await place(members, ["a", "b", "c", "d"], groups);
  const before = await members.e.call("heap");
  const opened = await members.e.call("writeToForeign", LANES);
  const bytes = ((await members.e.call("heap")) - before) / groups;
  return `Routing once to each of ${count(groups)} groups without a replica opens ${opened} groups, and takes ${count(bytes)} bytes each.`;
}

export async function routeTables(directory: string, foreignGroups: number): Promise<string[]> {
  const tables = await withCluster(directory, HOSTS, { machine: "versioned" }, async (members) => {
    await place(members, HOSTS, GROUPS);
    return [...(await comparisons(members)), "", ...(await strain(members))];
  });
  return [
    ...tables,
    "",
    await withCluster(directory, HOSTS, { machine: "versioned" }, (members) => memory(members, foreignGroups)),
  ];
}
