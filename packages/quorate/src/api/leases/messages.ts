/**
 * Encodes the responses that can list a million leases or keys. Encoding one at once would block the event loop for seconds, so
 * they are encoded in steps. Concatenated protobuf messages decode as one message with all their repeated fields, so each step
 * produces a complete message with a chunk of the list.
 */
import type { MessageInitShape } from "@bufbuild/protobuf";
import { LeaseLeasesResponseSchema, LeaseTimeToLiveResponseSchema } from "../../protocol/gen/lease_pb.js";
import { encode } from "../../protocol/rpc.js";
import type { Steps } from "../../store/index.js";
import type { Header } from "../header.js";

/** A few milliseconds of work for the generated encoder. */
const CHUNK_ITEMS = 1024;

export function encodingLeases(header: Header, leases: readonly { readonly id: bigint }[]): Steps<Uint8Array[]> {
  return encodingChunks(encode(LeaseLeasesResponseSchema, { header }), leases, (chunk) =>
    encode(LeaseLeasesResponseSchema, { leases: chunk.map(({ id }) => ({ ID: id })) }),
  );
}

/** `keys` are Latin-1 strings, as the store keeps them. */
export function encodingTimeToLive(
  fields: MessageInitShape<typeof LeaseTimeToLiveResponseSchema>,
  keys: readonly string[],
): Steps<Uint8Array[]> {
  return encodingChunks(encode(LeaseTimeToLiveResponseSchema, fields), keys, (chunk) =>
    encode(LeaseTimeToLiveResponseSchema, { keys: chunk.map((key) => Buffer.from(key, "latin1")) }),
  );
}

function* encodingChunks<T>(
  first: Uint8Array,
  items: readonly T[],
  encodeChunk: (chunk: T[]) => Uint8Array,
): Steps<Uint8Array[]> {
  const chunks = [first];
  for (let start = 0; start < items.length; start += CHUNK_ITEMS) {
    if (start > 0) yield;
    chunks.push(encodeChunk(items.slice(start, start + CHUNK_ITEMS)));
  }
  return chunks;
}
