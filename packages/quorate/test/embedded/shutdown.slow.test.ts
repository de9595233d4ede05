/** Draining and the failure of a member, with real leases, wherever the member runs. client/drain.test.ts has the details. */
import { once } from "node:events";
import { rmSync } from "node:fs";
import { freePorts, Processes, pause, until } from "@quorate/test-support";
import { connect, type EmbeddedStore, type Lock, openStore, type Store, type StoreError, type StoreOptions } from "quorate";
import { afterAll, test } from "vitest";
import { recordingLogger } from "../client/warnings.js";

const processes = new Processes();
afterAll(() => processes.endAll());

const TTL_MS = 4000;

type Held = Pick<Lock, "signal" | "lost">;

function open(options: Partial<StoreOptions>): Promise<EmbeddedStore> {
  return openStore({ directory: processes.folder(), segmentBytes: 1024 * 1024, logger: recordingLogger(), ...options });
}

/** Runs the function under every recipe, and resolves with its arguments and the promise of the calls. */
async function runEverywhere(
  store: Store,
  ttlMs: number,
  work: (held: Held) => Promise<unknown>,
): Promise<{ readonly holders: readonly Held[]; readonly calls: Promise<unknown> }> {
  const holders: Held[] = [];
  const run = (held: Held): Promise<unknown> => {
    holders.push(held);
    return work(held);
  };
  const calls = Promise.allSettled([
    store.lock("lock", run, { ttlMs }),
    store.semaphore("semaphore", 1, run, { ttlMs }),
    store.once("once", run, { ttlMs }),
    store.lead("lead", run, { ttlMs }),
    store.schedule("job", "* * * * * *", run, { ttlMs }),
  ]);
  await until(
    () => holders.length === 5,
    () => "all five functions to start",
  );
  return { holders, calls };
}

/** The store under test comes first. */
const CHANNELS: readonly [string, () => Promise<Store[]>][] = [
  ["in process", async () => [await open({})]],
  ["thread", async () => [await open({ thread: true })]],
  ["shared, as the owner", () => openShared({})],
  ["shared, not as the owner", async () => (await openShared({})).reverse()],
  [
    "discover",
    async () => {
      const peerAddress = `127.0.0.1:${(await freePorts(1))[0]}`;
      const secret = "a secret that only this test knows";
      return [await open({ discover: async () => [peerAddress], expect: 1, secret, peerAddress })];
    },
  ],
  [
    "connect",
    async () => {
      const server = await open({ listenClient: "127.0.0.1:0" });
      return [connect({ endpoints: server.clientAddress ?? "", logger: recordingLogger() }), server];
    },
  ],
];

async function openShared(options: Partial<StoreOptions>): Promise<EmbeddedStore[]> {
  const all = { directory: processes.folder(), ...options, shared: true };
  return [await open(all), await open(all)];
}

test.concurrent.for(CHANNELS)("%s: work that outlasts its TTL while it stops keeps its lock", async ([, openAll], context) => {
  const { expect, onTestFinished } = context;
  const [store = expect.unreachable(), other] = await openAll();
  onTestFinished(() => other?.close());
  const endings: unknown[] = [];
  await runEverywhere(store, TTL_MS, async ({ signal, lost }) => {
    await once(signal, "abort");
    await pause(TTL_MS + 500);
    await store.put("checkpoint", "saved", { ttlMs: 60_000 });
    endings.push([(signal.reason as StoreError).code, lost.aborted]);
  });
  const successor = other?.lead("lead", () => endings.length > 0);
  await store.close();
  expect(endings).toEqual(Array.from({ length: 5 }, () => ["closed", false]));
  if (other !== undefined) expect([await successor, await other.get("checkpoint")]).toEqual([true, "saved"]);
});

test("an embedded store is not ready while it drains, and waits only for drainTimeoutMs", async ({ expect }) => {
  const logger = recordingLogger();
  const store = await open({ drainTimeoutMs: 50, logger });
  const { signal } = await store.lock("x");
  const closed = store.close();
  expect([store.readiness().ready, signal.aborted]).toEqual([false, true]);
  await closed;
  expect(logger.lines).toContainEqual(expect.objectContaining({ message: expect.stringContaining('lock "x" after 50 ms') }));
});

test.concurrent.for<[string, (options: Partial<StoreOptions>) => Promise<EmbeddedStore[]>]>([
  ["in process", async (options) => [await open(options)]],
  ["thread", async (options) => [await open({ ...options, thread: true })]],
  ["shared, as the owner", openShared],
  ["shared, not as the owner", async (options) => (await openShared(options)).reverse()],
])("%s: holders lose their locks as soon as the directory is deleted", async ([, openAll], { expect, onTestFinished }) => {
  const directory = processes.folder();
  const [store = expect.unreachable(), other] = await openAll({ directory });
  onTestFinished(async () => {
    await Promise.all([store.close(), other?.close()]);
  });
  // These leases outlast the test, so only the failure can end them.
  const lease = await store.lease({ ttlMs: 600_000 });
  const { holders, calls } = await runEverywhere(store, 600_000, ({ signal }) => once(signal, "abort"));

  rmSync(directory, { recursive: true });
  const reason = await store.failed;
  const signals = [lease.signal, ...holders.flatMap(({ signal, lost }) => [signal, lost])];
  for (const signal of signals) expect(signal.reason).toMatchObject({ code: "lost", message: expect.stringContaining(reason) });
  await store.close();
  const lost = { status: "rejected", reason: { code: "lost" } };
  expect(await calls).toMatchObject([lost, lost, lost, {}, {}]);
});
