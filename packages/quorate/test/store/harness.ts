/** A test harness for the store, which takes strings and returns plain data. */
import {
  type CompactionRequest,
  type Compare,
  type DeleteRangeRequest,
  type DeleteRangeResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeTxnRequest,
  type PutRequest,
  type PutResponse,
  type RangeRequest,
  type RangeResponse,
  type StoreFault,
  type TxnRequest,
  type TxnResponse,
  WireReader,
} from "../../src/protocol/index.js";
import {
  decodeRenewedTtls,
  decodeResult,
  encodeCommand,
  encodeLeaseExpiry,
  encodeLeaseGrant,
  encodeLeaseIds,
  encodeResponseWithHeader,
  KvMachine,
  type KvMachineOptions,
} from "../../src/store/index.js";
import { inOneGo } from "../../src/store/steps.js";

export const bytes = (text: string): Uint8Array => new Uint8Array(Buffer.from(text, "latin1"));
export const text = (from: Uint8Array): string => Buffer.from(from.buffer, from.byteOffset, from.byteLength).toString("latin1");

/** A request with strings in place of bytes, and with optional fields. */
export type Texts<Request> = { [Field in keyof Request]?: Request[Field] extends Uint8Array ? string : Request[Field] };

type RangeResult = { ok: true; revision: number; response: RangeResponse } | { ok: false; fault: StoreFault };

/** Reads a range as the server does, and decodes the response. */
export function readRange(machine: KvMachine, request: RangeRequest): RangeResult {
  const chunks = inOneGo(machine.rangeResponseInSteps(request, { clusterId: 1n, memberId: 1n, raftTerm: 1 }));
  if ("code" in chunks) return { ok: false, fault: chunks };
  const { header, response } = decodeRangeResponse(new Uint8Array(Buffer.concat(chunks)));
  return { ok: true, revision: header.revision, response };
}

export const rangeRequest = (fields: Texts<RangeRequest>): RangeRequest => ({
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
  ...fields,
  key: bytes(fields.key ?? ""),
  rangeEnd: bytes(fields.rangeEnd ?? ""),
});

export const putRequest = (fields: Texts<PutRequest>): PutRequest => ({
  lease: 0n,
  prevKv: false,
  ignoreValue: false,
  ignoreLease: false,
  ...fields,
  key: bytes(fields.key ?? ""),
  value: bytes(fields.value ?? ""),
});

export const deleteRequest = (fields: Texts<DeleteRangeRequest>): DeleteRangeRequest => ({
  prevKv: false,
  ...fields,
  key: bytes(fields.key ?? ""),
  rangeEnd: bytes(fields.rangeEnd ?? ""),
});

export const compare = (fields: Texts<Compare>): Compare => ({
  result: 0,
  target: 0,
  number: 0,
  lease: 0n,
  ...fields,
  key: bytes(fields.key ?? ""),
  rangeEnd: bytes(fields.rangeEnd ?? ""),
  value: bytes(fields.value ?? ""),
});

/** The range end that selects all keys from the start key on. */
export const OPEN = "\0";

export type Answer<Response> = { readonly revision: number; readonly response: Response };

const ORIGIN = { clusterId: 1n, memberId: 2n, raftTerm: 3 };

export class TestStore {
  machine: KvMachine;
  private readonly options: KvMachineOptions;
  private index = 0;

  constructor(options: KvMachineOptions = {}) {
    this.options = options;
    this.machine = new KvMachine(options);
  }

  command(data: Uint8Array): Uint8Array {
    this.index += 1;
    const [result] = this.machine.apply([{ index: this.index, term: 1, data }]);
    if (result === undefined) throw new Error("no result");
    return result;
  }

  put(fields: Texts<PutRequest>): Answer<PutResponse> | string {
    return this.answer(encodeCommand("put", encodePutRequest(putRequest(fields))), (whole) => decodePutResponse(whole).response);
  }

  delete(fields: Texts<DeleteRangeRequest>): Answer<DeleteRangeResponse> | string {
    const command = encodeCommand("deleteRange", encodeDeleteRangeRequest(deleteRequest(fields)));
    return this.answer(command, (whole) => decodeDeleteRangeResponse(whole).response);
  }

  txn(request: Partial<TxnRequest>, innerRevisions: number[] = []): Answer<TxnResponse> | string {
    const command = encodeCommand("txn", encodeTxnRequest({ compare: [], success: [], failure: [], ...request }));
    return this.answer(command, (whole) => decodeTxnResponse(whole, innerRevisions).response);
  }

  compact(revision: number, fields: Partial<CompactionRequest> = {}): Answer<object> | string {
    return this.answer(encodeCommand("compact", encodeCompactionRequest({ revision, physical: false, ...fields })), () => ({}));
  }

  grant(id: bigint, ttl = 60): Answer<{ id: bigint; ttl: number }> | string {
    const command = encodeCommand("leaseGrant", encodeLeaseGrant({ id, ttl }));
    return this.answer(command, decodeGranted);
  }

  revoke(id: bigint): Answer<object> | string {
    return this.answer(encodeCommand("leaseRevoke", encodeLeaseIds([id])), () => ({}));
  }

  /** The time to live of each; 0 where there is no such lease. */
  renew(...ids: readonly bigint[]): readonly number[] {
    const result = decodeResult(this.command(encodeCommand("leaseRenew", encodeLeaseIds(ids))));
    if (!result.ok) throw new Error(describeFault(result.fault));
    return decodeRenewedTtls(result.body);
  }

  expire(id: bigint, renewedAt: number): Answer<object> | string {
    return this.answer(encodeCommand("leaseExpire", encodeLeaseExpiry({ id, renewedAt })), () => ({}));
  }

  /** Returns the response, or the description of the error. */
  range(fields: Texts<RangeRequest>): Answer<RangeResponse> | string {
    const result = readRange(this.machine, rangeRequest(fields));
    return result.ok ? { revision: result.revision, response: result.response } : describeFault(result.fault);
  }

  /** `key=value@modRevision` of a range, in the order it came. */
  list(fields: Texts<RangeRequest>): string {
    const answer = this.range(fields);
    if (typeof answer === "string") return answer;
    return answer.response.kvs.map((each) => `${text(each.key)}=${text(each.value)}@${each.modRevision}`).join(" ");
  }

  /** Another machine, restored from a snapshot of this one. */
  restored(): TestStore {
    const copy = new TestStore(this.options);
    copy.index = this.index;
    const chunks = [...this.machine.snapshot()];
    for (const [index, chunk] of chunks.entries()) copy.machine.restore(chunk, index === chunks.length - 1);
    return copy;
  }

  private answer<Response>(command: Uint8Array, decode: (whole: Uint8Array) => Response): Answer<Response> | string {
    const result = decodeResult(this.command(command));
    if (!result.ok) return describeFault(result.fault);
    return { revision: result.revision, response: decode(encodeResponseWithHeader(ORIGIN, result)) };
  }
}

/** LeaseGrantResponse without its header. */
function decodeGranted(whole: Uint8Array): { readonly id: bigint; readonly ttl: number } {
  const reader = new WireReader(whole);
  const granted = { id: 0n, ttl: 0 };
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x10) granted.id = reader.int64Exact();
    else if (tag === 0x18) granted.ttl = reader.int64();
    else reader.skip(tag);
  }
  return granted;
}

export const describeFault = (fault: StoreFault): string => `${fault.code}: ${fault.message}`;
