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

/** A request with the leader's stamp in front. */
export function stamped(state: RaftState, leadership: Leadership, request: Uint8Array): Uint8Array {
  const writer = new ByteWriter(STAMP_BYTES + request.length);
  writer.u64(state.now - leadership.since);
  writer.raw(request);
  return writer.finish();
}

/** Splits a session entry into its stamp and its request. Null if the entry has no valid stamp. */
export function readStamp(data: Uint8Array): { readonly ledFor: Micros; readonly request: Uint8Array } | null {
  if (data.length < STAMP_BYTES) return null;
  const reader = new ByteReader(data);
  // Stamps are written as safe integers, so any other value comes from a faulty peer.
  const low = reader.u32();
  const high = reader.u32();
  if (high > 0x1fffff) return null;
  return { ledFor: high * 2 ** 32 + low, request: data.subarray(STAMP_BYTES) };
}
