/**
 * Cluster time, which expires sessions without wall clocks (dissertation section 6.3).
 *
 * Each session entry starts with a stamp: the microseconds that its leader had been in office, by the leader's monotonic clock.
 * Each term's stamps are added to the time at the end of the previous term. All nodes that apply the same entries therefore
 * compute the same time, which never goes backwards and pauses while there is no leader.
 */
import { ByteReader, ByteWriter } from "./bytes.js";
import type { Leadership, RaftState } from "./state.js";
import type { Micros } from "./types.js";

const STAMP_BYTES = 8;
/** The maximum overhead that a session request adds to a command. */
export const SESSION_HEADER_BYTES = 64;

/** Puts the leader's stamp in front of each request. The results share a buffer, because allocating one each is much slower. */
export function stamped(state: RaftState, leadership: Leadership, requests: readonly Uint8Array[]): Uint8Array[] {
  const writer = new ByteWriter(requests.reduce((sum, request) => sum + STAMP_BYTES + request.length, 0));
  for (const request of requests) {
    writer.u64(state.now - leadership.since);
    writer.raw(request);
  }
  const reader = new ByteReader(writer.finish());
  return requests.map((request) => reader.raw(STAMP_BYTES + request.length));
}

/**
 * Splits the data of a `session` entry into the proposed bytes and the leader's stamp: how long it had led when it appended the
 * entry. Returns null if the entry has no valid stamp.
 */
export function readStamp(data: Uint8Array): { readonly ledFor: Micros; readonly request: Uint8Array } | null {
  if (data.length < STAMP_BYTES) return null;
  const reader = new ByteReader(data);
  // Stamps are written as safe integers, so any other value comes from a faulty peer.
  const low = reader.u32();
  const high = reader.u32();
  if (high > 0x1fffff) return null;
  return { ledFor: high * 2 ** 32 + low, request: reader.raw(reader.remaining) };
}
