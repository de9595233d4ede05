/** The description of an address on which a server listens for clients. */
import type { HostAndPort } from "@quorate/raft/internal";
import { isObject } from "./options/types.js";

/** The kinds of connection that an address accepts. */
export interface Accepts {
  readonly tls: boolean;
  readonly plaintext: boolean;
}

/** One of several addresses on which a server listens for clients. */
export interface Listener {
  /** A TCP address, or the path of a Unix socket. */
  readonly address: HostAndPort | string;
  /** TLS needs `clientTls`. Default: the same as for `listenClient`. */
  readonly accepts?: Accepts;
  /** "monitoring" is the health checks and the metrics. Default "everything". */
  readonly serves?: "everything" | "grpc" | "http" | "monitoring";
  /** How error messages refer to this address. Default "clientListeners". */
  readonly option?: string;
}

export function isListener(value: unknown): boolean {
  if (!isObject(value)) return false;
  const { address, accepts = { tls: true, plaintext: true }, serves = "everything" } = value;
  const { tls, plaintext } = isObject(accepts) ? accepts : {};
  return (
    (isObject(address)
      ? typeof address["host"] === "string" && Number.isInteger(address["port"])
      : typeof address === "string") &&
    typeof tls === "boolean" &&
    typeof plaintext === "boolean" &&
    (tls || plaintext) &&
    ["everything", "grpc", "http", "monitoring"].includes(serves as string)
  );
}
