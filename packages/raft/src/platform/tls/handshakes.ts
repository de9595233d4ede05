/** Runs the server side of TLS handshakes on sockets that were accepted elsewhere, and reports each result to its caller. */
import type { Socket } from "node:net";
import type { Server, TLSSocket } from "node:tls";
import type { Accepted } from "./acceptor.js";

/** The first byte of a TLS handshake. */
export const TLS_FIRST_BYTE = 0x16;

/** The parts of a handshake that depend on how callers authenticate. */
export interface HandshakePolicy {
  /** Called before each handshake. */
  prepare?(): void;
  /** Returns the reason not to serve a caller that completed the handshake, or null. */
  objection(inner: TLSSocket): string | null;
  /** Describes a failed handshake. `error` is null if the caller disconnected. */
  failure(error: Error | null, socket: Socket): string;
}

interface Handshake {
  readonly socket: Socket;
  readonly accepted: Accepted;
}

export class Handshakes {
  readonly #server: Server;
  readonly #policy: HandshakePolicy;
  /** Keyed by remote address and port, because a TLS server's events do not identify the underlying socket. */
  readonly #pending = new Map<string, Handshake>();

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
      if (first[0] === TLS_FIRST_BYTE) this.#shakeHands(socket, accepted);
      else accepted.plain();
    });
  }

  /** Returns the accepted socket that carries a handshake in progress. */
  socketOf(inner: TLSSocket): Socket | undefined {
    return this.#pending.get(callerOf(inner))?.socket;
  }

  #shakeHands(socket: Socket, accepted: Accepted): void {
    const caller = callerOf(socket);
    this.#pending.set(caller, { socket, accepted });
    socket.once("close", () => {
      if (this.#take(caller, socket)) accepted.failed(this.#policy.failure(null, socket));
    });
    this.#policy.prepare?.();
    this.#server.emit("connection", socket);
  }

  #secured(inner: TLSSocket): void {
    const caller = callerOf(inner);
    const handshake = this.#pending.get(caller);
    this.#pending.delete(caller);
    inner.on("error", () => undefined);
    if (handshake === undefined) inner.destroy();
    else handshake.accepted.secured(inner, this.#policy.objection(inner));
  }

  #failed(error: Error, inner: TLSSocket): void {
    const all = [...this.#pending];
    // A destroyed socket has no address, so fall back to a pending handshake whose socket was destroyed.
    const found = all.find(([caller]) => caller === callerOf(inner)) ?? all.find(([, { socket }]) => socket.destroyed);
    if (found === undefined) return;
    const [caller, { socket, accepted }] = found;
    this.#take(caller, socket);
    accepted.failed(this.#policy.failure(error, socket));
    socket.destroy();
  }

  #take(caller: string, socket: Socket): boolean {
    return this.#pending.get(caller)?.socket === socket && this.#pending.delete(caller);
  }
}

function callerOf({ remoteAddress, remotePort }: Socket): string {
  return `${remoteAddress} ${remotePort}`;
}
