/**
 * Decides when data that is arriving from a peer counts as a sign of life. A busy connection always has a partial frame, even if it
 * is fast, and that must not delay the election in a group whose leader has stopped. The data therefore counts only while it holds
 * up the peer's periodic messages.
 */
import type { Micros } from "../../core/types.js";
import type { NodeOptions } from "../api/options.js";
import type { Hello } from "../ports.js";

export class DelayedPeers {
  readonly #interval: Micros;
  /** When the next sign of life is due on each connection that has had a partial frame since its last periodic message. */
  readonly #dueAt = new WeakMap<Hello, Micros>();

  constructor({ heartbeatIntervalMs, electionTimeoutMs }: NodeOptions) {
    this.#interval = 1000 * Math.min(2 * heartbeatIntervalMs, electionTimeoutMs / 3);
  }

  /** A message that the peer sends once per heartbeat interval has arrived. */
  notePeriodic(hello: Hello): void {
    this.#dueAt.delete(hello);
  }

  /** Part of a frame has arrived. Returns true at most once per interval, because every group is told. */
  isSignOfLife(hello: Hello, now: Micros): boolean {
    const dueAt = this.#dueAt.get(hello);
    if (dueAt !== undefined && now < dueAt) return false;
    this.#dueAt.set(hello, now + this.#interval);
    return dueAt !== undefined;
  }
}
