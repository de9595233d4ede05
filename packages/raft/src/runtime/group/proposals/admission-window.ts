/**
 * Limits the bytes of commands that have left this node's lanes but are not applied yet (rule: queue where the queue is fair). The
 * log and the sockets are first in, first out, so whatever queues there delays every heartbeat, read and lease renewal.
 *
 * Each batch is a measurement: it shows how fast it and the bytes ahead of it completed. The window is what would complete, at that
 * rate, within the unloaded latency plus `QUEUE_MICROS`. It therefore grows until commands queue for that long, whatever the round
 * trip is.
 */
import type { Index, Micros } from "../../../core/types.js";

const QUEUE_MICROS = 400_000;
const MIN_BYTES = 256 * 1024;
/** Enough to keep the replication window full through a follower, and half of what the transport queues. */
const MAX_BYTES = 32 * 1024 * 1024;
/** A traffic shaper passes a short burst at full speed, so the window is at most this multiple of the bytes that were measured. */
const MAX_GROWTH = 4;
/** A lighter load says nothing about the capacity, so the window outlasts it, but only for this long. */
const VALID_MICROS = 10_000_000;
/** A member acts only on complete messages, so a slow link stays busy only if each batch takes a small part of the latency. */
const BATCH_MICROS = 100_000;
const MIN_BATCH_BYTES = 64 * 1024;

interface Flight {
  readonly bytes: number;
  readonly bytesAhead: number;
  readonly sentAt: Micros;
  /** When work on the bytes ahead began. A large batch may have been almost complete when this one was sent. */
  readonly since: Micros;
  /** Null until the leader has responded. */
  lastIndex: Index | null;
}

export class AdmissionWindow {
  /** By request ID, oldest first. A batch stays here even if its callers time out, because it still occupies the links. */
  readonly #flights = new Map<number, Flight>();
  readonly #maxUnloaded: Micros;
  #bytes = 0;
  #busySince: Micros = 0;
  #size = MIN_BYTES;
  #measuredAt: Micros = 0;
  #unloaded: Micros;
  /** The size of a batch that suits the measured rate. */
  batchBytes = MIN_BATCH_BYTES;
  /** When a batch last completed. */
  completedAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(electionMicros: Micros) {
    // The load of other members looks like distance. Without a limit, busy members would keep lengthening each other's queues.
    this.#maxUnloaded = Math.max(0.8 * electionMicros, 2 * QUEUE_MICROS);
    this.#unloaded = this.#maxUnloaded;
  }

  get isEmpty(): boolean {
    return this.#flights.size === 0;
  }

  /** The bytes that may be sent now. If this is positive, one command of any size may be sent. */
  available(now: Micros): number {
    return (now - this.completedAt > VALID_MICROS ? MIN_BYTES : this.#size) - this.#bytes;
  }

  sent(id: number, bytes: number, now: Micros): void {
    if (this.isEmpty) this.#busySince = now;
    const since = Math.max(this.#busySince, this.completedAt);
    this.#flights.set(id, { bytes, bytesAhead: this.#bytes, sentAt: now, since, lastIndex: null });
    this.#bytes += bytes;
  }

  placed(id: number, lastIndex: Index): void {
    const flight = this.#flights.get(id);
    if (flight !== undefined) flight.lastIndex = lastIndex;
  }

  sentAt(id: number): Micros | undefined {
    return this.#flights.get(id)?.sentAt;
  }

  /** Forgets a batch without measuring it. */
  drop(id: number): void {
    this.#bytes -= this.#flights.get(id)?.bytes ?? 0;
    this.#flights.delete(id);
  }

  /** Presumes that batches are lost if they were sent up to `time` and have had no response. Returns true if there were any. */
  dropUnanswered(time: Micros): boolean {
    const count = this.#flights.size;
    for (const [id, { sentAt, lastIndex }] of this.#flights) {
      if (sentAt > time) break;
      if (lastIndex === null) this.drop(id);
    }
    return this.#flights.size < count;
  }

  applied(index: Index, now: Micros): void {
    for (const [id, flight] of this.#flights) {
      if (flight.lastIndex === null) continue;
      if (flight.lastIndex > index) return;
      this.drop(id);
      this.#measure(flight, now);
    }
  }

  #measure({ bytes, bytesAhead, sentAt, since }: Flight, now: Micros): void {
    this.completedAt = now;
    const latency = Math.max(1, now - sentAt);
    const isLate = latency > this.#unloaded + QUEUE_MICROS;
    // If a batch is late with so little ahead of it, the path itself has become slower.
    if (latency < this.#unloaded || (isLate && bytesAhead < MIN_BYTES)) this.#unloaded = Math.min(latency, this.#maxUnloaded);
    const rate = (bytesAhead + bytes) / Math.max(1, now - since);
    // On a long path, the rate alone would open the window slowly. Bytes ahead that caused little delay prove spare capacity.
    const delay = Math.max(1, now - since - this.#unloaded);
    const size = Math.max(
      rate * Math.min(this.#unloaded + QUEUE_MICROS, MAX_GROWTH * latency),
      bytesAhead * Math.min(QUEUE_MICROS / 2 / delay, MAX_GROWTH),
    );
    if (size < this.#size && !isLate && now - this.#measuredAt < VALID_MICROS) return;
    this.#size = Math.min(Math.max(size, MIN_BYTES), MAX_BYTES);
    this.batchBytes = Math.max(rate * BATCH_MICROS, MIN_BATCH_BYTES);
    this.#measuredAt = now;
  }
}
