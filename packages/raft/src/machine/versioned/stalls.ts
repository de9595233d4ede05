/**
 * Keeps slow timers and migrations from taking down the cluster. Work that blocks a leader for an election timeout costs it the
 * leadership before anything is logged. Unlike a caller's command, such work never times out: every new leader would start it again.
 */

export interface Stall {
  readonly at: number;
  readonly ms: number;
}

/** The work is tried again after this time, because the cause may have been a pause of the whole process. */
const POSTPONE_MS = 300_000;

/** The stalls as one leader sees them. */
export class Stalls {
  readonly #known: Map<string, Stall>;
  readonly #limitMs: number;
  /** This leader's own stalls, and the stamp of the applied state at the time. */
  readonly #own = new Map<string, number>();

  /** `known` outlives the leader. Its keys are the names of commands and migrations, which bounds its size. */
  constructor(known: Map<string, Stall>, electionTimeoutMs: number) {
    this.#known = known;
    this.#limitMs = electionTimeoutMs;
  }

  /** Why the work must not run now, or null if it may. */
  objection(work: string): string | null {
    const stall = this.#known.get(work);
    if (stall === undefined || this.#own.has(work) || Date.now() - stall.at >= POSTPONE_MS) return null;
    return `${work} blocked this member for ${stall.ms} ms, and cost it the leadership: split the work, or raise electionTimeoutMs (${this.#limitMs})`;
  }

  measure<Result>(work: string, stamp: number, body: () => Result): Result {
    const start = Date.now();
    try {
      return body();
    } finally {
      const at = Date.now();
      if (at - start >= this.#limitMs) {
        this.#known.set(work, { at, ms: at - start });
        this.#own.set(work, stamp);
      }
    }
  }

  /** Forgets the stalls that this leader has survived, as an entry that it committed afterwards proves. */
  review(stamp: number): void {
    for (const [work, before] of this.#own) {
      if (stamp === before) continue;
      this.#own.delete(work);
      this.#known.delete(work);
    }
  }
}
