/**
 * The batches that have left this member's lanes in one term, and are not applied yet. A batch stays here even if its callers time
 * out, because it still occupies the links and the state machine.
 */
import { invariant } from "../../../core/invariants.js";
import type { Index, Micros } from "../../../core/types.js";

export interface Flight {
  readonly commands: number;
  /** How many of the commands have bypassed the limits without being urgent. */
  readonly lightCommands: number;
  /** Excludes the commands of light callers. */
  readonly bytes: number;
  readonly bytesAhead: number;
  readonly sentAt: Micros;
  /** When work on the bytes ahead began. A large batch may have been almost complete when this one was sent. */
  readonly since: Micros;
  /** Null until the leader has responded. */
  lastIndex: Index | null;
  isSuspectedLost: boolean;
}

export class Flights {
  /** By request ID, oldest first. */
  readonly #flights = new Map<number, Flight>();
  #busySince: Micros = 0;
  newest: Flight | null = null;
  bytes = 0;
  commands = 0;
  lightCommands = 0;
  /** When a batch last completed. */
  completedAt: Micros = Number.NEGATIVE_INFINITY;

  sent(id: number, commands: number, bytes: number, now: Micros, lightCommands = 0): void {
    if (this.#flights.has(id)) invariant(false, "the admission window counts each batch once", `batch ${id} was sent twice`);
    if (this.newest === null) this.#busySince = now;
    const since = Math.max(this.#busySince, this.completedAt);
    this.newest = {
      commands,
      lightCommands,
      bytes,
      bytesAhead: this.bytes,
      sentAt: now,
      since,
      lastIndex: null,
      isSuspectedLost: false,
    };
    this.#flights.set(id, this.newest);
    this.commands += commands;
    this.lightCommands += lightCommands;
    this.bytes += bytes;
  }

  /** `entries` is less than the number of commands if they share entries. */
  placed(id: number, firstIndex: Index, entries?: number): void {
    const flight = this.#flights.get(id);
    if (flight !== undefined) flight.lastIndex = firstIndex + (entries ?? flight.commands) - 1;
  }

  sentAt(id: number): Micros | undefined {
    return this.#flights.get(id)?.sentAt;
  }

  /** Forgets a batch without measuring it. */
  drop(id: number): void {
    const flight = this.#flights.get(id);
    if (flight === undefined) return;
    this.#flights.delete(id);
    if (flight === this.newest) this.newest = [...this.#flights.values()].at(-1) ?? null;
    if (!flight.isSuspectedLost) this.bytes -= flight.bytes;
    this.commands -= flight.commands;
    this.lightCommands -= flight.lightCommands;
    if (this.newest === null && (this.bytes !== 0 || this.commands !== 0))
      invariant(false, "the admission window counts each batch once", `${this.commands} commands, ${this.bytes} bytes remain`);
  }

  /** Forgets the batches that were sent up to `time` and have had no response. Returns true if there were any. */
  dropUnanswered(time: Micros): boolean {
    const count = this.#flights.size;
    for (const [id, { sentAt, lastIndex }] of this.#flights) {
      if (sentAt > time) break;
      if (lastIndex === null) this.drop(id);
    }
    return this.#flights.size < count;
  }

  /**
   * Like `dropUnanswered`, but without proof of the loss. The bytes have left the link, but the commands still count, because a
   * versioned leader responds only once it has run them.
   */
  markSuspectedLost(time: Micros): boolean {
    let hasChanged = false;
    for (const flight of this.#flights.values()) {
      if (flight.sentAt > time) break;
      if (flight.lastIndex !== null || flight.isSuspectedLost) continue;
      flight.isSuspectedLost = true;
      this.bytes -= flight.bytes;
      hasChanged = true;
    }
    return hasChanged;
  }

  /** Removes the batches up to `index`, and passes each to `completed`. */
  applied(index: Index, now: Micros, completed: (flight: Flight, now: Micros) => void): void {
    for (const [id, flight] of this.#flights) {
      if (flight.lastIndex === null) continue;
      if (flight.lastIndex > index) return;
      this.drop(id);
      this.completedAt = now;
      completed(flight, now);
    }
  }
}
