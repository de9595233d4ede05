/** Builds requests and their parts. Fields that are zero can be omitted. */
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type KeyValue,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type ResponseOp,
  type TxnRequest,
} from "./messages.js";

const NOTHING = new Uint8Array(0);

export type Asking<Request> = Partial<Request> & { readonly key: Uint8Array };

// The fields are listed, because V8 takes a slow path to spread an object over defaults, and every lock builds several requests.
export const rangeRequest = (request: Asking<RangeRequest>): RangeRequest => ({
  key: request.key,
  rangeEnd: request.rangeEnd ?? NOTHING,
  limit: request.limit ?? 0,
  revision: request.revision ?? 0,
  sortOrder: request.sortOrder ?? 0,
  sortTarget: request.sortTarget ?? 0,
  serializable: request.serializable ?? false,
  keysOnly: request.keysOnly ?? false,
  countOnly: request.countOnly ?? false,
  minModRevision: request.minModRevision ?? 0,
  maxModRevision: request.maxModRevision ?? 0,
  minCreateRevision: request.minCreateRevision ?? 0,
  maxCreateRevision: request.maxCreateRevision ?? 0,
});
export const putRequest = (request: Asking<PutRequest>): PutRequest => ({
  key: request.key,
  value: request.value ?? NOTHING,
  lease: request.lease ?? 0n,
  prevKv: request.prevKv ?? false,
  ignoreValue: request.ignoreValue ?? false,
  ignoreLease: request.ignoreLease ?? false,
});
export const deleteRequest = (request: Asking<DeleteRangeRequest>): DeleteRangeRequest => ({
  key: request.key,
  rangeEnd: request.rangeEnd ?? NOTHING,
  prevKv: request.prevKv ?? false,
});
export const txnRequest = (request: Partial<TxnRequest>): TxnRequest => ({
  compare: request.compare ?? [],
  success: request.success ?? [],
  failure: request.failure ?? [],
});

export const rangeOp = (request: Asking<RangeRequest>): RequestOp => ({ kind: "range", request: rangeRequest(request) });
export const putOp = (request: Asking<PutRequest>): RequestOp => ({ kind: "put", request: putRequest(request) });
export const deleteOp = (request: Asking<DeleteRangeRequest>): RequestOp => ({
  kind: "deleteRange",
  request: deleteRequest(request),
});

/** The keys that an operation has read. */
export function keyValuesOf(op: ResponseOp | undefined): readonly KeyValue[] {
  return op?.kind === "range" ? op.response.kvs : [];
}

/** The key was last written at this revision. 0: no such key. */
export function isAtRevision(key: Uint8Array, revision: number): Compare {
  return compare(CompareTarget.MOD, key, revision);
}

/** No key in the range was written after this revision. */
export function isOlderThan(key: Uint8Array, rangeEnd: Uint8Array, revision: number): Compare {
  return { ...compare(CompareTarget.MOD, key), rangeEnd, result: CompareResult.LESS, number: revision + 1 };
}

/** The key was created at this revision and not deleted since. 0: no such key. */
export function wasCreatedAt(key: Uint8Array, revision: number): Compare {
  return compare(CompareTarget.CREATE, key, revision);
}

/** The key exists, and was created before this revision. */
export function wasCreatedBefore(key: Uint8Array, revision: number): Compare[] {
  return [
    { ...wasCreatedAt(key, 0), result: CompareResult.GREATER },
    { ...wasCreatedAt(key, revision), result: CompareResult.LESS },
  ];
}

export function hasVersion(key: Uint8Array, version: number): Compare {
  return compare(CompareTarget.VERSION, key, version);
}

/** The key exists, and has this value. */
export function hasValue(key: Uint8Array, value: Uint8Array): Compare {
  return { ...compare(CompareTarget.VALUE, key), value };
}

export function isNotAttachedTo(key: Uint8Array, lease: bigint): Compare {
  return { ...compare(CompareTarget.LEASE, key), result: CompareResult.NOT_EQUAL, lease };
}

function compare(target: number, key: Uint8Array, number = 0): Compare {
  return { result: CompareResult.EQUAL, target, key, rangeEnd: NOTHING, number, value: NOTHING, lease: 0n };
}
