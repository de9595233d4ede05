/**
 * The messages of etcdserverpb.Lease.
 *
 * Source: etcd's rpc.proto, for the field numbers.
 */
import { VARINT, WireWriter } from "../../protocol/index.js";
import type { Backend } from "../backend.js";
import { readFields } from "../cluster/messages.js";
import { writeHeader } from "../header.js";

/** LeaseRevokeRequest.ID, LeaseKeepAliveRequest.ID */
export function decodeLeaseId(request: Uint8Array): bigint {
  return decodeTimeToLive(request).id;
}

export function decodeTimeToLive(request: Uint8Array): { readonly id: bigint; readonly keys: boolean } {
  const found = { id: 0n, keys: false };
  readFields(request, (tag, reader) => {
    if (tag === 8 + VARINT) found.id = reader.int64Exact();
    else if (tag === 16 + VARINT) found.keys = reader.bool();
    else return false;
    return true;
  });
  return found;
}

/** The answer about one lease. `grantedTtl` and `keys` are only in the answer to LeaseTimeToLive. */
export interface LeaseAnswer {
  readonly revision: number;
  readonly id: bigint;
  readonly ttl: number;
  readonly grantedTtl?: number;
  readonly keys?: readonly string[];
}

export function leaseAnswer(backend: Backend, { revision, id, ttl, grantedTtl = 0, keys = [] }: LeaseAnswer): Uint8Array {
  const writer = new WireWriter(64);
  writeHeader(writer, backend, revision, backend.term);
  writer.int64ExactField(2, id);
  writer.int64Field(3, ttl);
  writer.int64Field(4, grantedTtl);
  for (const key of keys) {
    const bytes = Buffer.from(key, "latin1");
    writer.alwaysBytesField(5, bytes, 0, bytes.length);
  }
  return writer.finish();
}

export function leasesAnswer(backend: Backend, revision: number, ids: readonly bigint[]): Uint8Array {
  const writer = new WireWriter(64 + ids.length * 13);
  writeHeader(writer, backend, revision, backend.term);
  for (const id of ids) {
    const start = writer.beginMessage(2);
    writer.int64ExactField(1, id);
    writer.endMessage(start);
  }
  return writer.finish();
}
