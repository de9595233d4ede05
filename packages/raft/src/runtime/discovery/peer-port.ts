/** A replica's transport. It serves probes from the start, and carries Raft messages once it has been lent to the node. */
import type { Hello, Transport, TransportHandler } from "../ports.js";

export type ProbeHandler = Required<Pick<TransportHandler, "probed" | "warning">>;

const NO_HELLO: Hello = { clusterId: new Uint8Array(16), name: "-", incarnation: 0n, boot: 0, founders: [] };

export class PeerPort {
  readonly address: string;
  readonly #transport: Transport;
  readonly #replica: ProbeHandler;
  #node: TransportHandler | null = null;

  constructor(address: string, transport: Transport, replica: ProbeHandler) {
    this.address = address;
    this.#transport = transport;
    this.#replica = replica;
  }

  listen(done: (error: Error | null) => void): void {
    let isListening = false;
    this.#transport.start({
      listening: () => {
        isListening = true;
        done(null);
      },
      failed: (error) => (isListening ? this.#node?.failed(error) : done(error)),
      probed: this.#replica.probed,
      acceptsPeers: () => this.#node !== null,
      warning: (message) => (this.#node ?? this.#replica).warning(message),
      hello: () => this.#node?.hello() ?? NO_HELLO,
      vet: (hello, dialedAt) => this.#node?.vet?.(hello, dialedAt) ?? null,
      foundToBeCopy: (reason) => this.#node?.foundToBeCopy?.(reason),
      greet: (hello, direction) => (this.#node === null ? "the node is not running" : this.#node.greet(hello, direction)),
      opened: (peer, channel, hello) => this.#node?.opened(peer, channel, hello),
      closed: (...args) => this.#node?.closed(...args),
      received: (hello, channel, payload) => this.#node?.received(hello, channel, payload),
      progressed: (hello, direction, bytes) => this.#node?.progressed?.(hello, direction, bytes),
    });
  }

  probe(address: string, request: Uint8Array, done: (error: Error | null, response: Uint8Array | null) => void): void {
    if (this.#transport.probe === undefined) done(new Error("the transport does not support probes"), null);
    else this.#transport.probe(address, request, done);
  }

  /** Returns the node's transport. `beforeStart` runs when the node starts it, and delays all traffic until it calls back. */
  lend(beforeStart: (proceed: () => void) => void): Transport {
    const transport = this.#transport;
    let peers: Parameters<Transport["setPeers"]>[0] = [];
    return {
      start: (handler) =>
        beforeStart(() => {
          this.#node = handler;
          handler.listening();
          transport.setPeers(peers);
        }),
      setPeers: (wanted) => {
        peers = wanted;
        if (this.#node !== null) transport.setPeers(peers);
      },
      send: transport.send.bind(transport),
      flush: transport.flush.bind(transport),
      takeReadActivity: transport.takeReadActivity.bind(transport),
      ...(transport.free !== undefined && { free: transport.free.bind(transport) }),
      ...(transport.identify !== undefined && { identify: transport.identify.bind(transport) }),
      ...(transport.checkPeers !== undefined && { checkPeers: transport.checkPeers.bind(transport) }),
      close: (done) => this.close(done),
    };
  }

  #closing: (() => void)[] | "closed" | null = null;

  /** Both the node and the replica call this. */
  close(done: () => void): void {
    if (this.#closing === "closed") return done();
    if (this.#closing !== null) return void this.#closing.push(done);
    const waiting = [done];
    this.#closing = waiting;
    this.#transport.close(() => {
      this.#closing = "closed";
      for (const each of waiting) each();
    });
  }
}
