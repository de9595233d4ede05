/** Identifies the caller on a socket. */
import type { Socket } from "node:net";
import type { Duplex } from "node:stream";
import type { TLSSocket } from "node:tls";
import type { Caller, Via } from "./context.js";

const certificateNames = new WeakMap<Duplex, string>();
const vias = new WeakMap<Duplex, Via>();

export function recordVia(socket: Socket, address: Omit<Via, "isEncrypted">): void {
  vias.set(socket, { ...address, isEncrypted: "encrypted" in socket });
}

/**
 * Records the name in a verified client certificate. Must be called as soon as the handshake completes: a TLS 1.2 client can
 * renegotiate with another certificate later, and `authorized` would still describe the first one.
 */
export function recordCertificate(socket: Socket): void {
  if (!isVerified(socket) || socket.destroyed) return;
  const names: string | readonly string[] | undefined = socket.getPeerCertificate().subject?.CN;
  // Of several common names, Go (and therefore etcd) uses the last.
  const name = typeof names === "string" ? names : names?.at(-1);
  if (name !== undefined) certificateNames.set(socket, name);
}

/** Makes a connection that relays the requests of a TLS socket report that socket's caller. */
export function shareCaller(socket: Socket, relayed: Duplex): void {
  Object.assign(relayed, { remoteAddress: socket.remoteAddress, encrypted: true });
  const name = certificateNames.get(socket);
  if (name !== undefined) certificateNames.set(relayed, name);
  const via = vias.get(socket);
  if (via !== undefined) vias.set(relayed, via);
}

function isVerified(socket: Socket): socket is TLSSocket {
  return "authorized" in socket && socket.authorized === true;
}

export function callerOf(transport: "grpc" | "http", socket: Duplex & { readonly remoteAddress?: string | undefined }): Caller {
  return {
    transport,
    // A dual-stack listener reports IPv4 clients as IPv4-mapped IPv6 addresses.
    address: socket.remoteAddress?.replace(/^::ffff:/, "") ?? null,
    certificateName: certificateNames.get(socket) ?? null,
    via: vias.get(socket),
  };
}
