/**
 * Tells two hosts how far the other lags behind, through their liveness messages. Each message carries the sender's time, and
 * echoes the latest time of the recipient up to which the sender has handled its input. Messages arrive in order, so a follower
 * can tell whether its leader has seen its last response (core/replication/live-hosts.ts).
 *
 * The two clocks are unrelated. A time of the peer's clock is only stored and sent back, and never compared with a local one.
 */
import type { Micros } from "../../../core/types.js";
import type { Echo } from "../../wire/notes.js";

/** A time on the peer's clock. */
type PeerTime = number;

/** The echoes between this host and one peer. */
export class Echoes {
  /** The peer has handled everything that this host sent it before this local time. */
  handledByPeer: Micros = 0;
  /** A time of the peer passes through these three stages, one per check. */
  #received: PeerTime = 0;
  #handling: PeerTime = 0;
  #handled: PeerTime = 0;

  receive({ sentAt, handledThrough }: Echo): void {
    this.#received = sentAt;
    this.handledByPeer = handledThrough;
  }

  /**
   * Called once per heartbeat interval. Input is handled in a later turn than the one that reads it, so it counts as handled only at the
   * second check after its arrival, and only if this host is not late then.
   */
  check(isLate: boolean): void {
    if (!isLate) this.#handled = this.#handling;
    this.#handling = this.#received;
  }

  message(now: Micros): Echo {
    return { kind: "echo", sentAt: now, handledThrough: this.#handled };
  }
}
