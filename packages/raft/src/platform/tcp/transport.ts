/**
 * The Transport port over TCP.
 *
 * Every node opens two connections to every peer, one per channel, and sends only on these outbound connections (tcp/link.ts).
 * Inbound connections only receive (tcp/listener.ts). The framing and handshake are implemented in runtime/wire and described in
 * docs/internals/wire-format.md.
 *
 * Receipts show whether an outbound connection is alive (tcp/receipts.ts). An inbound handshake also reveals when a peer has
 * restarted.
 */
import { randomBytes } from "node:crypto";
import type { Channel, Occupant, PeerAddress, PeerHello, Transport, TransportHandler } from "../../runtime/ports.js";
import { ProbeRefused } from "../../runtime/ports.js";
import { decodeIdentity, IDENTIFY } from "../../runtime/wire/handshake.js";
import { WarningLimiter } from "../log/warning-limiter.js";
import { setTimeout } from "../process/fake-timers.js";
import { freeBuffer } from "../process/free-buffer.js";
import { type PeerSecurity, peerSecurityOf } from "../tls/peer-security.js";
import { Exposure } from "./exposure.js";
import { hasRestarted, TcpLink } from "./link.js";
import { checkListening, TcpListener } from "./listener.js";
import { DEFAULT_SETTINGS, type TcpContext, type TcpSettings, type TcpTransportOptions } from "./options.js";
import { sendProbe } from "./probe.js";

export type { TcpTransportOptions } from "./options.js";

const OPTIONAL_TLS =
  "members without TLS are accepted too, so nothing is protected yet: once all members have certificates, restart each without this option (--tls-optional, or peerTls.optional in a program)";

/** While a peer is slow to read, at most this many buffers wait to be freed. Others are left to the garbage collector. */
const MAX_UNFREED = 8;
/** How long the renewal of one connection may delay the next, so that a stalled peer does not use up the others' grace period. */
const MAX_TURN_MS = 500;

interface Peer {
  readonly address: PeerAddress;
  readonly main: TcpLink;
  readonly bulk: TcpLink;
}

export class TcpTransport implements Transport {
  readonly #settings: TcpSettings;
  readonly #listen: TcpTransportOptions["listen"];
  readonly #tls: PeerSecurity | null;
  readonly #exposure: Exposure;
  readonly #founders: readonly string[];
  #stopWatchingTls: () => void = () => undefined;
  readonly #limiter = new WarningLimiter();
  /** The peers to dial once the node is listening. */
  #wanted: readonly PeerAddress[] = [];
  readonly #peers = new Map<string, Peer>();
  /** Null until the node is listening, because a node that peers cannot reach must not participate. */
  #dialing: TcpContext | null = null;
  #listener: TcpListener | null = null;
  /** Cancels each probe in flight. */
  readonly #probes = new Set<() => void>();
  /** Resolves when the next renewal of a connection may start. */
  #renewals: Promise<void> = Promise.resolve();
  #readActivity = false;
  /** Whether anything was queued since the last flush. */
  #hasQueued = false;
  /** Buffers that the node has released, but that a link may still be sending. */
  readonly #unfreed: Uint8Array[] = [];
  #isClosed = false;

  /** Throws a RaftError if the `tls` files are invalid. No sockets are opened until `start`. */
  constructor(options: TcpTransportOptions) {
    this.#settings = { ...DEFAULT_SETTINGS, ...options };
    this.#listen = options.listen;
    this.#tls = peerSecurityOf(options, options.dialedHost, options.clientCaFile);
    this.#exposure = new Exposure(options);
    this.#founders = options.founders ?? [];
  }

  /** The listening port, or null before `listening` and after `close`. */
  get port(): number | null {
    return this.#listener?.port ?? null;
  }

  check(callback: (error: Error | null) => void): void {
    checkListening(this.#listen, callback, this.#exposure);
  }

  checkPeers(addresses: readonly string[], callback: (error: Error | null) => void): void {
    if (this.#listener === null) callback(null);
    else this.#listener.checkPeers(addresses, callback);
  }

  start(handler: TransportHandler): void {
    const processId = randomBytes(8).readBigUInt64LE();
    const context: TcpContext = {
      settings: this.#settings,
      handler,
      tls: this.#tls,
      exposure: this.#exposure,
      hello: () => ({ ...handler.hello(), processId }),
      noteRead: () => {
        this.#readActivity = true;
      },
      warn: (key, message) => {
        if (!this.#isClosed && this.#limiter.allow(key)) handler.warning(message);
      },
      dialing: (address) => this.#listener?.expect(address),
      accepted: (hello) => this.#accepted(hello),
      inTurn: (renew) => this.#inTurn(renew),
      isPeer: (name) => this.#peersNamed(name).length > 0,
    };
    if (this.#tls !== null) this.#stopWatchingTls = this.#tls.watch((message) => context.warn(message, message));
    if (this.#tls?.isOptional === true) context.warn("optional TLS", OPTIONAL_TLS);
    this.#listener = new TcpListener(context, this.#listen);
    // A node that has not joined yet dials nobody, so only its options show where its peers are.
    const callers = this.#wanted.length === 0 ? this.#founders : [];
    this.#listener.start([...this.#wanted.map(({ address }) => address), ...callers], () => {
      for (const address of callers) this.#listener?.expect(address);
      this.#dialing = context;
      handler.listening();
      this.#dialWanted();
    });
  }

  // ---- Peers ----

  setPeers(peers: readonly PeerAddress[]): void {
    this.#wanted = peers;
    this.#dialWanted();
  }

  #dialWanted(): void {
    const context = this.#dialing;
    if (context === null) return;
    const wanted = new Map(this.#wanted.map((peer) => [peer.name, peer]));
    for (const [name, peer] of [...this.#peers]) {
      if (wanted.get(name)?.address === peer.address.address) continue;
      this.#peers.delete(name);
      peer.main.stop(true);
      peer.bulk.stop(true);
    }
    for (const address of wanted.values()) {
      if (this.#peers.has(address.name)) continue;
      const peer: Peer = {
        address,
        main: new TcpLink(context, address, "main"),
        bulk: new TcpLink(context, address, "bulk"),
      };
      this.#peers.set(address.name, peer);
      peer.main.dial();
      peer.bulk.dial();
    }
  }

  /** Returns the peers with this name, including peers that were dialed by address and reported this name. */
  #peersNamed(name: string): readonly Peer[] {
    return [...this.#peers.values()].filter(
      ({ address, main, bulk }) => address.name === name || main.hello?.name === name || bulk.hello?.name === name,
    );
  }

  /**
   * Handles an inbound connection, which shows that the peer is up. If the peer has restarted, the outbound connections are dead.
   */
  #accepted(hello: PeerHello): void {
    for (const link of this.#peersNamed(hello.name).flatMap(({ main, bulk }) => [main, bulk])) {
      if (link.hello === null) link.dialNow();
      else if (hasRestarted(link.hello, hello)) link.reset(`${hello.name} has restarted`);
      else link.renewIfOutdated();
    }
  }

  #inTurn(renew: (done: () => void) => void): void {
    this.#renewals = this.#renewals.then(
      () =>
        new Promise((resolve) => {
          setTimeout(resolve, MAX_TURN_MS).unref();
          renew(resolve);
        }),
    );
  }

  // ---- Sending ----

  send(peer: string, channel: Channel, payload: Uint8Array): boolean {
    this.#hasQueued = true;
    return this.#peers.get(peer)?.[channel].send(payload) ?? false;
  }

  flush(): void {
    if (!this.#hasQueued) return;
    this.#hasQueued = false;
    for (const peer of this.#peers.values()) {
      peer.main.flush();
      peer.bulk.flush();
    }
    if (this.#unfreed.length > 0) this.#freeIfSent();
  }

  free(bytes: Uint8Array): void {
    if (this.#unfreed.push(bytes) > MAX_UNFREED) this.#unfreed.shift();
    this.#freeIfSent();
  }

  #freeIfSent(): void {
    // A socket reads from a payload until it has been written, and would send whatever reuses the memory.
    for (const { main, bulk } of this.#peers.values()) if (main.isSending || bulk.isSending) return;
    for (const bytes of this.#unfreed.splice(0)) freeBuffer(bytes);
  }

  takeReadActivity(): boolean {
    const activity = this.#readActivity;
    this.#readActivity = false;
    return activity;
  }

  probe(address: string, request: Uint8Array, callback: (error: Error | null, response: Uint8Array | null) => void): void {
    if (this.#isClosed) return;
    this.#listener?.expect(address);
    const cancel = sendProbe(address, request, this.#tls, this.#settings, (error, response) => {
      this.#probes.delete(cancel);
      callback(error, response);
    });
    this.#probes.add(cancel);
  }

  identify(address: string, callback: (occupant: Occupant) => void): void {
    this.probe(address, IDENTIFY, (error, response) => {
      if (response !== null) callback(decodeIdentity(response) ?? "unknown");
      else callback(error instanceof ProbeRefused ? "nobody" : "unknown");
    });
  }

  // ---- Closing ----

  close(callback: () => void): void {
    this.#isClosed = true;
    this.#dialing = null;
    this.#stopWatchingTls();
    for (const peer of this.#peers.values()) {
      peer.main.stop(false);
      peer.bulk.stop(false);
    }
    this.#peers.clear();
    for (const cancel of this.#probes) cancel();
    if (this.#listener === null) callback();
    else this.#listener.close(callback);
  }
}
