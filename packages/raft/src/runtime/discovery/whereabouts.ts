/**
 * Uses this replica's own discovery to tell a move from a copy. A member has moved only if discovery lists its new address, and
 * its old address is known to be vacated. Silence at an address that is still listed proves nothing, because the member may be
 * partitioned. Stale discovery therefore delays a move, but does not affect members that stay where they are.
 */
import type { MemberId, Micros } from "../../core/types.js";
import type { Clock } from "../ports.js";
import type { Whereabouts } from "../process/vetting.js";
import type { Neighbors } from "./neighbors.js";
import { idOf } from "./probe.js";

/**
 * A follower makes no lookups while all is well, and the addresses in its latest result may have been reassigned since. The result
 * is used for this many election timeouts, but at least until a refused caller has redialed.
 */
const FRESH_TIMEOUTS = 5;
const MIN_FRESH_MICROS = 3_000_000;

export class DiscoveredWhereabouts implements Whereabouts {
  readonly #neighbors: Neighbors;
  readonly #clock: Clock;
  readonly #electionMicros: Micros;

  constructor(neighbors: Neighbors, clock: Clock, electionMicros: Micros) {
    this.#neighbors = neighbors;
    this.#clock = clock;
    this.#electionMicros = electionMicros;
  }

  objectionToMove(id: MemberId, from: string, to: string, isVacant: boolean): string | null {
    const neighbors = this.#neighbors;
    if (!this.lists(to)) return this.#unlisted(to);
    if (isVacant || !neighbors.discovered.includes(from)) return null;
    neighbors.refresh(from, this.#electionMicros / 2);
    const occupant = neighbors.reports.get(from);
    const outcome = neighbors.outcomeAt(from);
    const isVacated = occupant === undefined ? outcome === "refused" || outcome === "foreign" : idOf(occupant) !== id;
    return isVacated ? null : `discovery still lists the member's address ${from}`;
  }

  objectionToStranger(address: string): string | null {
    const { discovered, reports } = this.#neighbors;
    // A new leader may be missing from a stale result, but the listed replicas know it.
    const isLeader = this.#isFresh && discovered.some((listed) => reports.get(listed)?.leader === address);
    return isLeader || this.lists(address) ? null : this.#unlisted(address);
  }

  /** Whether discovery lists the replica that gives this address for itself, possibly under another name. */
  lists(address: string): boolean {
    const { discovered, reports } = this.#neighbors;
    return this.#isFresh && discovered.some((listed) => listed === address || reports.get(listed)?.address === address);
  }

  get #isFresh(): boolean {
    const maxAge = Math.max(FRESH_TIMEOUTS * this.#electionMicros, MIN_FRESH_MICROS);
    return this.#clock.now() - this.#neighbors.discoveredAt <= maxAge;
  }

  /** Returns the reason, and refreshes the evidence for the next attempt. */
  #unlisted(address: string): string {
    const neighbors = this.#neighbors;
    neighbors.lookUp(this.#electionMicros / 2);
    neighbors.sweep(neighbors.discovered);
    return neighbors.lookupFailure === null
      ? `discovery does not list ${address}`
      : `discovery failed: ${neighbors.lookupFailure}`;
  }
}
