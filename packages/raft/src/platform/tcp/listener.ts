/**
 * Accepts inbound connections from peers. They carry messages only toward this node, which writes nothing to them except the
 * handshake response and receipts (tcp/receipts.ts). A connection is untrusted until its handshake completes, so it is allowed
 * few resources until then.
 */
import { type AddressInfo, createServer, isIPv4, type Server, type Socket } from "node:net";
import { decoding } from "../../core/bytes.js";
import type { Channel, PeerHello } from "../../runtime/ports.js";
import { FrameDecoder } from "../../runtime/wire/frame.js";
import {
  decodeOpening,
  encodeAccepted,
  encodeCopyRefusal,
  encodeIdentity,
  encodeProbe,
  encodeRefused,
  HandshakeReader,
  IDENTIFY,
  isProbe,
} from "../../runtime/wire/handshake.js";
import { freeBuffer } from "../process/free-buffer.js";
import { TLS_FIRST_BYTE } from "../tls/handshakes.js";
import type { PeerSecurity } from "../tls/peer-security.js";
import { formatAddress, type HostAndPort, listenErrorText, listenOptions } from "./address.js";
import type { Exposure } from "./exposure.js";
import { externalAddresses, firstRemote, isLoopbackByName, locate } from "./loopback-name.js";
import { KEEP_ALIVE_DELAY_MS, type TcpContext } from "./options.js";
import { ReceiptWriter } from "./receipts.js";

/** How long a rejected connection stays open, so that the caller can read the reason. */
const REFUSAL_LINGER_MS = 1000;

/** Checks that an address is available, and that `exposure` allows it, by listening on it briefly. */
export function checkListening(listen: HostAndPort, done: (error: Error | null) => void, exposure?: Exposure): void {
  const server = createServer((socket) => socket.destroy());
  bind(server, listen, exposure, (error) => (error === null ? server.close(() => done(null)) : done(error)));
}

/** A name is judged by the address that was bound, before any connection is accepted. After an error, the server is closed. */
function bind(server: Server, listen: HostAndPort, exposure: Exposure | undefined, done: (error: Error | null) => void): void {
  const objectionTo = (ip: string): Error | null => exposure?.objectionTo(ip, formatAddress(listen)) ?? null;
  // An IPv6 address has many spellings, so only its bound form shows that it is loopback.
  const early = isIPv4(listen.host) || listen.host === "::" ? objectionTo(listen.host) : null;
  if (early !== null) return process.nextTick(done, early);
  const failed = (error: Error): void => done(new Error(listenErrorText(error, listen), { cause: error }));
  server.once("error", failed).listen({ ...listenOptions(listen), exclusive: true }, () => {
    server.off("error", failed);
    const objection = objectionTo((server.address() as AddressInfo).address);
    if (objection === null) done(null);
    else server.close(() => done(objection));
  });
}

interface Greeted {
  readonly channel: Channel;
  readonly hello: PeerHello;
  readonly decoder: FrameDecoder;
  readonly receipts: ReceiptWriter;
}

interface Connection {
  /** The socket for messages: the TLS socket, once there is one. */
  socket: Socket;
  /** The caller's host, without the port. */
  readonly remote: string;
  readonly reader: HandshakeReader;
  timer: NodeJS.Timeout | undefined;
  state: "handshake" | "probed" | "refused" | "greeted" | "closed";
  greeted: Greeted | null;
  /** A reason to reject the caller regardless of its handshake, such as an invalid certificate. Null if there is none. */
  objection: string | null;
  /** What has arrived since the last call of `progressed`. */
  unreportedBytes: number;
}

export class TcpListener {
  readonly #context: TcpContext;
  readonly #listen: HostAndPort;
  readonly #server: Server;
  /** The loopback address that the node's name resolved to, while it is the only one. See tcp/loopback-name.ts. */
  #onlyLoopback: string | null = null;
  readonly #externalServers: Server[] = [];
  #isStarting = true;
  #closing: (() => void) | null = null;
  /** Connections that have not completed the handshake, oldest first. Rejected connections stay here until they close. */
  readonly #pending = new Set<Connection>();
  /** One connection for each channel and name. */
  readonly #greeted = new Map<string, Connection>();

  constructor(context: TcpContext, listen: HostAndPort) {
    this.#context = context;
    this.#listen = listen;
    this.#server = this.#createServer();
  }

  #createServer(): Server {
    return createServer({ noDelay: true, keepAlive: true, keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS }, (socket) =>
      this.#connected(socket),
    );
  }

  get port(): number | null {
    const address = this.#server.address();
    return typeof address === "object" ? (address?.port ?? null) : null;
  }

  /** `peers` are the addresses of the other members. */
  start(peers: readonly string[], listening: () => void): void {
    const finish = (error: Error | null): void => {
      this.#isStarting = false;
      if (this.#closing !== null) return this.close(this.#closing);
      if (error === null) listening();
      else this.#context.handler.failed(error);
    };
    bind(this.#server, this.#listen, this.#context.exposure, (error) => {
      if (error !== null) return finish(error);
      // Accepting one connection can fail, for example with EMFILE. Existing connections are unaffected.
      this.#server.on("error", ({ message }) =>
        this.#context.warn("accept", `a connection to ${formatAddress(this.#listen)} could not be accepted: ${message}`),
      );
      const { address } = this.#server.address() as AddressInfo;
      if (isLoopbackByName(this.#listen.host, address)) this.#onlyLoopback = address;
      this.checkPeers(peers, finish);
    });
  }

  /** Reports an error if one of these peers is remote, although the node's name confines it to loopback. */
  checkPeers(addresses: readonly string[], done: (error: Error | null) => void): void {
    const { exposure, settings } = this.#context;
    if (this.#onlyLoopback === null || !exposure.isConfined || exposure.isExplicit || addresses.length === 0) return done(null);
    void firstRemote(addresses, settings.handshakeTimeoutMs).then((remote) =>
      done(remote === undefined ? null : this.#refusalOf(remote)),
    );
  }

  #refusalOf(peerAddress: string): Error {
    return this.#context.exposure.refusal(
      `${this.#listen.host} resolves to the loopback address ${this.#onlyLoopback}, which ${peerAddress} cannot reach, so the peer port would have to listen beyond loopback`,
      (name) => `. If a proxy forwards peer connections to loopback, set ${name("listenPeer")} to that address instead`,
    );
  }

  /** Makes sure that the peer at this address can connect to this node. */
  expect(peerAddress: string): void {
    if (this.#onlyLoopback === null) return;
    void locate(peerAddress).then((location) => {
      const loopback = this.#onlyLoopback;
      if (location === "local" || loopback === null || this.#closing !== null) return;
      if (location === "unresolved")
        return this.#context.warn(
          "loopback only",
          `${this.#listen.host} resolves to the loopback address ${loopback}, and the peer ${peerAddress} does not resolve, so this ` +
            "node listens only on loopback: if it has peers on other machines, correct the hosts file or set the address to listen on",
        );
      const { isConfined, isExplicit } = this.#context.exposure;
      // The peer's name did not resolve at startup, or another member has added the peer.
      if (isConfined) return isExplicit ? undefined : this.#context.warn("loopback only", this.#refusalOf(peerAddress).message);
      this.#onlyLoopback = null;
      const hosts = externalAddresses();
      for (const host of hosts) this.#listenAlsoOn(host);
      const action =
        hosts.length === 0 ? "but this machine has no other address" : `so this node also listens on ${hosts.join(", ")}`;
      this.#context.warn(
        "loopback name",
        `${this.#listen.host} resolves to the loopback address ${loopback}, which ${peerAddress} cannot reach, ${action}: ` +
          "to choose the address yourself, correct the hosts file or set the address to listen on",
      );
    });
  }

  #listenAlsoOn(host: string): void {
    const listen = { host, port: this.port ?? this.#listen.port };
    const server = this.#createServer();
    server.on("error", (error) => this.#context.warn(`listen ${host}`, listenErrorText(error, listen)));
    server.listen({ ...listen, exclusive: true }, () => {
      if (this.#closing === null) this.#externalServers.push(server);
      else server.close();
    });
  }

  /** Closes all connections, and calls `done` when the address has been released. */
  close(done: () => void): void {
    this.#closing = done;
    for (const connection of [...this.#pending, ...this.#greeted.values()]) this.#drop(connection);
    for (const server of this.#externalServers) server.close();
    // A DNS lookup cannot be canceled, so if the server is still starting, `start` completes the close.
    if (!this.#isStarting) this.#server.close(() => done());
  }

  // ---- One connection ----

  #connected(socket: Socket): void {
    if (this.#isStarting || this.#closing !== null) return void socket.destroy();
    const [oldest] = this.#pending;
    if (this.#pending.size >= this.#context.settings.maxUnauthenticated && oldest !== undefined) this.#drop(oldest);
    const connection: Connection = {
      socket,
      remote: remoteHost(socket),
      reader: new HandshakeReader(),
      timer: undefined,
      state: "handshake",
      greeted: null,
      objection: null,
      unreportedBytes: 0,
    };
    this.#pending.add(connection);
    const { handshakeTimeoutMs } = this.#context.settings;
    connection.timer = setTimeout(
      () => this.#dropNonPeer(connection, `it did not complete the handshake within ${handshakeTimeoutMs} ms`),
      handshakeTimeoutMs,
    );
    if (this.#context.tls === null) this.#read(connection, socket, null);
    else this.#secure(connection, socket, this.#context.tls);
    // Errors are handled by the close event that follows them.
    socket.on("error", () => undefined);
    socket.on("close", () => {
      if (connection.state === "handshake" && connection.reader.length > 0)
        this.#dropNonPeer(connection, "it disconnected during the handshake");
      this.#drop(connection);
    });
  }

  #read(connection: Connection, socket: Socket, objection: string | null): void {
    connection.socket = socket;
    connection.objection = objection;
    if (isClosed(connection)) return void socket.destroy();
    socket.on("data", (chunk: Buffer) => this.#arrived(connection, chunk));
    socket.resume();
  }

  /**
   * Negotiates TLS. The handshake of a caller without TLS or with an invalid certificate is still read, so that the caller can be
   * told why it is rejected.
   */
  #secure(connection: Connection, socket: Socket, tls: PeerSecurity): void {
    tls.acceptor.accept(socket, {
      secured: (inner, objection) => this.#read(connection, inner, objection && `the caller is not trusted: ${objection}`),
      plain: () => this.#read(connection, socket, tls.isOptional ? null : tls.plaintextObjection),
      failed: (reason) => this.#dropNonPeer(connection, reason),
    });
  }

  #arrived(connection: Connection, chunk: Uint8Array): void {
    if (connection.state === "closed") return;
    this.#context.noteRead();
    if (connection.greeted !== null) this.#deliver(connection, connection.greeted, chunk);
    else if (connection.state === "handshake") this.#handshake(connection, chunk);
  }

  #handshake(connection: Connection, chunk: Uint8Array): void {
    const { reader, socket, objection } = connection;
    // The rejection is not valid TLS, which tells the caller that this node does not use TLS.
    if (reader.length === 0 && chunk[0] === TLS_FIRST_BYTE) return this.#refuse(connection, SPEAKS_TLS);
    const read = decoding(() => reader.push(chunk));
    if (!read.ok) return this.#dropNonPeer(connection, read.reason);
    const envelope = read.value;
    if (envelope === null) return;
    if (isProbe(envelope)) return this.#serveProbe(connection, envelope.body);
    if (objection === null && this.#context.handler.acceptsPeers?.() === false) return this.#drop(connection);
    if (envelope.isFollowed) return this.#dropNonPeer(connection, "it sent data before the handshake was complete");
    const opening = decoding(() => decodeOpening(envelope));
    if (!opening.ok) return this.#refuse(connection, opening.reason);
    const { hello, channel } = opening.value;
    const { handler, settings } = this.#context;
    if (objection === null && !this.#passesVetting(connection, hello)) return;
    const reason = objection ?? handler.greet(hello, "accepted") ?? this.#rejectionReason(hello, channel);
    if (isClosed(connection)) return;
    if (reason !== null) return this.#refuse(connection, reason, hello.name);
    this.#admit(connection, {
      channel,
      hello,
      decoder: new FrameDecoder(settings.maxFrameBytes),
      receipts: new ReceiptWriter(socket, settings.receiptTimeoutMs),
    });
    socket.write(encodeAccepted(hello.version, this.#context.hello()));
    this.#context.accepted(hello);
  }

  /** Closes the connection and returns false if the caller may be a copy of a member. */
  #passesVetting(connection: Connection, hello: PeerHello): boolean {
    const objection = this.#context.handler.vet?.(hello, null) ?? null;
    if (objection === null) return true;
    const { kind, reason } = objection;
    if (kind === "wait") this.#drop(connection);
    else if (kind === "refuse") this.#refuse(connection, reason, hello.name);
    else this.#refuse(connection, reason, hello.name, encodeCopyRefusal(this.#context.hello().name, reason));
    return false;
  }

  #serveProbe(connection: Connection, request: Uint8Array): void {
    const { handler } = this.#context;
    if (connection.objection !== null) return this.#refuse(connection, connection.objection);
    if (request.length === 0) return this.#sendClusterId(connection);
    if (request.length === IDENTIFY.length) return this.#identify(connection);
    if (handler.probed === undefined) return this.#refuse(connection, USES_DISCOVERY);
    // The handshake timer stays set, and closes the connection if the caller does not.
    connection.state = "probed";
    handler.probed(request, (response) => {
      if (response === null) this.#drop(connection);
      else if (!isClosed(connection)) connection.socket.end(encodeProbe(response));
    });
  }

  #identify(connection: Connection): void {
    if (this.#context.handler.acceptsPeers?.() === false) return this.#drop(connection);
    connection.state = "probed";
    connection.socket.end(encodeIdentity(this.#context.hello()));
  }

  #sendClusterId(connection: Connection): void {
    const clusterId = this.#context.handler.clusterIdForJoining?.() ?? null;
    if (clusterId === null)
      return this.#refuse(connection, "this cluster uses leader leases or discovery, so a new member needs the same options");
    connection.state = "probed";
    connection.socket.end(encodeProbe(clusterId));
  }

  /** Returns a transport-level reason to reject a peer that the node has accepted, or null. */
  #rejectionReason(hello: PeerHello, channel: Channel): string | null {
    if (this.#greeted.has(key(channel, hello.name))) return null;
    const { maxAccepted } = this.#context.settings;
    if (this.#greeted.size < maxAccepted) return null;
    // Peers that this node dials itself take precedence.
    const other = this.#context.isPeer(hello.name)
      ? this.#greeted.values().find((each) => each.greeted !== null && !this.#context.isPeer(each.greeted.hello.name))
      : undefined;
    if (other === undefined) return `this node has reached its limit of ${maxAccepted} peer connections`;
    this.#drop(other);
    return null;
  }

  #admit(connection: Connection, greeted: Greeted): void {
    const peerKey = key(greeted.channel, greeted.hello.name);
    const before = this.#greeted.get(peerKey);
    if (before !== undefined) this.#drop(before);
    clearTimeout(connection.timer);
    this.#pending.delete(connection);
    connection.state = "greeted";
    connection.greeted = greeted;
    this.#greeted.set(peerKey, connection);
  }

  #deliver(connection: Connection, { channel, hello, decoder, receipts }: Greeted, chunk: Uint8Array): void {
    receipts.received(chunk.length);
    connection.unreportedBytes += chunk.length;
    const payloads = decoder.push(chunk);
    // The decoder has copied the chunk. A chunk that is only part of its buffer may share it with later reads.
    if (chunk.length === chunk.buffer.byteLength) freeBuffer(chunk);
    for (const payload of payloads) {
      if (isClosed(connection)) return;
      this.#context.handler.received(hello, channel, payload);
    }
    if (channel === "main" && decoder.bufferedBytes > 0 && !isClosed(connection)) {
      this.#context.handler.progressed?.(hello, "inbound", connection.unreportedBytes);
      connection.unreportedBytes = 0;
    }
    if (decoder.failure === null || isClosed(connection)) return;
    this.#context.warn(
      `stream ${connection.remote}`,
      `the connection from ${hello.name} at ${connection.remote} was closed: ${decoder.failure}`,
    );
    this.#drop(connection);
  }

  // ---- Closing ----

  /** Closes a connection that is not from a node, without responding. Warns at most once a minute per address. */
  #dropNonPeer(connection: Connection, reason: string): void {
    if (connection.state === "handshake")
      this.#context.warn(`stranger ${connection.remote}`, `a connection from ${connection.remote} was closed: ${reason}`);
    this.#drop(connection);
  }

  /** Rejects another node and sends it the reason. `name` is the name that it claims, if known. */
  #refuse(connection: Connection, objection: string, name?: string, response = encodeRefused(objection)): void {
    const reason = name === undefined ? objection : `${name} is refused: ${objection}`;
    this.#context.warn(`refused ${connection.remote} ${reason}`, `a connection from ${connection.remote} was refused: ${reason}`);
    clearTimeout(connection.timer);
    connection.state = "refused";
    connection.timer = setTimeout(() => this.#drop(connection), REFUSAL_LINGER_MS);
    connection.socket.end(response);
  }

  #drop(connection: Connection): void {
    clearTimeout(connection.timer);
    this.#pending.delete(connection);
    for (const [peerKey, greeted] of this.#greeted) if (greeted === connection) this.#greeted.delete(peerKey);
    connection.state = "closed";
    connection.greeted?.receipts.stop();
    connection.socket.destroy();
  }
}

const USES_DISCOVERY = "the caller uses discovery, and this node has a static list of members: start all replicas with discover";

const SPEAKS_TLS =
  "the caller uses TLS, but this node does not: give all members certificates, or the same secret, or neither (docs/guides/security.md)";

/** Checks the state afresh, because a callback may have closed the connection. */
function isClosed(connection: Connection): boolean {
  return connection.state === "closed";
}

function key(channel: Channel, name: string): string {
  return `${channel} ${name}`;
}

/** Returns the remote host, with an IPv4-mapped IPv6 address shown as IPv4. */
function remoteHost(socket: Socket): string {
  return (socket.remoteAddress ?? "an unknown address").replace(/^::ffff:/, "");
}
