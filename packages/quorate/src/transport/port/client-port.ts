/**
 * The client port: one TCP port for gRPC (HTTP/2 with prior knowledge) and plain HTTP/1.1. The first three bytes show which
 * protocol a connection speaks: the HTTP/2 preface begins with "PRI", which is not a method of HTTP/1.1. With TLS, the
 * HTTP routes are also served over HTTP/2 (http2-relay.ts).
 */
import type { Server as HttpServer, RequestListener } from "node:http";
import { createServer, type ListenOptions, type Server, type Socket } from "node:net";
import type { Duplex } from "node:stream";
import { isLoopback, isLoopbackByName, listenOptions, whenCaWithdrawn } from "@quorate/raft/internal";
import { recordCertificate, recordVia } from "../caller.js";
import type { Via } from "../context.js";
import { isGrpc } from "../grpc/request.js";
import type { GrpcServer } from "../grpc/server.js";
import type { Fallback } from "../grpc/session.js";
import { createServer as createHttpServer } from "../http/node-http.js";
import { limitRequestTime } from "../http/slow-requests.js";
import { ConnectionLimit } from "./connection-limit.js";
import { holdUntil } from "./early-clients.js";
import { CAN_RELAY, relay } from "./http2-relay.js";

/** The handlers of a connection. */
export interface ProtocolServers {
  readonly grpc: GrpcServer;
  readonly http: HttpServer;
}

/** As ALPN names them. */
export type Protocol = "h2" | "http/1.1";

/** Sees each new connection before the port does. */
export interface PortGuard {
  /** Whether it serves only callers with a verified client certificate. */
  readonly requiresCertificate: boolean;
  /**
   * Calls `serve` with the socket to serve, which may be a TLS socket. If the caller is rejected, `refusal` has the servers that
   * respond to it. `preferred` is the protocol to select for a TLS client that offers both.
   */
  accept(socket: Socket, serve: (inner: Socket, refusal: ProtocolServers | null) => void, preferred: Protocol): void;
  /**
   * Inspects the first bytes of a connection given to `serve`. Returns true if the guard has rejected it, so the port must ignore
   * it.
   */
  refuses(socket: Socket, first: Uint8Array): boolean;
}

export interface ClientPortOptions {
  readonly grpc: GrpcServer;
  readonly http: RequestListener;
  /**
   * gRPC is served once this has resolved. Until then, its clients see a connection that is not ready, and try another member.
   * Plain HTTP is served at once. Default: both at once.
   */
  readonly ready?: Promise<void>;
  /** Limits and counts the open connections. Default: 1,000. */
  readonly connections?: ConnectionLimit;
  /** A connection that has sent nothing by then is closed. Default 10,000. */
  readonly firstBytesTimeoutMs?: number;
  /** An HTTP/1.1 request that is incomplete by then is dropped, and its connection closed. Default 30,000. */
  readonly requestTimeoutMs?: number;
  /** Default: all connections are served. */
  readonly guard?: PortGuard;
  /** If true, no address counts as exposed (see `Via`). Default false. */
  readonly isPublic?: boolean;
  readonly warn?: (message: string) => void;
}

/** How one address differs from the port's own options. All addresses share the connection limit. */
export interface AddressOptions {
  readonly guard?: PortGuard;
  readonly http?: RequestListener;
  /** If false, gRPC connections are closed. Default true. */
  readonly servesGrpc?: boolean;
  readonly isPublic?: boolean;
}

/** What serves the connections to an address. */
interface Entrance {
  readonly guard: PortGuard;
  readonly http: HttpServer;
  readonly servesGrpc: boolean;
  /** Anonymous callers are either kept out by the guard, or wanted. */
  readonly mayFaceNetwork: boolean;
}

/** An entrance that has been bound to an address. */
interface BoundEntrance extends Entrance {
  readonly address: Omit<Via, "isEncrypted">;
}

const NO_GUARD: PortGuard = { requiresCertificate: false, accept: (socket, serve) => serve(socket, null), refuses: () => false };

const PREFACE_START = "PRI";

/** Clients that connect to "localhost" try either address first, depending on their system. */
const LOCALHOST = ["127.0.0.1", "::1"] as const;
/** A machine without IPv6 or IPv4 has only one of them. */
const NO_SUCH_ADDRESS: ReadonlySet<unknown> = new Set(["EADDRNOTAVAIL", "EAFNOSUPPORT"]);
/** How often to look for a port that is free at both addresses. */
const PORT_ATTEMPTS = 10;
/** After a restart, all clients reconnect at once. Node's default of 511 would make most of them wait for a retransmission. */
const LISTEN_BACKLOG = 4096;

export class ClientPort {
  readonly #grpc: GrpcServer;
  readonly #options: ClientPortOptions;
  readonly #httpServers: HttpServer[] = [];
  readonly #servers: Server[] = [];
  readonly #connections: ConnectionLimit;
  /** HTTP/1.1 connections that close after the next response, because they are beyond the limit or their CA was withdrawn. */
  readonly #closing = new WeakSet<Duplex>();
  readonly #firstBytesTimeoutMs: number;
  readonly #ready: Promise<void>;
  #isReady = false;
  #isExposed = false;

  constructor(options: ClientPortOptions) {
    this.#grpc = options.grpc;
    this.#options = options;
    this.#firstBytesTimeoutMs = options.firstBytesTimeoutMs ?? 10_000;
    this.#connections = options.connections ?? new ConnectionLimit(1000);
    this.#ready = options.ready ?? Promise.resolve();
    void this.#ready.then(() => {
      this.#isReady = true;
    });
  }

  /** Whether any of the port's addresses is exposed (see `Via`). */
  get isExposed(): boolean {
    return this.#isExposed;
  }

  #entranceOf(options: AddressOptions): Entrance {
    const { guard = NO_GUARD, http: serve, servesGrpc = true, isPublic = false } = { ...this.#options, ...options };
    const http = createHttpServer({ maxHeaderSize: 16 * 1024 }, (request, response) => {
      if (this.#closing.has(request.socket)) response.setHeader("connection", "close");
      // This client was given HTTP/1.1 while gRPC was not available. It must reconnect to get HTTP/2.
      if (servesGrpc && "encrypted" in request.socket && isGrpc(request.headers["content-type"] ?? null))
        response.writeHead(503, { connection: "close" }).end();
      else serve(request, response);
    });
    limitRequestTime(http, this.#options.requestTimeoutMs ?? 30_000);
    http.on("clientError", (_error, socket) => socket.destroy());
    this.#httpServers.push(http);
    return { guard, http, servesGrpc, mayFaceNetwork: isPublic || guard.requiresCertificate };
  }

  /**
   * Listens, and resolves with the port. "localhost" means both of its addresses. Rejects with the system's error (EADDRINUSE,
   * EADDRNOTAVAIL, EACCES) if the address can't be used. Call it again to listen on further addresses.
   */
  async listen(host: string, port: number, options: AddressOptions = {}): Promise<number> {
    const entrance = this.#entranceOf(options);
    if (host !== "localhost") return this.#listenAt(listenOptions({ host, port }), entrance);
    const before = this.#servers.length;
    for (let attempt = 1; ; attempt += 1) {
      try {
        return await this.#listenAtLocalhost(port, entrance);
      } catch (error) {
        await this.#stopListening(before);
        if (port !== 0 || attempt === PORT_ATTEMPTS || codeOf(error) !== "EADDRINUSE") throw error;
      }
    }
  }

  /** Listens on a Unix socket. */
  async listenAtPath(path: string, options: AddressOptions = {}): Promise<void> {
    await this.#listenAt({ path }, this.#entranceOf(options));
  }

  async #listenAtLocalhost(wanted: number, entrance: Entrance): Promise<number> {
    const before = this.#servers.length;
    let port = wanted;
    let missing: unknown = null;
    for (const address of LOCALHOST) {
      try {
        port = await this.#listenAt({ host: address, port }, entrance);
      } catch (error) {
        if (!NO_SUCH_ADDRESS.has(codeOf(error))) throw error;
        missing = error;
      }
    }
    if (this.#servers.length === before) throw missing;
    return port;
  }

  #listenAt(options: ListenOptions, entrance: Entrance): Promise<number> {
    const server = createServer({ noDelay: true, keepAlive: true, keepAliveInitialDelay: 30_000 });
    return new Promise((resolve, reject) => {
      server.once("error", reject);
      server.listen({ ...options, backlog: LISTEN_BACKLOG }, () => {
        server.off("error", reject);
        server.on("error", () => undefined);
        this.#servers.push(server);
        const address = server.address();
        if (address === null) return reject(new Error("the client port has no address"));
        // The bound IP address is judged, and not the configured name, which can resolve to anything.
        const isTcp = typeof address !== "string";
        const isOnLoopback = isTcp && isLoopback(address.address);
        const isExposed = isTcp && !isOnLoopback && !entrance.mayFaceNetwork;
        const bound = { ...entrance, address: { isLoopback: isOnLoopback, isExposed } };
        this.#isExposed ||= isExposed;
        server.on("connection", (socket) => this.#accept(socket, bound));
        if (isTcp) this.#warnOfLoopback(options.host ?? "::", address.address);
        resolve(isTcp ? address.port : 0);
      });
    });
  }

  /** Unlike the peer port, this port is not opened any wider, because nothing shows that remote clients are wanted. */
  #warnOfLoopback(host: string, boundIp: string): void {
    if (!isLoopbackByName(host, boundIp)) return;
    this.#options.warn?.(
      `${host} resolves to the loopback address ${boundIp}, so only clients on this machine can connect: ` +
        "to accept others, listen on this machine's IP address or on 0.0.0.0, or correct the hosts file",
    );
  }

  async #stopListening(kept = 0): Promise<void> {
    const closed = this.#servers.splice(kept).map((server) => new Promise<void>((resolve) => server.close(() => resolve())));
    await Promise.all(closed);
  }

  /** Accepts no more connections, gives running calls `graceMs` to finish, and then closes all connections. */
  async stop(graceMs: number): Promise<void> {
    const closed = this.#stopListening();
    for (const http of this.#httpServers) http.closeIdleConnections();
    await this.#grpc.stop(graceMs);
    this.#connections.destroyAll();
    await closed;
  }

  #accept(socket: Socket, entrance: BoundEntrance): void {
    const isAdmitted = this.#connections.admit(socket);
    // Until a protocol takes over, an error only means that the connection is gone. Later each protocol has its own listener.
    socket.on("error", () => socket.destroy());
    socket.setTimeout(this.#firstBytesTimeoutMs, () => socket.destroy());
    // Health checks must be answered while HTTP/2 connections are held back or rejected.
    const preferred = CAN_RELAY && entrance.servesGrpc && isAdmitted && this.#isReady ? "h2" : "http/1.1";
    entrance.guard.accept(socket, (inner, refusal) => this.#recognize(socket, inner, entrance, refusal, isAdmitted), preferred);
  }

  #recognize(
    connection: Socket,
    socket: Socket,
    entrance: BoundEntrance,
    refusal: ProtocolServers | null,
    isAdmitted: boolean,
  ): void {
    const { grpc, http } = refusal ?? { grpc: this.#grpc, http: entrance.http };
    recordCertificate(socket);
    recordVia(socket, entrance.address);
    let first: Buffer = Buffer.alloc(0);
    const peek = () => {
      const more = socket.read() as Buffer | null;
      if (more === null) {
        return;
      }
      first = first.length === 0 ? more : Buffer.concat([first, more]);
      const start = first.toString("latin1", 0, PREFACE_START.length);
      if (start.length < PREFACE_START.length && PREFACE_START.startsWith(start)) {
        return;
      }
      if (entrance.guard.refuses(socket, first)) {
        socket.off("readable", peek);
        return;
      }
      socket.off("readable", peek);
      socket.off("end", endedEarly);
      connection.setTimeout(0);
      connection.removeAllListeners("timeout");
      if (start === PREFACE_START) {
        // A gRPC client that is disconnected before the HTTP/2 handshake backs off and uses another member.
        if (!entrance.servesGrpc) socket.destroy();
        else if (isAdmitted) holdUntil(this.#ready, socket, first, () => grpc.adopt(socket, this.#fallbackFor(socket, http)));
        else this.#connections.reject(connection);
      } else {
        if (!isAdmitted) {
          this.#connections.serveProbe(connection);
          this.#closing.add(socket);
        }
        whenCaWithdrawn(socket, () => this.#closing.add(socket));
        socket.unshift(first);
        socket.allowHalfOpen = true;
        http.emit("connection", socket);
        socket.resume();
      }
    };
    const endedEarly = () => socket.destroy();
    socket.on("readable", peek);
    socket.on("end", endedEarly);
  }

  /** A relayed request needs about as much memory as a connection, so it counts as one. */
  #fallbackFor(socket: Socket, http: HttpServer): Fallback | undefined {
    if (!CAN_RELAY || !("encrypted" in socket)) return undefined;
    return (stream, metadata) =>
      relay(stream, metadata, socket, (relayed) => {
        if (!this.#connections.admit(relayed)) {
          this.#connections.serveProbe(relayed);
          this.#closing.add(relayed);
        }
        http.emit("connection", relayed);
      });
  }
}

function codeOf(error: unknown): unknown {
  return error instanceof Error && "code" in error ? error.code : undefined;
}
