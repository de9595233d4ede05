/** Runs the server side of TLS handshakes on sockets that were accepted elsewhere, and reports each result to its caller. */
import type { Socket } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import type { Accepted } from "./acceptor.js";

/** The first byte of a TLS handshake. */
export const TLS_FIRST_BYTE = 0x16;

/** The parts of a handshake that depend on how callers authenticate. */
export interface HandshakePolicy {
  /** Called before each handshake. */
  prepare?(socket: Socket): void;
  /** Returns the reason not to serve a caller that completed the handshake, or null. */
  objection(inner: TLSSocket, socket: Socket): string | null;
  /** Describes a failed handshake. `error` is null if the caller disconnected. */
  failure(error: Error | null, socket: Socket): string;
}

export class Handshakes {
  readonly #server: Server;
  readonly #policy: HandshakePolicy;
  readonly #pending = new Map<Socket, Accepted>();

  constructor(server: Server, policy: HandshakePolicy) {
    this.#server = server;
    this.#policy = policy;
    server.on("secureConnection", (inner) => this.#secured(inner));
    server.on("tlsClientError", (error, inner) => this.#failed(error, inner));
  }

  /** Detects and negotiates TLS. There is no timeout, but the socket may be destroyed at any time. */
  accept(socket: Socket, accepted: Accepted): void {
    socket.once("data", (first) => {
      socket.pause();
      socket.unshift(first);
      if (first[0] === TLS_FIRST_BYTE) this.#handshake(socket, accepted);
      else accepted.plain();
    });
  }

  /**
   * Returns the accepted socket that carries a handshake in progress. A TLS server's events do not identify it, and Unix sockets
   * have no address to tell them apart, so this uses Node's undocumented `_parent`. Other runtimes fall back on the address.
   */
  socketOf(inner: TLSSocket): Socket | undefined {
    const { _parent: parent } = inner as { readonly _parent?: Socket | null };
    if (parent && this.#pending.has(parent)) return parent;
    const { remoteAddress, remotePort } = inner;
    if (remotePort === undefined) return undefined;
    return this.#pending.keys().find((each) => each.remotePort === remotePort && each.remoteAddress === remoteAddress);
  }

  #handshake(socket: Socket, accepted: Accepted): void {
    // A socket caches its address on first use. After it has closed, the report of a failure could no longer obtain it.
    // oxlint-disable-next-line typescript/no-meaningless-void-operator -- the getter has an effect
    void socket.remoteAddress;
    this.#pending.set(socket, accepted);
    socket.once("close", () => this.#take(socket)?.failed(this.#policy.failure(null, socket)));
    this.#policy.prepare?.(socket);
    this.#server.emit("connection", socket);
  }

  #secured(inner: TLSSocket): void {
    const socket = this.socketOf(inner);
    inner.on("error", () => undefined);
    if (socket === undefined) return void inner.destroy();
    const accepted = this.#take(socket);
    const objection = this.#policy.objection(inner, socket);
    if (objection === null || !inner.isSessionReused()) return accepted?.secured(inner, objection);
    // A full handshake might succeed, but a caller keeps offering its session unless the connection fails.
    reset(socket);
    accepted?.failed(objection);
  }

  /** If the socket cannot be identified, its close event reports the failure. */
  #failed(error: Error, inner: TLSSocket): void {
    const socket = this.socketOf(inner);
    if (socket === undefined) return;
    this.#take(socket)?.failed(this.#policy.failure(error, socket));
    socket.destroy();
  }

  #take(socket: Socket): Accepted | undefined {
    const accepted = this.#pending.get(socket);
    this.#pending.delete(socket);
    return accepted;
  }
}

/** Only TCP has resets, and a Unix socket has no port. */
function reset(socket: Socket): void {
  if (socket.remotePort === undefined) socket.destroy();
  else socket.resetAndDestroy();
}
