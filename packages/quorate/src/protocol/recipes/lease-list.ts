/** Decodes etcdserverpb.LeaseLeasesResponse. */

import { type Decoded, decodeHeader } from "../kv/response-codec.js";
import { WireReader } from "../wire-format.js";

export function decodeLeaseList(bytes: Uint8Array): Decoded<ReadonlySet<bigint>> {
  const reader = new WireReader(bytes);
  let header = decodeHeader(new Uint8Array(0));
  const ids = new Set<bigint>();
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x0a) header = decodeHeader(reader.view());
    else if (tag === 0x12) ids.add(idOfStatus(reader.view()));
    else reader.skip(tag);
  }
  return { header, response: ids };
}

function idOfStatus(bytes: Uint8Array): bigint {
  const reader = new WireReader(bytes);
  let id = 0n;
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) id = reader.int64Exact();
    else reader.skip(tag);
  }
  return id;
}
