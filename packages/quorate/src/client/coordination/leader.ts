/** Reads and observes the leader of an election, which is the holder of the lock with that name. */
import {
  asDetached,
  candidatesOf,
  isCandidate,
  type KeyValue,
  leaseOfCandidate,
  type ResponseHeader,
  SortOrder,
  SortTarget,
} from "../../protocol/index.js";
import { hasCode } from "../basics/errors.js";
import type { Calls, RequestOptions } from "../calls/calls.js";
import { readPages } from "../data/entries.js";
import { keyBytes, keyText } from "../data/keys.js";
import { range } from "../data/kv.js";
import { untilChanged } from "../data/watch/until-changed.js";
import type { LockContext } from "./context.js";
import { isRevoked, POLL_MS } from "./own-key.js";

/** The leader of an election. */
export interface Leader {
  /** The `value` option that the leader passed to `lead`, or "" if it passed none. */
  readonly value: string;
  /** The leader's fencing token. */
  readonly token: number;
}

/** Options of `store.observeLeader`. */
export type ObserveOptions = Pick<RequestOptions, "signal">;

export async function readLeader(calls: Calls, name: string, options: RequestOptions): Promise<Leader | undefined> {
  return toLeader((await findHolder(calls, keyBytes(name), options)).holder);
}

export async function* observeLeader(
  { calls, watches, callers }: LockContext,
  name: string,
  { signal }: ObserveOptions,
): AsyncGenerator<Leader | undefined, void> {
  const nameBytes = keyBytes(name);
  let previous: Leader | undefined | null = null;
  const admission = callers.admission();
  using either = admission.link(signal);
  try {
    for (;;) {
      admission.check();
      const { header, holder } = await findHolder(calls, nameBytes, {
        signal: either.signal,
        timeoutMs: Number.POSITIVE_INFINITY,
      });
      admission.check();
      calls.check(signal);
      const leader = toLeader(holder);
      if (previous === null || leader?.token !== previous?.token || leader?.value !== previous?.value) yield leader;
      previous = leader;
      const isDetached = holder !== undefined && !isCandidate(nameBytes, holder);
      await untilChanged(
        watches,
        holder?.key ?? candidatesOf(nameBytes),
        header,
        either.signal,
        isDetached ? POLL_MS : undefined,
      );
    }
  } catch (error) {
    if (!(admission.isOver() && (hasCode(error, "closed") || hasCode(error, "aborted")))) throw error;
  }
}

function toLeader(holder: KeyValue | undefined): Leader | undefined {
  return holder && { value: keyText(holder.value), token: holder.createRevision };
}

async function findHolder(
  calls: Calls,
  name: Uint8Array,
  options: RequestOptions,
): Promise<{ readonly header: ResponseHeader; readonly holder: KeyValue | undefined }> {
  for (;;) {
    const byAge = { ...candidatesOf(name), sortOrder: SortOrder.ASCEND, sortTarget: SortTarget.CREATE, limit: 1 };
    const { header, response } = await range(calls, byAge, options);
    const [oldest] = response.kvs;
    if (oldest === undefined || isCandidate(name, oldest)) return { header, holder: oldest };
    try {
      return { header, holder: await findHolderAmongDataKeys(calls, name, header.revision, options) };
    } catch (error) {
      if (!hasCode(error, "compacted")) throw error;
    }
  }
}

/** As for waiters, a key that was rewritten without its lease counts as long as that lease exists. */
async function findHolderAmongDataKeys(
  calls: Calls,
  name: Uint8Array,
  revision: number,
  options: RequestOptions,
): Promise<KeyValue | undefined> {
  const named: KeyValue[] = [];
  for await (const { keyValues } of readPages(calls, candidatesOf(name), options, revision))
    named.push(...keyValues.filter(({ key }) => leaseOfCandidate(name, key) !== null));
  for (const each of named.sort((a, b) => a.createRevision - b.createRevision)) {
    const detached = asDetached(name, each);
    if (detached === null ? isCandidate(name, each) : !(await isRevoked(calls, detached.lease, options))) return each;
  }
  return undefined;
}
