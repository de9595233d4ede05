/**
 * Determines who holds a lock when ordinary data is also stored under the lock's name.
 *
 * The search is a generator that yields read-only transactions and receives their responses, so that the client and the server's
 * lock service can share it. It errs on the side of waiting, because mistaking a holder's key for data would grant the lock
 * twice.
 */

import { MAX_TXN_OPS } from "../kv/checks.js";
import type { KeyValue, TxnRequest, TxnResponse } from "../kv/messages.js";
import { hasVersion, isNotAttachedTo, rangeOp, txnRequest } from "../kv/operations.js";
import type { Decoded, ResponseHeader } from "../kv/response-codec.js";
import { candidatesOf, isCandidate, leaseOfCandidate, turnOf, turnQuestion } from "./candidates.js";

export type Search<Result> = Generator<TxnRequest, Result, Decoded<TxnResponse>>;

/**
 * A key that is named like a candidate, but was overwritten without its lease. It may belong to a holder as long as that lease
 * exists.
 */
export interface DetachedKey {
  readonly key: Uint8Array;
  readonly lease: bigint;
}

export type SearchedTurn = { readonly header: ResponseHeader } & (
  | { readonly is: "over" }
  | { readonly is: "waits"; readonly for: Uint8Array }
  /** No older candidate is left. It is this candidate's turn unless the lease of one of these keys still exists. */
  | { readonly is: "next"; readonly detached: readonly DetachedKey[] }
);

/** Two comparisons for each key must fit into a transaction. */
const KEYS_PER_CHECK = MAX_TXN_OPS / 2;

/**
 * Takes a single request in the usual case. If data keys hide the preceding candidate, it takes time linear in the number of keys
 * under the name.
 */
export function* searchingTurn(name: Uint8Array, key: Uint8Array, token: number): Search<SearchedTurn> {
  const first = yield turnQuestion(name, key, token);
  const turn = turnOf(first, name, token);
  if (turn.is === "now") return { is: "next", detached: [], header: first.header };
  if (turn.is !== "unknown") return { ...turn, header: first.header };

  const older = rangeOp({ ...candidatesOf(name), maxCreateRevision: token - 1, keysOnly: true });
  const listing = yield txnRequest({ success: [older, rangeOp({ key, keysOnly: true })] });
  const { header } = listing;
  const [listed = [], [own] = []] = keyValuesOf(listing);
  if (own?.createRevision !== token) return { is: "over", header };
  const named = listed.filter((each) => leaseOfCandidate(name, each.key) !== null);
  // etcd 3.7 omits the lease from `keys_only` responses. The candidate's own key shows whether this server does.
  const keys = own.lease === 0n ? yield* readingLeases(name, named) : named;

  const youngest = keys
    .filter((each) => isCandidate(name, each))
    .reduce<KeyValue | null>((last, each) => (last === null || each.createRevision > last.createRevision ? each : last), null);
  if (youngest !== null) return { is: "waits", for: youngest.key, header };
  return { is: "next", detached: keys.flatMap((each) => asDetached(name, each) ?? []), header };
}

/** Returns null if the key is a candidate or is certainly data. The first version of a candidate's key always has its lease. */
export function asDetached(name: Uint8Array, keyValue: KeyValue): DetachedKey | null {
  const lease = leaseOfCandidate(name, keyValue.key);
  return lease === null || lease === keyValue.lease || keyValue.version === 1 ? null : { key: keyValue.key, lease };
}

/** Fills in the leases that a `keys_only` listing omitted. Comparisons rule out ordinary data without transferring its values. */
function* readingLeases(name: Uint8Array, listed: readonly KeyValue[]): Search<readonly KeyValue[]> {
  const keys: KeyValue[] = [];
  for (let start = 0; start < listed.length; start += KEYS_PER_CHECK) {
    const batch = listed.slice(start, start + KEYS_PER_CHECK);
    const compare = batch.flatMap(({ key, version }) => [
      isNotAttachedTo(key, leaseOfCandidate(name, key) ?? 0n),
      hasVersion(key, version),
    ]);
    const checked = yield txnRequest({ compare, failure: batch.map(({ key }) => rangeOp({ key })) });
    if (checked.response.succeeded) keys.push(...batch);
    // Ignore a key that was deleted and recreated since the listing, because it is newer than the searching candidate.
    else
      keys.push(
        ...keyValuesOf(checked).flatMap((found, index) =>
          found.filter((each) => each.createRevision === batch[index]?.createRevision),
        ),
      );
  }
  return keys;
}

function keyValuesOf({ response }: Decoded<TxnResponse>): readonly (readonly KeyValue[])[] {
  return response.responses.map((each) => (each.kind === "range" ? each.response.kvs : []));
}
