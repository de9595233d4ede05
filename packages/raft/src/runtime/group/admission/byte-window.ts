/**
 * Limits the bytes in flight (rule: queue where the queue is fair). The log and the sockets are first in, first out, so whatever
 * queues there delays every heartbeat, read and lease renewal.
 *
 *   window = max(rate × min(minimum RTT + 400 ms, 4 × latency), bytes ahead × min(200 ms / queueing delay, 4, or 2 on a host))
 *
 * The first term is the bandwidth-delay product plus a queue. The RTT here lasts from sending a batch until applying it.
 * Each batch measures the rate at which it and the bytes ahead of it completed. For example, if 500 KB complete in 500 ms, and a lone
 * command takes 100 ms, the window stays at 500 KB. If they complete in 250 ms, it grows to 1 MB.
 */
import type { Micros } from "../../../core/types.js";
import type { Flight, Flights } from "./flights.js";

/** Absorbs a slow sync, but leaves a heartbeat more than half of the default election timeout. */
const QUEUE_MICROS = 400_000;
/** The initial window, which a link of 2 Mbit/s passes in about a second. */
const MIN_BYTES = 256 * 1024;
/** Enough to keep the replication window full through a follower, and half of what the transport queues. */
const MAX_BYTES = 32 * 1024 * 1024;
/** A traffic shaper passes a short burst at full speed, so the window is at most this multiple of the bytes that were measured. */
const MAX_GROWTH = 4;
/** The groups of a host see the same spare capacity. If each claimed all of it, together they would queue several seconds of data. */
const MAX_SHARED_GROWTH = 2;
/** A lighter load says nothing about the capacity, so the window outlasts it, but only for this long. */
const VALID_MICROS = 10_000_000;
/** A member acts only on complete messages, so a slow link stays busy only if each batch takes a small part of the latency. */
const BATCH_TRANSFER_MICROS = 100_000;
/** Every batch costs a write and a sync, which would dominate a smaller one. */
const MIN_BATCH_BYTES = 64 * 1024;

/** The load of other members looks like distance. Without this limit, busy members would keep lengthening each other's queues. */
export function minRttCapOf(electionMicros: Micros): Micros {
  return Math.max(0.8 * electionMicros, 2 * QUEUE_MICROS);
}

export class ByteWindow {
  readonly #minRttCap: Micros;
  readonly #maxClaim: number;
  #minRtt: Micros;
  #size = MIN_BYTES;
  #measuredAt: Micros = 0;
  /** The size of a batch that suits the measured rate. */
  batchBytes = MIN_BATCH_BYTES;

  constructor(electionMicros: Micros, isOnHost = false) {
    this.#maxClaim = isOnHost ? MAX_SHARED_GROWTH : MAX_GROWTH;
    this.#minRttCap = minRttCapOf(electionMicros);
    this.#minRtt = this.#minRttCap;
  }

  /** The bytes that may be sent now. If this is positive, one command of any size may be sent. */
  available({ bytes, completedAt }: Flights, now: Micros): number {
    return (now - completedAt > VALID_MICROS ? MIN_BYTES : this.#size) - bytes;
  }

  measure({ bytes, bytesAhead, sentAt, since }: Flight, now: Micros): void {
    const latency = Math.max(1, now - sentAt);
    const isLate = latency > this.#minRtt + QUEUE_MICROS;
    // If a batch is late with so little ahead of it, the path itself has become slower.
    if (latency < this.#minRtt || (isLate && bytesAhead < MIN_BYTES)) this.#minRtt = Math.min(latency, this.#minRttCap);
    const rate = (bytesAhead + bytes) / Math.max(1, now - since);
    // On a long path, the rate alone would open the window slowly. Bytes ahead that caused little delay prove spare capacity.
    const delay = Math.max(1, now - since - this.#minRtt);
    const size = Math.max(
      rate * Math.min(this.#minRtt + QUEUE_MICROS, MAX_GROWTH * latency),
      bytesAhead * Math.min(QUEUE_MICROS / 2 / delay, this.#maxClaim),
    );
    if (size < this.#size && !isLate && now - this.#measuredAt < VALID_MICROS) return;
    this.#size = Math.min(Math.max(size, MIN_BYTES), MAX_BYTES);
    this.batchBytes = Math.max(rate * BATCH_TRANSFER_MICROS, MIN_BATCH_BYTES);
    this.#measuredAt = now;
  }
}
