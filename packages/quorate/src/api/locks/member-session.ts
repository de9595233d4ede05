/**
 * The session in which a member writes the keys of candidates. A key does not show which call has written it, so after an unknown
 * outcome, only the session's record can tell a key that nobody was granted from the key of a holder with the same lease.
 */
import { RaftError } from "@quorate/raft/runtime";
import type { CallInSession } from "../../transport/context.js";

/** Every executed write renews the session, so this is also the time that is available for learning its outcome. */
const TTL_MS = 600_000;
/** How long a member writes without a session after the cluster has refused one. */
const REFUSED_MS = 60_000;

export type OpenSession = (options: {
  readonly expireAfterMs: number;
  readonly keepAlive: false;
}) => Promise<{ readonly id: number; readonly maxRequests: number }>;

interface Opened {
  readonly id: number;
  readonly window: number;
  nextSequence: number;
  /** In increasing order. */
  readonly pending: Set<number>;
}

/** The identity of one write. Dispose of it when the write will not be sent again. */
export interface Ticket extends Disposable {
  readonly position: CallInSession;
  /** Reports that the cluster no longer has this ticket's session, so that the next write opens another one. */
  sessionEnded(): void;
}

export class MemberSession {
  readonly #open: OpenSession;
  #current: Promise<Opened> | null = null;
  #refusedUntil = 0;

  constructor(open: OpenSession) {
    this.#open = open;
  }

  /** Resolves with null if the cluster is at its session limit, or the session's window is full. */
  async take(): Promise<Ticket | null> {
    if (performance.now() < this.#refusedUntil) return null;
    this.#current ??= this.#openNext();
    const current = this.#current;
    // Concurrent writes all learn that a session has ended, and must not each open a new one.
    const sessionEnded = (): void => {
      if (this.#current === current) this.#current = null;
    };
    const session = await current.catch((error: unknown) => {
      sessionEnded();
      if (!(error instanceof RaftError && error.code === "overloaded")) throw error;
      this.#refusedUntil = performance.now() + REFUSED_MS;
      return null;
    });
    if (session === null) return null;
    const { id, window, pending, nextSequence: sequence } = session;
    const [lowestWaiting = sequence] = pending;
    if (sequence - lowestWaiting >= window) return null;
    session.nextSequence += 1;
    pending.add(sequence);
    const position = { id, sequence, lowestWaiting, isRecorded: false };
    return { position, sessionEnded, [Symbol.dispose]: () => pending.delete(sequence) };
  }

  async #openNext(): Promise<Opened> {
    const { id, maxRequests } = await this.#open({ expireAfterMs: TTL_MS, keepAlive: false });
    return { id, window: maxRequests, nextSequence: 1, pending: new Set() };
  }
}
