/**
 * Uses this replica's own discovery to tell a move from a copy. A member has moved only if discovery lists its new address, and
 * its old address is known to be vacated. Stale discovery therefore delays a move, but does not affect members
 * that stay where they are.
 */
import type { MemberId, Micros } from "../../core/types.js";
import type { Clock } from "../ports.js";
import type { AddressCheck } from "../process/vetting.js";
import type { Neighbors } from "./neighbors.js";

/**
 * A follower makes no lookups while all is well, and the addresses in its latest result may have been reassigned since. The result
 * is used for this many election timeouts, but at least until a refused caller has redialed.
 */
const FRESH_TIMEOUTS = 5;
const MIN_FRESH_MICROS = 3_000_000;

export class DiscoveryAddressCheck implements AddressCheck {
  readonly #neighbors: Neighbors;
  readonly #clock: Clock;
  readonly #electionMicros: Micros;

  constructor(neighbors: Neighbors, clock: Clock, electionMicros: Micros) {
    this.#neighbors = neighbors;
    this.#clock = clock;
    this.#electionMicros = electionMicros;
  }

  objectionToMove(id: MemberId, from: string, to: string): string | null {
    if (!this.lists(to)) return this.#unlisted(to);
    const unvacated = this.#neighbors.occupiedAddress(id, from, to);
    if (unvacated === null) return null;
    this.#refresh();
    return `discovery still lists ${unvacated}, where the member may be running`;
  }

  objectionToNonMember(address: string): string | null {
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

  #unlisted(address: string): string {
    this.#refresh();
    const { lookupFailure } = this.#neighbors;
    return lookupFailure === null ? `discovery does not list ${address}` : `discovery failed: ${lookupFailure}`;
  }

  /** Gathers new evidence for the caller's next attempt. */
  #refresh(): void {
    const neighbors = this.#neighbors;
    neighbors.lookUp(this.#electionMicros / 2);
    neighbors.sweep(neighbors.discovered);
  }
}
