/**
 * Finds peers that announce an address at which this node cannot reach them, although it reaches them at another. An announced
 * address that leads to the same member, as with an alias or a proxy, is correct. group/status/hazards.ts warns of the others.
 */

import { isLoopbackHost, parseAddress } from "../api/address.js";
import { isEveryAddress } from "../api/reachable-address.js";
import { memberOf } from "../member-id.js";
import type { Hello, Occupant, Transport } from "../ports.js";
import type { Timers } from "../timers.js";

/** In election timeouts. The first wait lets a member that has moved say so. The check repeats, so that a warning can end. */
const FIRST_CHECK_TIMEOUTS = 1;
const RECHECK_TIMEOUTS = 5;

export interface Announcement {
  readonly hello: Hello;
  readonly dialedAt: string;
  readonly isConnected: () => boolean;
  /** Whether the peer's own list of initial members, with that address, can still replace the lists of the others. */
  readonly maySpread: () => boolean;
  readonly onChange: () => void;
}

export class AnnouncedAddresses {
  readonly #timers: Timers;
  readonly #transport: Transport;
  readonly #electionMicros: number;
  readonly #unreachable = new WeakSet<Hello>();

  constructor(timers: Timers, transport: Transport, electionTimeoutMs: number) {
    this.#timers = timers;
    this.#transport = transport;
    this.#electionMicros = electionTimeoutMs * 1000;
  }

  isUnreachable(hello: Hello): boolean {
    return this.#unreachable.has(hello);
  }

  watch(announcement: Announcement): void {
    const {
      hello: { address = "" },
      dialedAt,
    } = announcement;
    const announced = parseAddress(address);
    if (announced === null || address === dialedAt || isEveryAddress(address)) return;
    // Loopback with the dialed port is no sign of a proxy or a tunnel, so it is a mistake at any time.
    const isLocal = isLoopbackHost(announced.host);
    if (isLocal && announced.port === parseAddress(dialedAt)?.port) this.#check({ ...announcement, maySpread: () => true });
    else this.#checkAfter(FIRST_CHECK_TIMEOUTS, announcement);
  }

  #checkAfter(timeouts: number, announcement: Announcement): void {
    if (!announcement.isConnected()) return;
    this.#timers.after(timeouts * this.#electionMicros, () => this.#check(announcement));
  }

  #check(announcement: Announcement): void {
    const { hello, dialedAt, isConnected, maySpread, onChange } = announcement;
    const conclude = (isUnreachable: boolean): void => {
      if (isUnreachable) this.#unreachable.add(hello);
      else this.#unreachable.delete(hello);
      onChange();
    };
    if (!isConnected()) return;
    if (!maySpread()) return conclude(false);
    this.#transport.identify?.(hello.address ?? "", (occupant) => {
      if (isSameMember(occupant, hello)) return conclude(false);
      // A peer that is paused or partitioned responds at neither address, which says nothing about the announced one.
      this.#transport.identify?.(dialedAt, (control) => {
        if (isSameMember(control, hello)) conclude(true);
        this.#checkAfter(RECHECK_TIMEOUTS, announcement);
      });
    });
  }
}

export function isSameMember(occupant: Occupant, hello: Hello): boolean {
  return typeof occupant === "object" && memberOf(occupant) === memberOf(hello);
}
