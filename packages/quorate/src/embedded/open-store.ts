/** Opens an embedded store: starts or finds its cluster member, and connects a Store to it. */
import { abortedBy, type Codec, type Log, logOf, Store, StoreError, text } from "../client/index.js";
import type { Readiness } from "../server/index.js";
import { openInProcess } from "./in-process-member.js";
import type { Member, StoreNode } from "./member.js";
import { checkStoreOptions, memberOptionsOf, type StoreOptions } from "./options.js";
import { reuseStore, type StoreFor } from "./reuse.js";

/** A store whose cluster member runs in this process or, with `shared`, in a process that uses the same directory. */
export type EmbeddedStore<Value = string, Input = Value> = Store<Value, Input> & {
  /**
   * The member's Raft node. With `thread` or `shared`, `status()` returns a recent copy. With `waitUntilReady: false`, reading
   * this property throws until the node has started.
   */
  readonly node: StoreNode;
  /** The host:port on which the member serves clients, or null if it has no client port. */
  readonly clientAddress: string | null;
  /**
   * Resolves with the reason if the member fails or is removed from the cluster, and stays pending otherwise. The store's
   * leases and locks are lost at that moment. Close the store when it resolves.
   */
  readonly failed: Promise<string>;
  /** Resolves when the store is ready for the first time. Rejects if the member fails or the store is closed before that. */
  readonly ready: Promise<void>;
  /**
   * Whether the store is ready now, and if not, what it is waiting for. It sends no request, so a probe can call it at any rate.
   *
   * ```ts
   * const { ready, reason } = store.readiness();
   * ```
   */
  readiness(): Readiness;
  /**
   * Resolves with the metrics of the member and of all jobs, in Prometheus's text format. Needs the option `metrics` or `listenClient`.
   *
   * ```ts
   * response.end(await store.metrics());
   * ```
   */
  metrics(): Promise<string>;
};

const WARN_AFTER_MS = 5000;
const JOB_METRICS_MS = 1000;
const CLOSED: Readiness = { ready: false, reason: "the store is closed" };

/** Documented in ../index.ts, which loads this module on first use. */
export async function openStore(given: StoreOptions<unknown>): Promise<EmbeddedStore<unknown>> {
  const options = checkStoreOptions(given);
  // `open` rejects a directory that is not a path.
  if (options.reuse === true && typeof options.directory === "string") return await reuseStore(options, open);
  return (await open(options))(options.codec);
}

async function open(options: StoreOptions<unknown>, onClosed?: () => void): Promise<StoreFor<EmbeddedStore<unknown>>> {
  const log = logOf(options.logger);
  const placement = { shared: options.shared === true, thread: options.thread === true };
  const member =
    placement.shared || placement.thread
      ? await (await import("./hosted-member.js")).openHosted(memberOptionsOf(options), placement, log)
      : await openInProcess(memberOptionsOf(options), log);
  const closed = new AbortController();
  const startFailure = Promise.race([member.ready.then(() => null), member.failed]);
  const store = Store.over(member.channel, options.codec ?? (text as Codec<unknown>), {
    log,
    drainTimeoutMs: options.drainTimeoutMs,
    member: { failed: member.failed, startFailure, drain: () => closed.abort(), close: () => member.close().finally(onClosed) },
    replacesByName: options.reuse === true,
  });
  const ready = untilReady(store, member, { signal: options.signal, closed: closed.signal, log });
  // An application that only polls `readiness()` must not get an unhandled rejection.
  ready.catch(() => undefined);
  if (options.waitUntilReady !== false) {
    await ready.catch(async (error: unknown) => {
      await store.close();
      throw error;
    });
  } else {
    // The application may never await `ready` or `failed`.
    void startFailure.then((error) => error !== null && log.failure("the store could not start", error, {}));
  }
  const parts = {
    ready,
    failed: member.failed.then(({ message }) => message),
    readiness: () => (closed.signal.aborted ? CLOSED : member.readiness()),
    // The member's metrics matter most while it is starting or has failed, when the jobs cannot be read.
    metrics: async () => (await member.metrics()) + (await store.jobMetrics({ timeoutMs: JOB_METRICS_MS }).catch(() => "")),
  };
  const embed = (view: Store<unknown>): EmbeddedStore<unknown> =>
    Object.defineProperties(Object.assign(view, parts), {
      node: { get: () => member.node(), configurable: true },
      clientAddress: { get: () => member.clientAddress(), enumerable: true, configurable: true },
    }) as EmbeddedStore<unknown>;
  const embedded = embed(store);
  return (codec) => (codec === options.codec ? embedded : embed(store.as(codec ?? (text as Codec<unknown>))));
}

interface Wait {
  readonly signal: AbortSignal | undefined;
  readonly closed: AbortSignal;
  readonly log: Log;
}

/** Waits until the member is ready and serves reads. If that takes long, a warning says what the member is waiting for. */
async function untilReady(store: Store<unknown>, member: Member, { signal, closed, log }: Wait): Promise<void> {
  const explain = (): void =>
    log.warn(`the store is still waiting for its cluster: ${member.readiness().reason ?? "it does not serve reads yet"}`);
  const timer = setTimeout(explain, WARN_AFTER_MS);
  const over = new AbortController();
  const interruption = new Promise<never>((_, reject) => {
    const abort = (): void => reject(abortedBy(signal?.reason));
    if (signal?.aborted === true) abort();
    signal?.addEventListener("abort", abort, { signal: over.signal });
    closed.addEventListener("abort", () => reject(new StoreError("closed", "the store is closed")));
    void member.failed.then(reject);
  });
  const served = member.ready.then(() => store.revision({ signal: over.signal, timeoutMs: Number.POSITIVE_INFINITY }));
  try {
    await Promise.race([served, interruption]);
  } finally {
    clearTimeout(timer);
    over.abort();
  }
}
