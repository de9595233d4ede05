/**
 * Computes how long a client may rely on its lease, by its own clock. The TTL is counted from when the request was sent, because
 * the server cannot have started its timer any earlier.
 */

/** The fraction of the TTL that is kept as a safety margin, because clocks drift and the holder needs time to stop. */
const EARLY = 0.1;

/** A lease is valid for `ms` milliseconds after `from`, a time on the client's clock. */
export interface Validity<Moment> {
  readonly from: Moment;
  readonly ms: number;
}

/** Tracks the grant or keep-alive requests for one lease. */
export class LeaseRequest<Moment> {
  private readonly now: () => Moment;
  private sentAt: Moment | null = null;

  constructor(now: () => Moment) {
    this.now = now;
  }

  /** Whether a request is in flight. */
  get isUnderWay(): boolean {
    return this.sentAt !== null;
  }

  /** Must be called for every attempt. The caller must then ignore responses to earlier attempts. */
  sent(): void {
    this.sentAt = this.now();
  }

  /** Records that the server granted this TTL. */
  answered(ttlMs: number): Validity<Moment> {
    const from = this.sentAt ?? this.now();
    this.sentAt = null;
    return { from, ms: ttlMs * (1 - EARLY) };
  }
}
