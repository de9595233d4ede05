/**
 * The session in which a member writes the keys of candidates. A key does not show which call has written it, so after an unknown
 * outcome, only the session's record can tell a key that nobody was granted from the key of a holder with the same lease.
 */
import { RaftError } from "@quorate/raft/runtime";
import type { CallInSession } from "../../transport/context.js";

const TTL_MS = 600_000;
/** An idle session is replaced after this time, which leaves the rest of its TTL for settling a write. */
const USABLE_MS = 60_000;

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
}

export class MemberSession {
  readonly #open: OpenSession;
  #current: Promise<Opened | null> | null = null;
  #replaceAt = 0;

  constructor(open: OpenSession) {
    this.#open = open;
  }

  /** Resolves with null if the cluster has no session to give, or the session has no space for another write. */
  async take(): Promise<Ticket | null> {
    if (this.#current === null || performance.now() >= this.#replaceAt) this.#current = this.#openNext();
    const session = await this.#current;
    if (session === null) return null;
    const { id, window, pending, nextSequence: sequence } = session;
    const [lowestWaiting = sequence] = pending;
    if (sequence - lowestWaiting >= window) return null;
    this.#replaceAt = performance.now() + USABLE_MS;
    session.nextSequence += 1;
    pending.add(sequence);
    return { position: { id, sequence, lowestWaiting, isRecorded: false }, [Symbol.dispose]: () => pending.delete(sequence) };
  }

  /** The cluster no longer has the session. The next write opens another one. */
  ended(): void {
    this.#current = null;
  }

  async #openNext(): Promise<Opened | null> {
    this.#replaceAt = performance.now() + USABLE_MS;
    try {
      const { id, maxRequests } = await this.#open({ expireAfterMs: TTL_MS, keepAlive: false });
      return { id, window: maxRequests, nextSequence: 1, pending: new Set() };
    } catch (error) {
      if (error instanceof RaftError && error.code === "overloaded") return null;
      this.#current = null;
      throw error;
    }
  }
}
