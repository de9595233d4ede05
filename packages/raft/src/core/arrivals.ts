/**
 * Deduplicates requests that the network may deliver twice but that must be executed once. A member never reuses a request ID.
 */
import type { MemberId } from "./types.js";

/** How many request IDs are remembered per member. This exceeds the number that can be in flight and reordered. */
const REMEMBERED = 256;
/**
 * How many members are tracked. The bound is far above any cluster size, and keeps a series of unknown senders from leaking
 * memory.
 */
const MEMBERS = 64;

export interface Arrivals {
  newest: number;
  readonly recent: Set<number>;
}

/**
 * True the first time a request arrives. Callers ignore duplicates and requests too old to classify, because the sender would
 * mistake a refusal for the response to the original.
 */
export function isFirstArrival(arrivals: Map<MemberId, Arrivals>, from: MemberId, requestId: number): boolean {
  let known = arrivals.get(from);
  if (known === undefined) {
    known = { newest: 0, recent: new Set() };
    arrivals.set(from, known);
    for (const member of arrivals.keys()) if (arrivals.size > MEMBERS) arrivals.delete(member);
  }
  const { recent } = known;
  if (recent.has(requestId) || requestId <= known.newest - REMEMBERED) return false;
  recent.add(requestId);
  if (requestId > known.newest) known.newest = requestId;
  if (recent.size > 2 * REMEMBERED) for (const each of recent) if (each <= known.newest - REMEMBERED) recent.delete(each);
  return true;
}
