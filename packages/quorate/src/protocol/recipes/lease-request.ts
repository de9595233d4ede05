/**
 * How long a client may rely on its lease, by its own clock. The granted time counts from when the request was sent, because the
 * server can't have started it earlier.
 */

/** This part of the time is not relied on, because clocks differ, and the holder needs a moment to stop. */
const EARLY = 0.1;

/** `from`: a time on the client's clock. */
export interface Validity<Moment> {
  readonly from: Moment;
  readonly ms: number;
}

/** Requests time for one lease, once or repeatedly. */
export class LeaseRequest<Moment> {
  private readonly now: () => Moment;
  private sentAt: Moment | null = null;

  constructor(now: () => Moment) {
    this.now = now;
  }

  /** A request was sent and not answered yet. */
  get isUnderWay(): boolean {
    return this.sentAt !== null;
  }

  /** Must be called at each attempt. Answers to earlier ones must not count any more. */
  sent(): void {
    this.sentAt = this.now();
  }

  /** The server has granted this much time. */
  answered(ttlMs: number): Validity<Moment> {
    const from = this.sentAt ?? this.now();
    this.sentAt = null;
    return { from, ms: ttlMs * (1 - EARLY) };
  }
}
