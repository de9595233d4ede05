/**
 * Creates and closes the state that all views of a store share. Closing keeps the leases alive until running work has stopped or
 * `drainTimeoutMs` has passed, and closes an embedded member last, because the earlier phases still make calls.
 */
import type { StoreError } from "./basics/errors.js";
import { type Log, PROCESS_LOG } from "./basics/log.js";
import { Calls } from "./calls/calls.js";
import { Counters } from "./data/counter.js";
import { createJobContext, type JobContext } from "./jobs/context.js";
import type { Channel } from "./transport/channel.js";

/** What the store needs to know about a cluster member that was opened for it. */
interface EmbeddedMember {
  readonly failed: Promise<Error>;
  /** Resolves with the error if the member fails before it is first ready, and otherwise with null. */
  readonly startFailure?: Promise<StoreError | null>;
  /** Called when the store starts to close. The member must keep serving until `close`. */
  drain(): void;
  close(): Promise<void>;
}

export interface StoreSettings {
  readonly log?: Log;
  readonly drainTimeoutMs?: number | undefined;
  readonly member?: EmbeddedMember;
  readonly replacesByName?: boolean;
}

/** Shared by all views of a store. */
export interface Shared extends JobContext {
  readonly counters: Counters;
  readonly member: EmbeddedMember | undefined;
  closed: Promise<void> | null;
}

export function openShared(
  channel: Channel,
  { log = PROCESS_LOG, drainTimeoutMs, member, replacesByName }: StoreSettings,
): Shared {
  const calls = new Calls(channel, log, drainTimeoutMs);
  const jobs = createJobContext(calls, replacesByName);
  const context = { ...jobs, counters: new Counters(calls, jobs.expiring) };
  // The holders must not work on until their TTL has passed. If the directory was deleted, a new cluster may already be using it.
  void member?.failed.then(({ message }) => {
    calls.hasMemberFailed = true;
    context.leases.abandon(`the lease is lost, because the member failed: ${message}`);
  });
  void member?.startFailure?.then((error) => {
    calls.startFailure = error;
  });
  return { ...context, member, closed: null };
}

/** See `Store.close`. */
export function closeShared(shared: Shared): Promise<void> {
  // The promise is stored first, because an abort listener may call `close` again.
  shared.closed ??= Promise.resolve().then(() => closeAll(shared));
  shared.member?.drain();
  shared.calls.drain.begin();
  return shared.closed;
}

async function closeAll({ calls, leases, member }: Shared): Promise<void> {
  await calls.drain.finish(calls.clock);
  calls.beginToClose();
  leases.lose();
  await leases.releaseAll();
  await calls.close();
  await member?.close();
}
