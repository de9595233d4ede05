/**
 * A single-threaded network that behaves like the real transport (platform/tcp/transport.ts). Each node dials every peer once per
 * channel, exchanges a hello, and sends only on connections that it dialed. A broken connection loses the messages in flight, and
 * is redialed after a pause. As with TCP, messages are ordered within a connection but not across connections.
 *
 * `NetworkWeather` makes it worse than TCP, by losing, duplicating and delaying protocol messages. A partition holds messages
 * back. They arrive when it heals, possibly much later, or are lost with the connection.
 */
import type { Micros } from "../../core/types.js";
import {
  type Channel,
  type Objection,
  type Occupant,
  type PeerAddress,
  type PeerHello,
  ProbeRefused,
  type Transport,
} from "../../runtime/ports.js";
import type { SeededRandom } from "./random.js";
import type { Scheduler } from "./scheduler.js";
import type { VirtualClock } from "./virtual-clock.js";
import { type Connection, Endpoint, type Packet } from "./virtual-endpoint.js";
import { type Flow, type LinkCapacity, VirtualLinks } from "./virtual-links.js";

/** How slow and how unreliable the network is. */
export interface NetworkWeather {
  /** The one-way delay, in microseconds. One message in a hundred takes ten times as long. */
  readonly delayLow: Micros;
  readonly delayHigh: Micros;
  /** The probabilities, per thousand, that a protocol message is lost, duplicated or reordered. */
  readonly lossPerMille: number;
  readonly duplicatePerMille: number;
  readonly reorderPerMille: number;
  /** How many bytes may wait for a peer on a channel before `send` refuses. */
  readonly maxQueueBytes: number;
  /** Default: unlimited bandwidth. */
  readonly links?: LinkCapacity;
}

/** A network that loses nothing. */
export const FAIR_WEATHER: NetworkWeather = {
  delayLow: 50,
  delayHigh: 2000,
  lossPerMille: 0,
  duplicatePerMille: 0,
  reorderPerMille: 0,
  maxQueueBytes: 8 * 1024 * 1024,
};

/** Options of the virtual network. */
export interface VirtualNetworkOptions {
  readonly scheduler: Scheduler;
  readonly random: SeededRandom;
  readonly weather?: NetworkWeather;
}

/** What happened to a message or a connection. */
export type NetworkIncident = "lost" | "duplicated" | "reordered" | "stalled" | "arrivedLate" | "queueFull" | "reset";

/**
 * A transport that attaches a note to each payload for observers. A payload with a null note is never individually lost,
 * duplicated or reordered.
 */
export interface WatchedTransport<Note> extends Transport {
  sendNoted(peer: string, channel: Channel, payload: Uint8Array, note: Note | null): boolean;
}

const CHANNELS: readonly Channel[] = ["main", "bulk"];
const REDIAL_MICROS = 50_000;

/** @internal The network of a simulated cluster. */
export class VirtualNetwork<Note = never> {
  readonly #options: VirtualNetworkOptions;
  #weather: NetworkWeather;
  /** The listening endpoints, by address. */
  readonly #listening = new Map<string, Endpoint<Note>>();
  /** The number of active partitions for each ordered pair of hosts. Each host runs one node, whose port may change. */
  readonly #cuts = new Map<string, number>();
  /** Pairs of hosts between which connections are refused, counted likewise. */
  readonly #refusals = new Map<string, number>();
  /** Pairs of hosts between which everything takes longer, and by how much. */
  readonly #slowness = new Map<string, Micros>();
  readonly #links: VirtualLinks;
  readonly #flows = new WeakMap<Connection<Note>, Flow<Note>>();
  #processes = 0n;
  /** Payloads that arrived. */
  delivered = 0;
  /** Called with the note of each payload that reaches a node, before the node handles it. */
  onDelivered: ((from: string, to: string, note: Note) => void) | null = null;
  /** Called with the note of each payload that leaves its sender, and the time at which it is due to arrive. */
  onDeparted: ((from: string, to: string, note: Note, arrival: Micros) => void) | null = null;
  /** Called when the node at `at` learns that part of a payload has moved between it and `peer`. */
  onProgress: ((at: string, peer: string) => void) | null = null;
  /** Asked before a payload with a note is delivered. If it returns true, the payload is lost. */
  shouldDrop: ((note: Note) => boolean) | null = null;
  /** Asked before an address without a listener refuses a connection. If it returns true, there is no response instead. */
  isSilent: ((from: string, to: string) => boolean) | null = null;
  onIncident: ((what: NetworkIncident, from: string, to: string, note?: Note | null) => void) | null = null;

  constructor(options: VirtualNetworkOptions) {
    this.#options = options;
    this.#weather = options.weather ?? FAIR_WEATHER;
    this.#links = new VirtualLinks(options.scheduler, () => this.#weather.links);
  }

  setWeather(weather: NetworkWeather): void {
    this.#weather = weather;
  }

  /** A transport for one process of a node. */
  attach(address: string, clock: VirtualClock): WatchedTransport<Note> {
    this.#processes += 1n;
    const endpoint = new Endpoint<Note>(address, clock, this.#processes);
    const sendNoted = (peer: string, channel: Channel, payload: Uint8Array, note: Note | null): boolean => {
      const connection = endpoint.dialed.get(keyOf(peer, channel));
      if (connection === undefined || !connection.open) return false;
      if (connection.queuedBytes > 0 && connection.queuedBytes + payload.length > this.#weather.maxQueueBytes) {
        this.onIncident?.("queueFull", address, connection.to.address);
        return false;
      }
      connection.queue.push({ payload, note });
      connection.queuedBytes += payload.length;
      return true;
    };
    return {
      start: (handler) => {
        endpoint.handler = handler;
        this.#later(endpoint, 1, () => {
          this.#listening.set(address, endpoint);
          handler.listening();
          this.#dialAll(endpoint);
        });
      },
      setPeers: (peers) => {
        endpoint.peers = peers;
        for (const connection of [...endpoint.dialed.values()]) {
          const peer = peers.find(({ name }) => name === connection.peer);
          if (peer === undefined) this.#break(connection, "the peer was removed");
          else if (peer.address !== connection.to.address) this.#break(connection, "the peer has another address");
        }
        if (this.#listening.get(address) === endpoint) this.#dialAll(endpoint);
      },
      send: (peer, channel, payload) => sendNoted(peer, channel, payload, null),
      sendNoted,
      flush: () => {
        for (const connection of endpoint.dialed.values()) this.#flush(connection);
      },
      takeReadActivity: () => {
        const was = endpoint.readActivity;
        endpoint.readActivity = false;
        return was;
      },
      probe: (to, request, done) =>
        this.#exchange<Uint8Array>(endpoint, to, (peer, respond) => peer.handler?.probed?.(request, respond), done),
      identify: (to, done) =>
        this.#exchange<Occupant>(
          endpoint,
          to,
          (peer, respond) => respond(peer.handler?.acceptsPeers?.() === false ? "unknown" : (peer.hello() ?? null)),
          (error, occupant) => done(occupant ?? (error instanceof ProbeRefused ? "nobody" : "unknown")),
        ),
      close: (done) => {
        this.#end(endpoint);
        this.#later(endpoint, 1, done);
      },
    };
  }

  /** The process at this address has ended. Its peers notice after a while. */
  crash(address: string): void {
    const endpoint = this.#on(address);
    if (endpoint !== undefined) this.#end(endpoint);
  }

  /** The endpoint on the host of this address. */
  #on(address: string): Endpoint<Note> | undefined {
    for (const endpoint of this.#listening.values()) if (hostOf(endpoint.address) === hostOf(address)) return endpoint;
    return undefined;
  }

  /**
   * Blocks messages from one address to the other. Returns a function that heals the partition. Overlapping partitions must each
   * be healed.
   */
  cut(from: string, to: string): () => void {
    return hold(this.#cuts, pairOf(from, to), () => this.#releaseStalled(from, to));
  }

  /**
   * Refuses connections from one address to the other, as a firewall would, and breaks the open ones. The target process keeps
   * running and can dial out. Returns a function that undoes this.
   */
  refuse(from: string, to: string): () => void {
    const heal = hold(this.#refusals, pairOf(from, to), () => undefined);
    for (const connection of [...(this.#on(from)?.dialed.values() ?? [])])
      if (hostOf(connection.to.address) === hostOf(to)) this.#break(connection, "the connection was reset");
    return heal;
  }

  /** Delays everything that one address sends to the other, in order. */
  slow(from: string, to: string, extra: Micros): void {
    if (extra > 0) this.#slowness.set(pairOf(from, to), extra);
    else this.#slowness.delete(pairOf(from, to));
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(pairOf(from, to));
  }

  /** Breaks every connection between two addresses. Messages in flight are lost. */
  reset(one: string, other: string): void {
    for (const [from, to] of [
      [one, other],
      [other, one],
    ] as const) {
      for (const connection of [...(this.#on(from)?.dialed.values() ?? [])]) {
        if (hostOf(connection.to.address) !== hostOf(to)) continue;
        this.onIncident?.("reset", from, to);
        this.#break(connection, "the connection was reset");
      }
    }
  }

  #delay(): Micros {
    const { random } = this.#options;
    const { delayLow, delayHigh, links } = this.#weather;
    const usual = random.between(delayLow, delayHigh);
    return (random.chance(10) ? usual * 10 : usual) + (links?.latency ?? 0);
  }

  #later(endpoint: Endpoint<Note>, delay: Micros, body: () => void): void {
    this.#options.scheduler.schedule(delay, () => endpoint.clock.asNode(body));
  }

  // ---- Dialing ----

  #dialAll(endpoint: Endpoint<Note>): void {
    for (const peer of endpoint.peers) for (const channel of CHANNELS) this.#dial(endpoint, peer, channel);
  }

  #dial(from: Endpoint<Note>, peer: PeerAddress, channel: Channel): void {
    const key = keyOf(peer.name, channel);
    if (!from.alive || from.dialed.has(key) || from.pausing.has(key)) return;
    const to = this.#listening.get(peer.address);
    const again = (reason: string, refused: boolean, rejected = false): void =>
      this.#redial(from, peer.name, channel, () => from.handler?.closed(peer.name, channel, reason, refused, rejected));
    if (to === undefined && this.isSilent?.(from.address, peer.address) === true) return again("no response", false);
    if (to === undefined || !to.alive || this.#refusals.has(pairOf(from.address, peer.address)))
      return again("connection refused", true);
    if (this.isCut(from.address, peer.address) || this.isCut(peer.address, from.address)) return again("no response", false);
    if (to.handler?.acceptsPeers?.() === false) return again("it closed the connection", false);
    const hello = from.hello();
    if (hello === undefined) return;
    const connection: Connection<Note> = {
      from,
      to,
      peer: peer.name,
      channel,
      hello,
      open: false,
      queue: [],
      queuedBytes: 0,
      lastArrival: 0,
      lastReceipt: 0,
      stalled: [],
    };
    from.dialed.set(key, connection);
    // The handshake takes one round trip, after which each side has checked the other's hello.
    this.#later(to, this.#delay(), () => {
      const refusal = to.objectionTo(hello, null);
      // As over TCP: a node that refuses does not send a hello, and one that is closing can't.
      const response = refusal === null ? to.hello() : undefined;
      if (refusal === null && to.alive) to.accepted.add(connection);
      this.#later(from, this.#delay(), () => this.#responded(connection, key, refusal, response, again));
    });
    // A peer that dies meanwhile never answers.
    this.#later(from, 10 * REDIAL_MICROS, () => {
      if (!connection.open && from.dialed.get(key) === connection) {
        from.dialed.delete(key);
        again("no response", false);
      }
    });
  }

  /** After a delay, reports that the connection has closed. Then redials after a pause, if the node still has this peer. */
  #redial(from: Endpoint<Note>, peer: string, channel: Channel, closed: () => void): void {
    const key = keyOf(peer, channel);
    from.pausing.add(key);
    this.#later(from, this.#delay(), () => {
      if (from.alive) closed();
      this.#later(from, REDIAL_MICROS + this.#delay(), () => {
        from.pausing.delete(key);
        const address = from.peers.find((each) => each.name === peer);
        if (address !== undefined) this.#dial(from, address, channel);
      });
    });
  }

  #responded(
    connection: Connection<Note>,
    key: string,
    refusal: Objection | null,
    hello: PeerHello | undefined,
    again: (reason: string, refused: boolean, rejected: boolean) => void,
  ): void {
    const { from, to, peer, channel } = connection;
    if (!from.alive || from.dialed.get(key) !== connection) return;
    const isOther = hello !== undefined && hello.name !== peer && peer !== to.address;
    const objection: Objection | null = isOther
      ? { kind: "refuse", reason: `it identifies itself as ${hello.name}` }
      : hello === undefined
        ? refusal
        : from.objectionTo(hello, to.address);
    if (!to.alive || objection !== null || hello === undefined) {
      from.dialed.delete(key);
      to.accepted.delete(connection);
      if (refusal?.kind === "copy" && to.hello()?.name === peer) from.handler?.foundToBeCopy?.(refusal.reason);
      const isRejected = objection !== null && objection.kind !== "wait";
      if (isRejected) from.handler?.warning(`${peer}: ${objection.reason}`);
      again(objection?.reason ?? "the connection was closed", false, isRejected);
      return;
    }
    connection.open = true;
    from.handler?.opened(peer, channel, hello);
  }

  /** A probe's request or response can be lost to a partition or a crash. The caller then times out. */
  #exchange<Response>(
    from: Endpoint<Note>,
    address: string,
    serve: (peer: Endpoint<Note>, respond: (response: Response | null) => void) => void,
    done: (error: Error | null, response: Response | null) => void,
  ): void {
    let isOver = false;
    const finish: typeof done = (error, response) => {
      if (!isOver && from.alive) done(error, response);
      isOver = true;
    };
    this.#later(from, 10 * REDIAL_MICROS, () => finish(new Error("no response"), null));
    const to = this.#listening.get(address);
    if (to === undefined && (this.isCut(from.address, address) || this.isSilent?.(from.address, address) === true)) return;
    if (to === undefined) return this.#later(from, this.#delay(), () => finish(new ProbeRefused("connection refused"), null));
    this.#later(to, this.#delay(), () => {
      if (!to.alive || this.isCut(from.address, address)) return;
      serve(to, (response) => {
        if (!this.isCut(address, from.address) && response !== null)
          this.#later(from, this.#delay(), () => finish(null, response));
      });
    });
  }

  // ---- Sending ----

  #flush(connection: Connection<Note>): void {
    if (!connection.open || connection.queue.length === 0) return;
    const packets = connection.queue;
    connection.queue = [];
    // Once a connection has a flow, it keeps it, so that its order survives a change of the weather.
    const flow = this.#flows.get(connection) ?? (this.#weather.links === undefined ? null : this.#addFlow(connection));
    if (flow === null) this.#propagate(connection, packets, 0);
    else this.#links.send(flow, packets);
  }

  #addFlow(connection: Connection<Note>): Flow<Note> {
    const flow: Flow<Note> = {
      from: hostOf(connection.from.address),
      to: hostOf(connection.to.address),
      packets: [],
      sentBytes: 0,
      unreportedBytes: 0,
      departed: (packets, progress) => {
        if (connection.open) this.#propagate(connection, packets, progress);
        else flow.packets.length = 0;
      },
    };
    this.#flows.set(connection, flow);
    return flow;
  }

  #propagate(connection: Connection<Note>, packets: readonly Packet<Note>[], progress: number): void {
    const { scheduler } = this.#options;
    let bytes = 0;
    for (const { payload } of packets) bytes += payload.length;
    const extra =
      this.#slowness.size === 0 ? 0 : (this.#slowness.get(pairOf(connection.from.address, connection.to.address)) ?? 0);
    const arrival = Math.max(connection.lastArrival, scheduler.now() + this.#delay() + extra);
    connection.lastArrival = arrival;
    for (const { note } of packets)
      if (note !== null) this.onDeparted?.(connection.from.address, connection.to.address, note, arrival);
    this.#later(connection.to, arrival - scheduler.now(), () => {
      connection.queuedBytes -= bytes;
      if (this.#isGone(connection)) return;
      if (connection.stalled.length > 0 || this.isCut(connection.from.address, connection.to.address))
        return this.#stall(connection, packets);
      for (const packet of packets) this.#arrive(connection, packet);
      if (progress > 0 && connection.channel === "main" && !this.#isGone(connection)) this.#reportProgress(connection, progress);
    });
  }

  /** The receiver sees a partial payload at once. The sender learns of it from a receipt (platform/tcp/receipts.ts). */
  #reportProgress(connection: Connection<Note>, bytes: number): void {
    const { from, to } = connection;
    this.onProgress?.(to.address, from.address);
    to.handler?.progressed?.(connection.hello, "inbound", bytes);
    const now = this.#options.scheduler.now();
    if (now - connection.lastReceipt < (this.#weather.links?.receiptMicros ?? 0)) return;
    connection.lastReceipt = now;
    const hello = to.hello();
    this.#later(from, this.#delay(), () => {
      if (hello === undefined || !connection.open || this.isCut(to.address, from.address)) return;
      this.onProgress?.(from.address, to.address);
      from.handler?.progressed?.(hello, "outbound");
    });
  }

  #isGone(connection: Connection<Note>): boolean {
    return !connection.open || !connection.to.alive || !connection.to.accepted.has(connection);
  }

  /** A protocol message may be lost, duplicated or late. Everything else arrives. */
  #arrive(connection: Connection<Note>, packet: Packet<Note>): void {
    const { lossPerMille, duplicatePerMille, reorderPerMille } = this.#weather;
    if (packet.note !== null && lossPerMille + duplicatePerMille + reorderPerMille > 0) {
      const { random } = this.#options;
      const report = (what: NetworkIncident): void =>
        this.onIncident?.(what, connection.from.address, connection.to.address, packet.note);
      const later = (): void =>
        this.#later(connection.to, this.#delay() * random.between(1, 20), () => {
          if (!this.#isGone(connection)) this.#deliver(connection, packet);
        });
      if (random.chance(lossPerMille)) return report("lost");
      if (random.chance(duplicatePerMille)) {
        report("duplicated");
        later();
      }
      if (random.chance(reorderPerMille)) {
        report("reordered");
        return later();
      }
    }
    this.#deliver(connection, packet);
  }

  #deliver({ from, to, channel, hello }: Connection<Note>, { payload, note }: Packet<Note>): void {
    if (!to.alive || (note !== null && this.shouldDrop?.(note) === true)) return;
    this.delivered += 1;
    to.readActivity = true;
    if (note !== null) this.onDelivered?.(from.address, to.address, note);
    // A copy, as a socket makes one, so that the receiver can't change what was sent.
    to.handler?.received(hello, channel, payload.slice());
  }

  /** Holds messages back during a partition. If it heals before the connection breaks, they arrive late. */
  #stall(connection: Connection<Note>, packets: readonly Packet<Note>[]): void {
    const first = connection.stalled.length === 0;
    connection.stalled.push(...packets);
    if (!first || packets.length === 0) return;
    this.onIncident?.("stalled", connection.from.address, connection.to.address);
    const timeoutMicros = this.#options.random.between(20_000, 2_000_000);
    this.#options.scheduler.schedule(timeoutMicros, () => {
      if (connection.stalled.length > 0 && connection.open) this.#break(connection, "the connection was lost");
    });
  }

  #releaseStalled(from: string, to: string): void {
    for (const connection of this.#on(from)?.dialed.values() ?? []) {
      if (hostOf(connection.to.address) !== hostOf(to) || connection.stalled.length === 0) continue;
      const packets = connection.stalled;
      this.onIncident?.("arrivedLate", from, to);
      this.#later(connection.to, this.#delay(), () => {
        connection.stalled = [];
        if (this.#isGone(connection)) return;
        for (const packet of packets) this.#arrive(connection, packet);
      });
    }
  }

  // ---- Stopping ----

  /** Both sides forget the connection. The side that dialed it is told, and dials again. */
  #break(connection: Connection<Note>, reason: string): void {
    const { from, to, peer, channel } = connection;
    const key = keyOf(peer, channel);
    const wasOpen = connection.open;
    connection.open = false;
    connection.stalled = [];
    to.accepted.delete(connection);
    if (from.dialed.get(key) !== connection) return;
    from.dialed.delete(key);
    if (!from.alive) return;
    this.#redial(from, peer, channel, () => {
      if (wasOpen) from.handler?.closed(peer, channel, reason, false);
    });
  }

  #end(endpoint: Endpoint<Note>): void {
    if (!endpoint.alive) return;
    endpoint.alive = false;
    if (this.#listening.get(endpoint.address) === endpoint) this.#listening.delete(endpoint.address);
    for (const connection of endpoint.dialed.values()) {
      connection.open = false;
      connection.to.accepted.delete(connection);
    }
    endpoint.dialed.clear();
    for (const connection of [...endpoint.accepted]) this.#break(connection, "the connection was closed by the peer");
  }
}

/** Increments a pair's count. Returns a function that decrements it once, and calls `released` when it reaches 0. */
function hold(counts: Map<string, number>, pair: string, released: () => void): () => void {
  counts.set(pair, (counts.get(pair) ?? 0) + 1);
  let held = true;
  return () => {
    if (!held) return;
    held = false;
    const left = (counts.get(pair) ?? 1) - 1;
    if (left > 0) counts.set(pair, left);
    else counts.delete(pair);
    if (left === 0) released();
  };
}

function hostOf(address: string): string {
  return address.slice(0, address.lastIndexOf(":"));
}

function pairOf(from: string, to: string): string {
  return `${hostOf(from)} ${hostOf(to)}`;
}

function keyOf(peer: string, channel: Channel): string {
  return `${peer} ${channel}`;
}
