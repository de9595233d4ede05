/** A Node.js application that takes locks or writes keys through one client library, as its parent orders. */
import { setTimeout as sleep } from "node:timers/promises";
import { ExecutionError, Redlock } from "@sesamecare-oss/redlock";
import { Etcd3 } from "etcd3";
import { Redis } from "ioredis";
import { Pool } from "pg";
import type * as Quorate from "quorate";

export interface ClientOrder {
  readonly library: "quorate" | "etcd3" | "redlock" | "pg";
  /** The URL of Quorate's main module. */
  readonly module: string;
  /** If set, the process embeds this member of a cluster, whose peer ports are `ports`. */
  readonly member: { readonly place: number; readonly directory: string } | undefined;
  readonly ports: readonly number[];
  readonly password: string | undefined;
  /** Callers of `sharedLock` use one name, and those of `lock` a name each. */
  readonly operation: "lock" | "sharedLock" | "put";
  readonly callers: number;
  readonly forMs: number;
}

export interface ClientReport {
  readonly operations: number;
  readonly seconds: number;
  readonly failure?: string;
}

type Client = Readonly<Record<"lock" | "put", (name: string) => PromiseLike<unknown>>>;

const VALUE = "v".repeat(256);
/** Redlock has no default. This is the one of Quorate. */
const LOCK_TTL_MS = 10_000;

/** An advisory lock belongs to its connection, so the caller keeps that connection until it has released the lock. */
async function advisoryLock(pool: Pool, name: string): Promise<void> {
  const connection = await pool.connect();
  try {
    await connection.query({ name: "lock", text: "SELECT pg_advisory_lock(hashtextextended($1, 0))", values: [name] });
    await connection.query({ name: "unlock", text: "SELECT pg_advisory_unlock(hashtextextended($1, 0))", values: [name] });
  } finally {
    connection.release();
  }
}

/**
 * Between its own retries, the library keeps the keys that a failed attempt has set on a minority of the servers. Competing
 * processes then block each other for the whole TTL. A failed `acquire` deletes them, so this retries it, with the library's delays.
 */
async function redisLock(redlock: Redlock, name: string): Promise<unknown> {
  const { retryDelay, retryJitter } = redlock.settings;
  for (;;) {
    const lock = await redlock.acquire([name], LOCK_TTL_MS, { retryCount: 0 }).catch((error: unknown) => {
      if (!(error instanceof ExecutionError)) throw error;
    });
    if (lock !== undefined) return await lock.release();
    await sleep(retryDelay + (2 * Math.random() - 1) * retryJitter);
  }
}

async function open({ library, module, member, ports, password, callers }: ClientOrder): Promise<Client> {
  const endpoints = ports.map((port) => `127.0.0.1:${port}`);
  if (library === "quorate") {
    const { connect, openStore } = (await import(module)) as typeof Quorate;
    const cluster = endpoints.map((address, index) => ({ name: `m${index}`, address }));
    const store =
      member === undefined
        ? connect({ endpoints })
        : await openStore({ name: `m${member.place}`, directory: member.directory, cluster });
    return { lock: async (name) => (await store.lock(name)).release(), put: (key) => store.put(key, VALUE) };
  }
  if (library === "etcd3") {
    const etcd = new Etcd3({ hosts: endpoints });
    return { lock: async (name) => (await etcd.lock(name).acquire()).release(), put: (key) => etcd.put(key).value(VALUE).exec() };
  }
  if (library === "pg") {
    const address = { host: "127.0.0.1", port: ports[0], user: "bench", password, database: "postgres" };
    const pool = new Pool({ ...address, max: callers, idleTimeoutMillis: 0 });
    return {
      lock: (name) => advisoryLock(pool, name),
      put: () => Promise.reject(new Error("only PostgreSQL's locks are measured")),
    };
  }
  const redlock = new Redlock(ports.map((port) => new Redis(port, "127.0.0.1")));
  return {
    lock: (name) => redisLock(redlock, name),
    put: () => Promise.reject(new Error("Redlock stores no values")),
  };
}

let client: Client | null = null;
let keys = 0;

async function run(order: ClientOrder): Promise<ClientReport> {
  client ??= await open(order);
  const { lock, put } = client;
  const operate = {
    lock: (caller: number) => lock(`lock-${process.pid}-${caller}`),
    sharedLock: () => lock("lock"),
    put: () => put(`key-${keys++}`),
  }[order.operation];
  const begun = performance.now();
  let operations = 0;
  const call = async (_: unknown, caller: number): Promise<void> => {
    while (performance.now() - begun < order.forMs) {
      await operate(caller);
      operations += 1;
    }
  };
  await Promise.all(Array.from({ length: order.callers }, call));
  return { operations, seconds: (performance.now() - begun) / 1000 };
}

process.on("message", (order: ClientOrder | "exit") => {
  if (order === "exit") process.exit(0);
  void run(order)
    .catch((error: unknown): ClientReport => ({ operations: 0, seconds: 0, failure: String(error) }))
    .then((report) => process.send?.(report));
});
process.on("disconnect", () => process.exit(0));
