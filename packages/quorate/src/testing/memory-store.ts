/// <reference lib="esnext.disposable" preserve="true" />
/** A store for unit tests: the real client and member in memory, on a clock that the test advances. */
import { detached, emptyContextReady, numberFrom, TIME } from "@quorate/raft/internal";
import { readStoreOptions, STORE_OPTIONS } from "../client/basics/call-options.js";
import type { MessageLogger } from "../client/basics/log.js";
import {
  type Codec,
  createLog,
  describeValue,
  invalid,
  type Log,
  type Logger,
  logOf,
  Store,
  StoreError,
  text,
} from "../client/index.js";
import { DEFAULT_RUN_WAIT_MS, JobRuns } from "./job-runs.js";
import { MemoryMember } from "./memory-member.js";
import { TestClock } from "./test-clock.js";

/** Options of `openMemoryStore`. */
export interface MemoryStoreOptions<Value = string, Input = Value> {
  /** The time at which the store's clock starts, as a `Date`, an ISO 8601 string or milliseconds since 1970. Default: now. */
  readonly now?: Date | string | number | undefined;
  /** Default `text`. */
  readonly codec?: Codec<Value, Input> | undefined;
  /** Receives the warnings of all clients, such as those about failed jobs. By default, they are process warnings. */
  readonly logger?: Logger | MessageLogger | undefined;
  /** How long `close` waits for running work, as for `openStore`. Default 10,000. */
  readonly drainTimeoutMs?: number | undefined;
  /** How long, in real time, `advance` waits for a job's run that has real I/O or real timers pending. Default 2,000. */
  readonly runWaitMs?: number | undefined;
}

/** A further client of an in-memory store. It stands for another process, and has its own locks, leases and jobs. */
export type MemoryClient<Value = string, Input = Value> = Store<Value, Input> & {
  /**
   * Cuts the client off as if its process had died. It releases nothing, so its locks and leases last until their TTL has passed.
   * Its signals are aborted, and its calls reject with code `closed`.
   *
   * ```ts
   * const worker = store.connect();
   * await worker.lock("report", { ttlMs: 5000 });
   * worker.kill();
   * await store.advance(5000); // the lock is free
   * ```
   */
  kill(): void;
};

/** A store that exists only in memory. Closing it closes all of its clients, and discards the data. */
export type MemoryStore<Value = string, Input = Value> = Store<Value, Input> & {
  /**
   * Advances the store's clock by this many milliseconds, or to this date. Everything that is due on the way happens in order:
   * jobs run, keys expire, and waits time out. Locks and leases of live clients stay held. Jest's or Vitest's fake timers, if
   * they are installed, advance too.
   *
   * ```ts
   * await store.advance(60_000);
   * await store.advance(new Date("2030-01-01T03:00:00Z"));
   * ```
   */
  advance(time: number | Date): Promise<void>;
  /** The time on the store's clock. */
  now(): Date;
  /**
   * Returns another client of the same data, with the same codec.
   *
   * ```ts
   * await store.lock("report");
   * console.log(await store.connect().tryLock("report")); // null
   * ```
   */
  connect(): MemoryClient<Value, Input>;
};

const RULES = { ...STORE_OPTIONS, now: TIME, runWaitMs: numberFrom(0) };

/**
 * Opens an empty store in memory. It uses no files or sockets, and works with real and fake timers.
 *
 * ```ts
 * await using store = await openMemoryStore();
 * await store.put("session", "ann", { ttlMs: 60_000 });
 * await store.advance(60_000);
 * console.log(await store.get("session")); // undefined
 * ```
 */
export function openMemoryStore(options?: MemoryStoreOptions): Promise<MemoryStore>;
export function openMemoryStore<Value, Input = Value>(
  options: MemoryStoreOptions<Value, Input> & { readonly codec: Codec<Value, Input> },
): Promise<MemoryStore<Value, Input>>;
export async function openMemoryStore(given?: MemoryStoreOptions<unknown>): Promise<MemoryStore<unknown>> {
  const options = readStoreOptions("openMemoryStore", RULES, given);
  const { now = Date.now(), codec = text, drainTimeoutMs, runWaitMs = DEFAULT_RUN_WAIT_MS } = options;
  const start = new Date(now).getTime();
  await emptyContextReady;
  const log = logOf(options.logger);
  const clock = new TestClock(start, new JobRuns(runWaitMs, log.warn));
  const member = await detached(() => MemoryMember.open(clock, log.warn));
  const clients = new Set<Store<unknown>>();
  const closeClients = (): Promise<unknown> => Promise.all(Array.from(clients, (client) => client.close()));
  let isClosed = false;
  const store = Store.over(member.connect(), codec, {
    log,
    drainTimeoutMs,
    member: {
      failed: new Promise(() => undefined),
      drain() {
        isClosed = true;
        void closeClients();
      },
      close: () => closeClients().then(() => member.close()),
    },
  });
  let advanced: Promise<unknown> = Promise.resolve();
  return Object.assign(store, {
    advance(time: number | Date): Promise<void> {
      const result = advanced.then(() => clock.advance(durationOf(time, clock.wallMs())));
      advanced = result.catch(() => undefined);
      return result;
    },
    now: () => new Date(clock.wallMs()),
    connect(): MemoryClient<unknown> {
      if (isClosed) throw new StoreError("closed", "the store is closed");
      return connect(member, clients, { codec, log, drainTimeoutMs });
    },
  });
}

function durationOf(time: number | Date, now: number): number {
  // Under fake timers, a date may come from either of two classes.
  const isDate = typeof (time as Date | undefined)?.getTime === "function";
  const ms = isDate ? (time as Date).getTime() - now : time;
  if (typeof ms === "number" && ms >= 0 && !Number.isNaN(new Date(now + ms).getTime())) return Math.ceil(ms);
  const remedy = `pass a number of milliseconds, or a Date after the store's time, which is ${new Date(now).toISOString()}`;
  throw invalid(`advance was given ${describeValue(time)}: ${remedy}`);
}

interface ClientSettings {
  readonly codec: Codec<unknown>;
  readonly log: Log;
  readonly drainTimeoutMs: number | undefined;
}

/** The client is in `clients` until it is closed or killed. */
function connect(member: MemoryMember, clients: Set<Store<unknown>>, settings: ClientSettings): MemoryClient<unknown> {
  const channel = member.connect();
  const log = { ...settings.log };
  const { promise: failed, resolve: fail } = Promise.withResolvers<Error>();
  const client = Store.over(channel, settings.codec, {
    log,
    drainTimeoutMs: settings.drainTimeoutMs,
    member: { failed, drain() {}, close: async () => void clients.delete(client) },
  });
  clients.add(client);
  return Object.assign(client, {
    kill(): void {
      // A dead process reports nothing, and nobody waits for its work.
      Object.assign(
        log,
        createLog(null, () => undefined),
        { failure() {} },
      );
      clients.delete(client);
      channel.close();
      fail(new Error("the client was killed"));
      void failed.then(() => client.close());
    },
  });
}
