/** `npm run bench -- auth`: what authentication costs a cluster's put throughput. */
import { randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { BenchFailure } from "./failure.js";
import { termAt } from "./grpc/client.js";
import { type GrpcResult, runPuts } from "./grpc/load.js";
import { openServers, type ServerCluster } from "./grpc/servers.js";
import { count } from "./markdown.js";
import { runBench } from "./one-table.js";
import { median } from "./statistics.js";

const STREAMS = 64;
const WRITERS = 16;
const BURST_CLIENTS = 100;
const BURST_MS = 5000;
const PASSWORD = "a password";

interface Row {
  readonly label: string;
  readonly cluster: ServerCluster;
  readonly token: string | undefined;
  readonly results: GrpcResult[];
}

async function post(port: number, path: string, request: object): Promise<{ readonly token?: string }> {
  const response = await fetch(`http://127.0.0.1:${port}/v3/auth/${path}`, { method: "POST", body: JSON.stringify(request) });
  if (!response.ok) throw new BenchFailure(`${path} failed: ${await response.text()}`);
  return (await response.json()) as { readonly token?: string };
}

async function logIn(port: number, name: string): Promise<string | undefined> {
  return (await post(port, "authenticate", { name, password: PASSWORD })).token;
}

/** Adds a user with up to ten roles, which have this many permissions in total. One of them allows the benchmark's key. */
async function addUser(port: number, name: string, permissions: number): Promise<void> {
  const roles = Array.from({ length: Math.min(10, permissions) }, (_, place) => `${name}${place}`);
  await post(port, "user/add", { name, password: PASSWORD });
  for (const role of roles) {
    await post(port, "role/add", { name: role });
    await post(port, "user/grant", { user: name, role });
  }
  let next = 0;
  const grant = async (): Promise<void> => {
    for (let place = next++; place < permissions; place = next++) {
      const perm = { permType: "READWRITE", key: btoa(place === 0 ? "bench" : `b/${place}`) };
      await post(port, "role/grant", { name: roles[place % roles.length], perm });
    }
  };
  await Promise.all(Array.from({ length: WRITERS }, grant));
}

/** Finding the leader needs a token afterwards, so the result remembers the current one. */
async function enable(cluster: ServerCluster, permissions: number): Promise<ServerCluster> {
  const leader = await cluster.leader();
  await post(leader.port, "user/add", { name: "root", password: PASSWORD });
  await post(leader.port, "user/grant", { user: "root", role: "root" });
  await addUser(leader.port, "app", permissions);
  await post(leader.port, "enable", {});
  return { ...cluster, leader: () => Promise.resolve(leader) };
}

async function measure(directory: string, turns: number, permissions: number): Promise<string[]> {
  const keyFile = join(directory, "jwt.key");
  writeFileSync(keyFile, randomBytes(32));
  const clusters: ServerCluster[] = [];
  try {
    // Each row has its own cluster, because a cluster slows down as its history grows.
    for (const words of [[], [], [], ["--jwt-algorithm", "HS256", "--jwt-private-key-file", keyFile]])
      clusters.push(await openServers("quorate", join(directory, `cluster${clusters.length}`), { words }));
    const [open, second, third, fourth] = clusters as [ServerCluster, ServerCluster, ServerCluster, ServerCluster];
    const [simple, large, jwt] = [await enable(second, 1), await enable(third, permissions), await enable(fourth, 1)];
    const rowOf = async (label: string, cluster: ServerCluster, user?: string): Promise<Row> => {
      const token = user === undefined ? undefined : await logIn((await cluster.leader()).port, user);
      return { label, cluster, token, results: [] };
    };
    const rows = [
      await rowOf("disabled", open),
      await rowOf("simple token", simple, "app"),
      await rowOf(`simple token, ${count(permissions)} permissions`, large, "app"),
      await rowOf("JSON Web Token", jwt, "app"),
    ];
    // Turn 0 is the warm-up. The order alternates, so that drift affects all rows alike.
    for (let turn = 0; turn <= turns; turn += 1)
      for (const { cluster, token, results } of turn % 2 === 0 ? rows : rows.toReversed()) {
        const result = await runPuts(cluster, STREAMS, { ...load(directory, 1000), token });
        if (turn > 0) results.push(result);
      }
    return [...table(rows), "", await burst(simple, directory)];
  } finally {
    await Promise.all(clusters.map((cluster) => cluster.close()));
  }
}

function load(directory: string, measureMs: number): Parameters<typeof runPuts>[2] {
  return { payloadBytes: 16, warmUpMs: 100, measureMs, connections: 4, directory };
}

function table(rows: readonly Row[]): string[] {
  const baseline = rows[0]?.results ?? [];
  const cpuOf = ({ cpuMicrosPerPut }: GrpcResult): number => cpuMicrosPerPut.reduce((sum, each) => sum + each);
  return [
    "| Authentication | Puts/s, median | Ratio, median of turns | CPU per put, all members |",
    "| --- | --- | --- | --- |",
    ...rows.map(({ label, results }) => {
      const rate = median(results.map(({ putsPerSecond }) => putsPerSecond));
      const ratio = median(results.map(({ putsPerSecond }, turn) => putsPerSecond / (baseline[turn]?.putsPerSecond ?? 0)));
      return `| ${label} | ${count(rate)} | ${ratio.toFixed(2)} | ${median(results.map(cpuOf)).toFixed(1)} µs |`;
    }),
  ];
}

/** One client writes while many log in at the leader. */
async function burst(cluster: ServerCluster, directory: string): Promise<string> {
  const { port } = await cluster.leader();
  const token = await logIn(port, "app");
  const writing = (): Promise<GrpcResult> => runPuts(cluster, 1, { ...load(directory, BURST_MS), token });
  const calm = await writing();
  const termBefore = await termAt(port, token);
  const startedAt = performance.now();
  let logins = 0;
  const keepLoggingIn = async (): Promise<void> => {
    for (; performance.now() - startedAt < BURST_MS; logins += 1) await logIn(port, "app");
  };
  const [busy] = await Promise.all([writing(), ...Array.from({ length: BURST_CLIENTS }, keepLoggingIn)]);
  const rate = (1000 * logins) / (performance.now() - startedAt);
  const elections = (await termAt(port, token)) - termBefore;
  const [before, during] = [calm, busy].map(({ p99Micros }) => (p99Micros / 1000).toFixed(1));
  return (
    `With ${BURST_CLIENTS} clients logging in continuously, the leader completed ${count(rate)} logins/s and there were ` +
    `${elections} elections. The 99th percentile of another client's puts was ${during} ms, against ${before} ms without logins.`
  );
}

await runBench({
  name: "auth",
  about: "Measures put throughput without and with authentication, and the effect of a burst of logins.",
  numbers: {
    turns: { meaning: "one-second measurements of each row", standard: 31, low: 1, high: 40 },
    permissions: { meaning: "permissions of the user with many", standard: 10_000, low: 1, high: 100_000 },
  },
  measure: ({ turns, permissions }, { directory }) => measure(directory, turns, permissions),
});
