/**
 * Tells the slow calls of a connection from the stuck ones. A call makes progress while its own bytes move, or while a queue ahead
 * of it does. Other traffic proves nothing, because a member can serve watches and stale reads while a call is stuck.
 *
 * There are two such queues:
 *
 * - The buffers of the link. A marker that the server acknowledges at once is sent after a waiting call. While bytes move and the
 *   acknowledgment is overdue, the request or its response may still be in those buffers. Afterwards, the silence is the server's.
 * - The member's proposals, which are committed in order. A slow write that succeeds is progress for the writes that came after it.
 */

/** The state of one call. Times are tick counts. */
export interface TrackedCall {
  readonly order: number;
  readonly isWrite: boolean;
  readonly progressed: () => void;
  readonly openedAt: number;
  /** When the call's own bytes last moved. */
  movedAt: number;
  isAwaitingResponse: boolean;
}

export class ConnectionProgress {
  readonly #sendMarker: (acknowledged: () => void) => void;
  readonly #calls = new Set<TrackedCall>();
  #now = 0;
  #opened = 0;
  #isMarkerInFlight = false;
  /** When the last acknowledged marker was sent. Whatever was in the link's buffers before then has arrived. */
  #flushedAt = 0;
  /** The `order` of the earliest slow write that has succeeded since the last tick. */
  #committed = Number.POSITIVE_INFINITY;

  constructor(sendMarker: (acknowledged: () => void) => void) {
    this.#sendMarker = sendMarker;
  }

  open(isWrite: boolean, progressed: () => void): TrackedCall {
    const now = this.#now;
    const call = { order: this.#opened++, isWrite, progressed, openedAt: now, movedAt: now, isAwaitingResponse: true };
    this.#calls.add(call);
    return call;
  }

  /** Only the first unanswered message counts, so that a stream cannot keep itself alive by sending. */
  sent(call: TrackedCall): void {
    if (!call.isAwaitingResponse) call.movedAt = this.#now;
    call.isAwaitingResponse = true;
  }

  /** Part of the request has left, or part of a response has arrived. */
  moved(call: TrackedCall): void {
    call.movedAt = this.#now;
    call.isAwaitingResponse = false;
    call.progressed();
  }

  close(call: TrackedCall, hasSucceeded: boolean): void {
    this.#calls.delete(call);
    if (hasSucceeded && call.isWrite && this.#isWholeTickAgo(call.openedAt))
      this.#committed = Math.min(this.#committed, call.order);
  }

  /** `isLinkMoving`: the server has sent or accepted bytes since the last tick. */
  tick(isLinkMoving: boolean): void {
    this.#now += 1;
    if (!isLinkMoving) return;
    let needsMarker = false;
    for (const call of this.#calls) {
      const mayBeBuffered = call.movedAt >= this.#flushedAt && this.#isWholeTickAgo(call.movedAt);
      if ((mayBeBuffered && this.#isMarkerInFlight) || (call.isWrite && call.order > this.#committed)) call.progressed();
      needsMarker ||= mayBeBuffered;
    }
    this.#committed = Number.POSITIVE_INFINITY;
    if (!needsMarker || this.#isMarkerInFlight) return;
    const sentAt = this.#now;
    this.#isMarkerInFlight = true;
    this.#sendMarker(() => {
      this.#isMarkerInFlight = false;
      this.#flushedAt = sentAt;
    });
  }

  #isWholeTickAgo(time: number): boolean {
    return this.#now - time > 1;
  }
}
