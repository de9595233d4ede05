/**
 * The capacity of the virtual network. A connection sends one segment at a time, so busy connections share a link equally, as TCP's
 * do, while everything on one connection waits for the data ahead of it.
 */
import type { Micros } from "../../core/types.js";
import { FRAME_HEADER_BYTES } from "../../runtime/wire/frame.js";
import type { Scheduler } from "./scheduler.js";
import type { Packet } from "./virtual-endpoint.js";

/** The bandwidth and the distance between hosts. */
export interface LinkCapacity {
  /** The bandwidth of one direction between two hosts. The links take these values in turn. */
  readonly bytesPerSecond: readonly number[];
  /** The bandwidth that all links from one host share. Default: unlimited. */
  readonly uplinkBytesPerSecond?: number;
  /** One host with a bandwidth of its own, which applies to its uplink and to each link to it. */
  readonly choked?: { readonly host: string; readonly bytesPerSecond: number };
  /** The one-way delay, in addition to the random one. */
  readonly latency: Micros;
  /** How often a receiver tells the sender how much has arrived. */
  readonly receiptMicros: Micros;
}

/** What one connection has yet to transmit. */
export interface Flow<Note> {
  readonly from: string;
  readonly to: string;
  readonly packets: Packet<Note>[];
  /** How much of the first packet has left. */
  sentBytes: number;
  /** How much has left since a segment last ended within a packet. */
  unreportedBytes: number;
  /** A segment has left, and completed these packets. If it ended within the next one, `progress` is the unreported bytes, and otherwise 0. */
  departed(packets: readonly Packet<Note>[], progress: number): void;
}

const SECOND = 1_000_000;
const SEGMENTS_PER_SECOND = 100;

export class VirtualLinks {
  readonly #scheduler: Scheduler;
  readonly #capacity: () => LinkCapacity | undefined;
  readonly #links = new Map<string, { readonly number: number; freeAt: Micros }>();
  readonly #uplinksFreeAt = new Map<string, Micros>();

  constructor(scheduler: Scheduler, capacity: () => LinkCapacity | undefined) {
    this.#scheduler = scheduler;
    this.#capacity = capacity;
  }

  send<Note>(flow: Flow<Note>, packets: readonly Packet<Note>[]): void {
    if (flow.packets.push(...packets) === packets.length) this.#sendSegment(flow);
  }

  #sendSegment<Note>(flow: Flow<Note>): void {
    const { from, to, packets } = flow;
    const { bytesPerSecond = [], uplinkBytesPerSecond, choked } = this.#capacity() ?? {};
    const rateAt = (host: string, usual = Number.POSITIVE_INFINITY): number =>
      host === choked?.host ? choked.bytesPerSecond : usual;
    const link = this.#links.get(`${from} ${to}`) ?? { number: this.#links.size, freeAt: 0 };
    this.#links.set(`${from} ${to}`, link);
    const rate = rateAt(to, bytesPerSecond[link.number % bytesPerSecond.length]);
    const uplinkRate = rateAt(from, uplinkBytesPerSecond);
    const maxBytes = Math.ceil(Math.min(rate, uplinkRate) / SEGMENTS_PER_SECOND);
    let bytes = 0;
    let completed = 0;
    for (const { payload } of packets) {
      const left = FRAME_HEADER_BYTES + payload.length - flow.sentBytes;
      const taken = Math.min(left, maxBytes - bytes);
      bytes += taken;
      flow.sentBytes = taken < left ? flow.sentBytes + taken : 0;
      if (taken < left) break;
      completed += 1;
    }
    const now = this.#scheduler.now();
    link.freeAt = Math.max(link.freeAt, now) + (bytes * SECOND) / rate;
    const uplinkFreeAt = Math.max(this.#uplinksFreeAt.get(from) ?? 0, now) + (bytes * SECOND) / uplinkRate;
    this.#uplinksFreeAt.set(from, uplinkFreeAt);
    this.#scheduler.schedule(Math.max(link.freeAt, uplinkFreeAt) - now, () => {
      const progress = flow.sentBytes > 0 ? flow.unreportedBytes + bytes : 0;
      flow.unreportedBytes += bytes - progress;
      flow.departed(packets.splice(0, completed), progress);
      if (packets.length > 0) this.#sendSegment(flow);
    });
  }
}
