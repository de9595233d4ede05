/** Locks and puts from a Node.js application: `connect()` or `openStore()` on Quorate, `etcd3` on etcd, Redlock on Redis, and `pg` on PostgreSQL. */
import { mkdtempSync } from "node:fs";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { ForkedNode } from "../forked-node.js";
import type { ClientOrder, ClientReport } from "./client-process.js";
import { openPostgres } from "./postgres.js";
import { openRedis } from "./redis.js";
import {
  openCluster,
  SERVERS,
  type Servers,
  type Setup,
  type System,
  startCpuClock,
  type Workload,
  withEach,
} from "./workload.js";

const CLIENT = new URL("./client-process.js", import.meta.url);
const WARM_UP_MS = 2000;
/** An embedded member runs far more code than a client, so V8 takes longer to optimize it. */
const EMBEDDED_WARM_UP_MS = 6000;
const ROUND_MS = 5000;

async function openServersOf(system: System, setup: Setup): Promise<Servers & Pick<ClientOrder, "library">> {
  if (system === "redis") return { ...(await openRedis(setup.directory)), library: "redlock" };
  if (system === "postgres") return { ...(await openPostgres(setup.postgres)), library: "pg" };
  const cluster = await openCluster(system, setup);
  const { pids } = await cluster.leader();
  return { ...cluster, pids: () => pids, library: system === "quorate" ? "quorate" : "etcd3" };
}

interface Load extends Pick<ClientOrder, "operation" | "callers"> {
  readonly id: string;
  readonly title: string;
  /** If set, all three processes make calls at once. Otherwise, one does, and each round uses the next. */
  readonly isEverywhere?: boolean;
}

/** With `isEmbedded`, there are three application processes, and Quorate runs inside them. */
async function open(system: System, setup: Setup, isEmbedded: boolean) {
  const hasMembers = isEmbedded && system === "quorate";
  const servers = hasMembers ? null : await openServersOf(system, setup);
  const { library, ports, password } = servers ?? { library: "quorate", ports: await freePorts(3), password: undefined };
  const module = new URL("index.js", setup.installed).href;
  const apps = Array.from({ length: isEmbedded ? 3 : 1 }, (_, place) => ({
    node: new ForkedNode<ClientOrder | "exit", ClientReport>(library, CLIENT, setup.execArgv, ({ failure }) => failure),
    member: hasMembers ? { place, directory: mkdtempSync(join(setup.directory, "embedded-")) } : undefined,
  }));
  return {
    system,
    async run({ operation, callers, isEverywhere = false }: Load, forMs: number, round: number) {
      const serverCpu = startCpuClock(servers?.pids() ?? []);
      const clientCpu = startCpuClock(apps.map(({ node }) => node.pid));
      const order = { library, module, ports, password, operation, callers, forMs };
      const active = apps.filter((_, index) => isEverywhere || index === round % apps.length);
      const reports = await Promise.all(active.map(({ node, member }) => node.request({ ...order, member })));
      const operations = reports.reduce((sum, each) => sum + each.operations, 0);
      const seconds = Math.max(...reports.map((each) => each.seconds));
      return { value: operations / seconds, serverMicros: serverCpu() / operations, clientMicros: clientCpu() / operations };
    },
    async close() {
      await Promise.all(apps.map(({ node }) => node.shutDown("exit", 5000)));
      await servers?.close();
    },
  };
}

function workload(systems: readonly System[], isEmbedded: boolean, loads: readonly Load[]): Workload {
  return {
    rows: loads.map(({ id, title }) => ({ id, title, unit: "/s" })),
    systems,
    run: (available, setup) =>
      withEach(
        available,
        (system) => open(system, setup, isEmbedded),
        async (all) => {
          for (const load of loads.filter(({ id }) => setup.rows.has(id))) {
            const able = all.filter(({ system }) => load.operation !== "put" || SERVERS.some((each) => each === system));
            for (const each of able)
              await each.run({ ...load, isEverywhere: true }, isEmbedded ? EMBEDDED_WARM_UP_MS : WARM_UP_MS, 0);
            for (let round = 0; round < setup.rounds; round += 1)
              for (const each of able) setup.record(load.id, each.system, await each.run(load, ROUND_MS, round));
          }
        },
      ),
  };
}

const LOCKS: readonly System[] = [...SERVERS, "redis", "postgres"];

export const NODE_CLIENTS: readonly Workload[] = [
  workload(LOCKS, false, [{ id: "lock-1", title: "Lock and release, 1 caller", operation: "lock", callers: 1 }]),
  workload(LOCKS, false, [
    { id: "lock-64", title: "Lock and release, 64 callers, distinct names", operation: "lock", callers: 64 },
  ]),
  workload(SERVERS, false, [{ id: "connect-64", title: "Puts from Node.js, 64 callers", operation: "put", callers: 64 }]),
  workload(["quorate", "redis"], true, [
    { id: "embedded-lock", title: "Embedded: lock and release, 1 caller", operation: "lock", callers: 1 },
    { id: "embedded-crowd", title: "Embedded: one lock, 16 callers in one process", operation: "sharedLock", callers: 16 },
    { id: "embedded-shared", title: "Embedded: one lock, 3 processes", operation: "sharedLock", callers: 1, isEverywhere: true },
    // The locks are judged against this row, so it comes last, when V8 is warmest.
    { id: "embedded-put", title: "Embedded: puts, 1 caller", operation: "put", callers: 1 },
  ]),
];
