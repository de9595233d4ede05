/** Actors that compete for a lock and for a leadership, and record when they held it. */
import type { SeededRandom } from "@quorate/raft/sim";
import type { Leadership, LeadOptions, Store } from "quorate";
import { pick } from "./plan.js";
import { settle, type Workload } from "./workload.js";

/** The shortest that servers grant, so that freezes make holders lose their leases. */
export const SHORT_TTL_MS = 2000;
const PERMITS = 2;

export function startHolders(workload: Workload, client: string, store: Store): void {
  for (const operation of [lock, lead, tryLock, semaphore])
    workload.spawn(`${client}.${operation.name}`, (random) =>
      workload.repeat(
        () => operation(workload, store, random),
        () => random.between(100, 1200),
      ),
    );
}

async function lock(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const name = `${workload.watched}lock`;
  const holdMs = drawHoldMs(random);
  const timeoutMs = random.chance(500) ? pick(random, [0, 500]) : undefined;
  let runs = 0;
  const work = (held: Leadership): Promise<void> => {
    runs += 1;
    return hold(workload, name, held, holdMs);
  };
  const options = { ...drawOptions(workload, random), timeoutMs: workload.isRecovering ? undefined : timeoutMs };
  const { result, message } = await settle(store.lock(name, work, options));
  workload.records.lockCalls.push({
    result,
    message,
    // Read at the end of the run, in case the function starts after the call has settled.
    get runs() {
      return runs;
    },
  });
  return result === "resolved";
}

/** Competes with `lock` for the same name. */
async function tryLock(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const name = `${workload.watched}lock`;
  const { result, value } = await settle(store.tryLock(name, drawOptions(workload, random)));
  await using held = value;
  if (held) await hold(workload, name, held, random.between(0, 40));
  return result === "resolved";
}

/** Starts two callers, so that the clients together ask for more permits than there are. */
async function semaphore(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const name = `${workload.watched}semaphore`;
  const calls = [drawHoldMs(random), random.between(0, 40)].map((holdMs) =>
    settle(store.semaphore(name, PERMITS, (held) => hold(workload, name, held, holdMs, PERMITS), drawOptions(workload, random))),
  );
  return (await Promise.all(calls)).every(({ result }) => result === "resolved");
}

async function lead(workload: Workload, store: Store, random: SeededRandom): Promise<boolean> {
  const name = `${workload.watched}leader`;
  const holdMs = drawHoldMs(random);
  const { result } = await settle(store.lead(name, (held) => hold(workload, name, held, holdMs), drawOptions(workload, random)));
  return result === "resolved";
}

/**
 * An overloaded machine may never manage to renew a short lease, so those calls are aborted when the faults stop. Calls with the
 * default TTL must finish by themselves, including the ones that waited through the faults.
 */
export function drawOptions(workload: Workload, random: SeededRandom): LeadOptions {
  return random.chance(750) && !workload.isRecovering ? { ttlMs: SHORT_TTL_MS, signal: workload.recovery } : {};
}

/** Some holders outlast the TTL, so they overlap with their successor unless the lease is renewed or the signal fires in time. */
function drawHoldMs(random: SeededRandom): number {
  return random.chance(300) ? 2 * SHORT_TTL_MS : random.between(10, 500);
}

export async function hold(
  workload: Workload,
  name: string,
  { token, signal }: Leadership,
  holdMs: number,
  permits = 1,
): Promise<void> {
  if (signal.aborted) return;
  const tenure = { name, token, permits, from: workload.tick(), to: Number.POSITIVE_INFINITY };
  workload.records.tenures.push(tenure);
  const end = (): void => {
    tenure.to = Math.min(tenure.to, workload.tick());
  };
  signal.addEventListener("abort", end, { once: true });
  await workload.think(holdMs);
  end();
}
