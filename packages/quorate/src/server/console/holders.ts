/**
 * Lists locks and leases from this member's own copy. Every lock key is attached to a lease, so locks are found
 * through the lease table, at a cost that does not depend on the number of other keys.
 */
import { setImmediate } from "node:timers";
import type { Backend } from "../../api/index.js";
import { begin } from "../../api/long-reads.js";
import type { InnerCall } from "../../api/pipeline/inner-call.js";
import {
  type Contender,
  deleteOp,
  groupLocks,
  HOLDERS_PREFIX,
  hasHolderRecords,
  holderRecordKey,
  isAtRevision,
  type KeyValue,
  MAX_TXN_OPS,
  parseHolderRecord,
  rangeOp,
} from "../../protocol/index.js";
import { keyFromBytes, keyToBytes } from "../../protocol/keys.js";
import { type KvMachine, type Lease, STEP_KEYS, type Steps, sorting } from "../../store/index.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";
import type { Readable } from "./readable.js";
import { txn } from "./store-calls.js";
import { excerptOf, shortened, text } from "./text.js";
import type { ContenderRow, Holders, LeaseRow, Listing, LockRow } from "./wire.js";

const MAX_ROWS = 100;
const MAX_CONTENDERS = 20;
const SCAN_TIMEOUT_MS = 10_000;

interface Scan {
  /** The keys of each lock, by its name. Both have one character per byte. */
  readonly queues: ReadonlyMap<string, readonly string[]>;
  readonly names: readonly string[];
  readonly leases: Listing<LeaseRow>;
}

/**
 * Lists the locks whose name contains `filter`, and the leases whose ID or keys do. A whole lease ID finds its locks.
 * Keys that the caller may not read affect neither the rows nor the totals.
 */
export async function listHolders(backend: Backend, call: InnerCall, readable: Readable, filter: Uint8Array): Promise<Holders> {
  const leftMs = (lease: Lease): number => Math.round(backend.leases.leftMs(lease));
  const { begun, table } = await backend.node.read(
    (machine) => ({
      begun: begin(scanning(machine, readable, keyFromBytes(filter), leftMs)),
      table: machine.leases,
    }),
    { consistency: "stale" },
  );
  const { queues, names, leases } =
    "result" in begun ? begun.result : await backend.longReads.finish(begun.rest, performance.now() + SCAN_TIMEOUT_MS);
  const keys = names.slice(0, MAX_ROWS).flatMap((name) => queues.get(name) ?? []);
  const found = groupLocks(await readKeys(call, keys), text);
  const shown = found
    .filter(hasHolderRecords)
    .flatMap(({ holders, waiters }) => [...holders.slice(0, MAX_CONTENDERS), ...waiters.slice(0, MAX_CONTENDERS)]);
  const recordKeys = shown.map(({ lease }) => holderRecordKey(lease)).filter((key) => readable.has(key));
  const records = new Map((await readKeys(call, recordKeys)).map(({ key, value }) => [text(key), text(value)]));
  const listing = (contenders: readonly Contender[]): Listing<ContenderRow> => ({
    total: contenders.length,
    rows: contenders.slice(0, MAX_CONTENDERS).map(({ value, token, lease }) => {
      const live = table.get(leaseIdOf(lease));
      const owner = parseHolderRecord(records.get(holderRecordKey(lease)));
      return { value: shortened(value), token, lease, leftMs: live === undefined ? null : leftMs(live), owner };
    }),
  });
  const rows = found.map(
    ({ kind, name, holders, waiters }): LockRow => ({
      kind,
      name: shortened(name),
      holders: listing(holders),
      waiters: listing(waiters),
    }),
  );
  const locks = { rows, total: names.length > MAX_ROWS ? names.length : rows.length };
  return { locks, leases };
}

/** Like `store.unlock`, this deletes only the key. A lease and a token identify it, even if its name is too long to be shown. */
export async function evictHolder(
  backend: Backend,
  call: InnerCall,
  readable: Readable,
  lease: string,
  token: number,
): Promise<void> {
  const isCandidate = (key: string): boolean => key.endsWith(`/${lease}`) && !key.startsWith(HOLDERS_PREFIX) && readable.has(key);
  const keys = await backend.node.read(({ leases }) => [...leases.keysOf(leaseIdOf(lease))].filter(isCandidate), {
    consistency: "stale",
  });
  const [holder, ...others] = (await readKeys(call, keys)).filter(({ createRevision }) => createRevision === token);
  if (others.length > 0)
    throw new GrpcError(GrpcCode.FAILED_PRECONDITION, `several locks have the token ${token} on this lease: use quorate unlock`);
  const request = holder && { compare: [isAtRevision(holder.key, holder.modRevision)], success: [deleteOp({ key: holder.key })] };
  if (request === undefined || !(await txn(call, request)).succeeded)
    throw new GrpcError(GrpcCode.ABORTED, `the holder with token ${token} is already gone, so nothing was changed`);
}

function leaseIdOf(hexadecimal: string): bigint {
  return hexadecimal.startsWith("-") ? -BigInt(`0x${hexadecimal.slice(1)}`) : BigInt(`0x${hexadecimal}`);
}

function* scanning({ leases }: KvMachine, readable: Readable, filter: string, leftMs: (lease: Lease) => number): Steps<Scan> {
  const queues = new Map<string, string[]>();
  const matching = new Set<string>();
  const rows: LeaseRow[] = [];
  let total = 0;
  let visited = 0;
  for (const lease of leases.all()) {
    const id = lease.id.toString(16);
    const suffix = `/${id}`;
    let firstKey: string | null = null;
    const matchesId = id.includes(filter);
    // Whoever knows the ID of a lease without keys can revoke it, so only root sees those.
    let isVisible = readable.isEverything || lease.keyCount > 0;
    for (const key of leases.keysOf(lease.id)) {
      if (++visited % STEP_KEYS === 0) yield;
      // A holder record does not count as one of the lease's keys here.
      if (key.startsWith(HOLDERS_PREFIX)) {
        isVisible &&= readable.isEverything || lease.keyCount > 1;
        continue;
      }
      if (!readable.has(key)) {
        isVisible = false;
        continue;
      }
      if (firstKey === null && (matchesId || key.includes(filter))) firstKey = key;
      const name = key.endsWith(suffix) ? key.slice(0, -suffix.length) : null;
      if (name === null) continue;
      if (id === filter || name.includes(filter)) matching.add(name);
      queues.getOrInsert(name, []).push(key);
    }
    if (isVisible && (matchesId || firstKey !== null) && ++total <= MAX_ROWS) {
      const shown = firstKey === null ? null : excerptOf(keyToBytes(firstKey));
      rows.push({ id, ttlSeconds: lease.ttl, leftMs: leftMs(lease), keyCount: lease.keyCount, firstKey: shown });
    }
    if (++visited % STEP_KEYS === 0) yield;
  }
  // If not all locks fit, those with the longest queues are the ones that an operator is looking for.
  const length = (name: string): number => queues.get(name)?.length ?? 0;
  const names = yield* sorting([...matching], (a, b) => length(b) - length(a) || (a < b ? -1 : 1));
  return { queues, names, leases: { rows, total } };
}

async function readKeys(call: InnerCall, keys: readonly string[]): Promise<KeyValue[]> {
  const found: KeyValue[] = [];
  for (let at = 0; at < keys.length; at += MAX_TXN_OPS) {
    // A local read resolves without I/O, so a long queue would otherwise block the event loop.
    if (at > 0) await new Promise((resolve) => setImmediate(resolve));
    const success = keys.slice(at, at + MAX_TXN_OPS).map((key) => rangeOp({ key: keyToBytes(key), serializable: true }));
    for (const each of (await txn(call, { success })).responses) if (each.kind === "range") found.push(...each.response.kvs);
  }
  return found;
}
