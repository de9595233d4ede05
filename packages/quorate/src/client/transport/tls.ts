/** Client-side TLS: the trusted CAs and the client certificate. */
import type { ConnectionOptions } from "node:tls";
import { checkOptionNames, serverIdentity, TlsCredentials } from "@quorate/raft/internal";
import type { Log } from "../basics/log.js";

/** The CA that a client trusts, and its client certificate. */
export interface ConnectTlsOptions {
  /** PEM file with the CA certificate that verifies the servers. Default: the CAs that Node.js trusts. */
  readonly trustedCaFile?: string;
  /** PEM file with the client certificate, for servers that require one. */
  readonly certFile?: string;
  /** PEM file with the certificate's private key. */
  readonly keyFile?: string;
}

const NAMES = ["trustedCaFile", "certFile", "keyFile"];

/**
 * Returns null if there are no TLS options, which suffices for servers with publicly trusted certificates. Throws a RaftError if
 * a file is invalid.
 */
export function clientCredentials(tls: ConnectTlsOptions | undefined): TlsCredentials | null {
  if (tls === undefined) return null;
  checkOptionNames("tls", tls, NAMES, '{ trustedCaFile: "ca.crt" }');
  return new TlsCredentials(tls);
}

/** Options for a connection to this host, which is a name or an IP address. */
export function secureOptions(host: string, credentials: TlsCredentials | null): ConnectionOptions {
  return {
    minVersion: "TLSv1.2",
    ...credentials?.options,
    ...serverIdentity(host, credentials?.authorities),
  };
}

/** Reloads the certificate files if they were replaced, and warns if they remain invalid. */
export async function renew(credentials: TlsCredentials | null, log: Log): Promise<void> {
  const message = (await credentials?.reloadIfChanged()) ?? null;
  if (message !== null) log.warn(message);
}
