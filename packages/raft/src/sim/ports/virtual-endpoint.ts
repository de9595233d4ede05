/** One process on the virtual network (virtual-network.ts), and its connections. */
import type { Micros } from "../../core/types.js";
import type { Channel, Objection, PeerAddress, PeerHello, TransportHandler } from "../../runtime/ports.js";
import { PROTOCOL_VERSIONS } from "../../runtime/wire/handshake.js";
import type { VirtualClock } from "./virtual-clock.js";

export interface Packet<Note> {
  readonly payload: Uint8Array;
  readonly note: Note | null;
}

/** One connection, seen from the node that dialed it. */
export interface Connection<Note> {
  readonly from: Endpoint<Note>;
  readonly to: Endpoint<Note>;
  readonly peer: string;
  readonly channel: Channel;
  /** The hello of the node that dialed. */
  readonly hello: PeerHello;
  open: boolean;
  queue: Packet<Note>[];
  /** Bytes that wait or are on their way. */
  queuedBytes: number;
  /** Nothing arrives before this time, so that the order is kept. */
  lastArrival: Micros;
  lastReceipt: Micros;
  /** Messages held back by a partition, in order. */
  stalled: Packet<Note>[];
}

export class Endpoint<Note> {
  readonly address: string;
  readonly clock: VirtualClock;
  handler: TransportHandler | null = null;
  /** Connections that are open or being dialed, by peer and channel. */
  readonly dialed = new Map<string, Connection<Note>>();
  readonly accepted = new Set<Connection<Note>>();
  /** Peers and channels that are dialed again after a pause. */
  readonly pausing = new Set<string>();
  peers: readonly PeerAddress[] = [];
  alive = true;
  readActivity = false;
  readonly #processId: bigint;

  constructor(address: string, clock: VirtualClock, processId: bigint) {
    this.address = address;
    this.clock = clock;
    this.#processId = processId;
  }

  hello(): PeerHello | undefined {
    if (this.handler === null) return undefined;
    return { ...this.handler.hello(), processId: this.#processId, version: PROTOCOL_VERSIONS.max };
  }

  /** Returns null if the node accepts the peer. */
  objectionTo(hello: PeerHello, dialedAt: string | null): Objection | null {
    const objection = this.handler?.vet?.(hello, dialedAt) ?? null;
    if (objection !== null) return objection;
    const reason = this.handler?.greet(hello, dialedAt === null ? "accepted" : "dialled") ?? null;
    return reason === null ? null : { kind: "refuse", reason };
  }
}
