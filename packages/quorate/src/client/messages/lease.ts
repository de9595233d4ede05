/** The messages of etcdserverpb.Lease, as a client writes and reads them. */
import { WireReader, WireWriter } from "../../protocol/index.js";

export interface LeaseAnswer {
  readonly id: bigint;
  /** In seconds. 0 or less: no such lease. */
  readonly ttl: number;
}

export function encodeLeaseGrant(id: bigint, ttl: number): Uint8Array {
  const writer = new WireWriter(24);
  writer.int64Field(1, ttl);
  writer.int64ExactField(2, id);
  return writer.finish();
}

/** The request to revoke a lease, or to keep it alive. */
export function encodeLeaseId(id: bigint): Uint8Array {
  const writer = new WireWriter(12);
  writer.int64ExactField(1, id);
  return writer.finish();
}

/** The answer to a grant, and to a keep-alive. */
export function decodeLeaseAnswer(bytes: Uint8Array): LeaseAnswer {
  const reader = new WireReader(bytes);
  let id = 0n;
  let ttl = 0;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x10) id = reader.int64Exact();
    else if (tag === 0x18) ttl = reader.int64();
    else reader.skip(tag);
  }
  return { id, ttl };
}
