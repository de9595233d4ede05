/** Builds requests and their parts. Fields that are zero can be omitted. */
import {
  type Compare,
  CompareResult,
  CompareTarget,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  type RequestOp,
  type TxnRequest,
} from "./messages.js";

const NOTHING = new Uint8Array(0);

const RANGE: RangeRequest = {
  key: NOTHING,
  rangeEnd: NOTHING,
  limit: 0,
  revision: 0,
  sortOrder: 0,
  sortTarget: 0,
  serializable: false,
  keysOnly: false,
  countOnly: false,
  minModRevision: 0,
  maxModRevision: 0,
  minCreateRevision: 0,
  maxCreateRevision: 0,
};
const PUT: PutRequest = { key: NOTHING, value: NOTHING, lease: 0n, prevKv: false, ignoreValue: false, ignoreLease: false };

export type Asking<Request> = Partial<Request> & { readonly key: Uint8Array };

export const rangeRequest = (request: Asking<RangeRequest>): RangeRequest => ({ ...RANGE, ...request });
export const putRequest = (request: Asking<PutRequest>): PutRequest => ({ ...PUT, ...request });
export const deleteRequest = (request: Asking<DeleteRangeRequest>): DeleteRangeRequest => ({
  rangeEnd: NOTHING,
  prevKv: false,
  ...request,
});
export const txnRequest = (request: Partial<TxnRequest>): TxnRequest => ({ compare: [], success: [], failure: [], ...request });

export const rangeOp = (request: Asking<RangeRequest>): RequestOp => ({ kind: "range", request: rangeRequest(request) });
export const putOp = (request: Asking<PutRequest>): RequestOp => ({ kind: "put", request: putRequest(request) });
export const deleteOp = (request: Asking<DeleteRangeRequest>): RequestOp => ({
  kind: "deleteRange",
  request: deleteRequest(request),
});

/** The key was last written at this revision. 0: no such key. */
export function isAtRevision(key: Uint8Array, revision: number): Compare {
  return { ...compare(CompareTarget.MOD, key), number: revision };
}

/** No key in the range was written after this revision. */
export function isOlderThan(key: Uint8Array, rangeEnd: Uint8Array, revision: number): Compare {
  return { ...compare(CompareTarget.MOD, key), rangeEnd, result: CompareResult.LESS, number: revision + 1 };
}

/** The key was created at this revision and not deleted since. 0: no such key. */
export function wasCreatedAt(key: Uint8Array, revision: number): Compare {
  return { ...compare(CompareTarget.CREATE, key), number: revision };
}

export function hasVersion(key: Uint8Array, version: number): Compare {
  return { ...compare(CompareTarget.VERSION, key), number: version };
}

export function isNotAttachedTo(key: Uint8Array, lease: bigint): Compare {
  return { ...compare(CompareTarget.LEASE, key), result: CompareResult.NOT_EQUAL, lease };
}

function compare(target: number, key: Uint8Array): Compare {
  return { result: CompareResult.EQUAL, target, key, rangeEnd: NOTHING, number: 0, value: NOTHING, lease: 0n };
}
