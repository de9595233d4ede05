/**
 * Makes voters take turns at writing a large snapshot. They all capture the state at the same index, so that a new leader can resume
 * a transfer. If they also encoded and wrote it at the same time, every possible quorum would be slow at once.
 *
 * No messages are needed: voters know their order from the configuration, and estimate the same duration from the snapshot's size.
 * A poor estimate only makes the turns overlap.
 */
import type { Raft } from "../../../core/raft.js";
import type { Clock } from "../../ports.js";

/** Smaller snapshots are written immediately. */
export const STAGGERED_BYTES = 8 * 1024 * 1024;
/** A cautious estimate of how fast a throttled snapshot is written: 8 MB per second. */
const BYTES_PER_MICRO = 8;
const MAX_TURN_MICROS = 30_000_000;

export class Stagger {
  readonly #clock: Clock;
  readonly #raft: Raft;
  readonly #mayWait: (share: number) => boolean;
  #waiting: { readonly share: number; readonly end: () => void } | null = null;

  /**
   * `mayWait` is asked whether the snapshot can still wait. `share` is the fraction of the voters that go first, and so the
   * fraction of the allowed log growth that this node may spend waiting.
   */
  constructor(clock: Clock, raft: Raft, mayWait: (share: number) => boolean) {
    this.#clock = clock;
    this.#raft = raft;
    this.#mayWait = mayWait;
  }

  /** Calls `next` when it is this node's turn to write about `bytes`. A learner is in no quorum, and does not wait. */
  awaitTurn(bytes: number, next: () => void): void {
    const { configuration, id } = this.#raft;
    const rank = configuration.voters.indexOf(id);
    const share = rank / configuration.voters.length;
    if (rank <= 0 || !this.#mayWait(share)) return next();
    const end = (): void => {
      this.#clock.clearTimer(timer);
      this.#waiting = null;
      next();
    };
    const turnMicros = Math.min(Math.ceil(bytes / BYTES_PER_MICRO), MAX_TURN_MICROS);
    const timer = this.#clock.setTimer(this.#clock.now() + rank * turnMicros, end);
    this.#waiting = { share, end };
  }

  /** Ends the wait if the snapshot has become urgent. */
  review(): void {
    if (this.#waiting !== null && !this.#mayWait(this.#waiting.share)) this.#waiting.end();
  }
}
