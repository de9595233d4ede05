/** Actors that write, and record what each call reported. */
import type { SeededRandom } from "@quorate/raft/sim";
import type { RequestOptions, Store } from "quorate";
import { pick } from "./plan.js";
import { abbreviate, type Effect, type Write } from "./records.js";
import { type Settled, settle, type Workload } from "./workload.js";

/** Together, these exceed the send and receive buffers of a loopback connection. */
const BULK_WRITES = 10;
const BULK_BYTES = 1_000_000;

interface Call {
  readonly workload: Workload;
  readonly store: Store;
  readonly key: string;
  /** Unique within the seed. */
  readonly id: string;
  /** The ID, sometimes padded to span several frames. */
  readonly value: string;
  readonly options: () => RequestOptions;
}

export function startWriters(workload: Workload, client: string, store: Store): void {
  for (const operation of [put, putWithTtl, putAndDelete, compareAndSwap, transact]) {
    const name = `${client}.${operation.name}`;
    let count = 0;
    workload.spawn(name, (random) =>
      workload.repeat(
        () => {
          const id = `${name}.${++count}`;
          const value = id.padEnd(random.chance(30) ? 40_000 : 0);
          const key = pick(random, [workload.hotKey, `${workload.data}a`, `${workload.data}b`, `${workload.data}c`]);
          return operation({ workload, store, key, id, value, options: drawOptions(random, workload) });
        },
        () => random.between(200, 1800),
      ),
    );
  }
}

/** Short timeouts and aborts make the client give up at arbitrary points of a call. */
export function drawOptions(random: SeededRandom, workload: Workload): () => RequestOptions {
  const timeoutMs = pick(random, [5, 300, 2000, 2000, 10_000]);
  const abortMs = random.chance(100) ? random.below(30) : null;
  if (workload.isRecovering) return () => ({});
  return () => ({ timeoutMs, signal: abortMs === null ? undefined : AbortSignal.timeout(abortMs) });
}

export async function writeBulk(workload: Workload, store: Store): Promise<void> {
  const calls = Array.from({ length: BULK_WRITES }, (_, index) => {
    const id = `bulk.${index}`;
    return put({ workload, store, key: `${workload.root}${id}`, id, value: id.padEnd(BULK_BYTES), options: () => ({}) });
  });
  await Promise.all(calls);
}

/** Returns whether the call resolved. */
function record(
  workload: Workload,
  write: Pick<Write, "method" | "effects" | "condition">,
  { result, value, message }: Settled<unknown>,
): boolean {
  const revision = typeof value === "number" ? value : undefined;
  const isDeclined = value === null || value === false;
  const effects = write.effects.map((effect) => ({ key: effect.key, value: effect.value && abbreviate(effect.value) }));
  const condition = write.condition && { ...write.condition, value: write.condition.value && abbreviate(write.condition.value) };
  workload.records.writes.push({ ...write, effects, condition, result: isDeclined ? "declined" : result, revision, message });
  workload.acknowledged = Math.max(workload.acknowledged, revision ?? 0);
  return result === "resolved";
}

async function put({ workload, store, key, value, options }: Call): Promise<boolean> {
  return record(workload, { method: "put", effects: [{ key, value }] }, await settle(store.put(key, value, options())));
}

/** The key outlives the seed, so its expiry never appears in the history. */
function putWithTtl(call: Call): Promise<boolean> {
  return put({ ...call, options: () => ({ ...call.options(), ttlMs: 86_400_000 }) });
}

/** A deletion carries no value, so it gets a key of its own to be identifiable in the history. */
async function putAndDelete(call: Call): Promise<boolean> {
  const { workload, store, id, options } = call;
  const key = `${workload.data}${id}`;
  if (!(await put({ ...call, key }))) return false;
  return record(workload, { method: "delete", effects: [{ key, value: undefined }] }, await settle(store.delete(key, options())));
}

async function compareAndSwap({ workload, store, key, value, options }: Call): Promise<boolean> {
  const { result, value: entry } = await settle(store.entry(key, options()));
  if (result !== "resolved") return false;
  const settled = await settle(store.compareAndSwap(key, entry?.revision ?? 0, value, options()));
  const condition = { key, value: entry?.value };
  return record(workload, { method: "compareAndSwap", effects: [{ key, value }], condition }, settled);
}

async function transact({ workload, store, key, value, options }: Call): Promise<boolean> {
  const effects = [key, `${workload.data}left`, `${workload.data}right`].map((each) => ({ key: each, value }));
  let condition: Effect | undefined;
  const call = store.transact(async (transaction) => {
    condition = { key, value: await transaction.get(key) };
    for (const effect of effects) transaction.put(effect.key, value);
  }, options());
  const settled = await settle(call);
  return record(workload, { method: "transact", effects, condition }, settled);
}
