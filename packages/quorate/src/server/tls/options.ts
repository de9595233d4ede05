/** The TLS options of a server. Options and files are checked before anything is opened. */
import type { TlsPolicy } from "@quorate/raft";
import {
  checkSecret,
  conflictingOptions,
  formatAddress,
  type HostAndPort,
  invalidOption,
  isEveryAddress,
  isUnset,
  TlsCredentials,
  unsetOption,
} from "@quorate/raft/internal";
import type { ServerOptions } from "../options/table.js";

/** TLS between a server and its clients. */
export interface ClientTlsOptions {
  /**
   * PEM file with the server certificate, followed by any intermediate certificates. It must cover the host names that clients
   * use.
   */
  readonly certFile: string;
  /** PEM file with the certificate's private key. */
  readonly keyFile: string;
  /**
   * PEM file with the CA that signs client certificates. If set, every client must present a certificate from this CA. By
   * default, client certificates are not required.
   */
  readonly trustedCaFile?: string;
  /** Also accepts plaintext clients and clients without a certificate, for use while migrating to TLS. Default false. */
  readonly optional?: boolean;
  /** Further restrictions on client connections. */
  readonly policy?: TlsPolicy;
}

export function schemeOf({ clientTls }: Pick<ServerOptions, "clientTls">): "https://" | "http://" {
  return clientTls === undefined ? "http://" : "https://";
}

/** The host at which clients reach this server, without the brackets of IPv6. */
export function clientHostOf(options: ServerOptions, listening: HostAndPort): { readonly host?: string } {
  const { advertiseClient = options.advertiseClientUrls?.[0] } = options;
  if (advertiseClient === undefined) return isEveryAddress(formatAddress(listening)) ? {} : { host: listening.host };
  return URL.canParse(advertiseClient) ? { host: new URL(advertiseClient).hostname.replace(/^\[|\]$/g, "") } : {};
}

/** Reads the client and peer TLS files early, so that errors use the server's option names and occur before a port is opened. */
export function checkTlsOptions(options: ServerOptions, hasClientPort: boolean): void {
  const { clientTls, peerTls, secret, peerAutoTls, advertiseClient } = options;
  // The node cannot see this, because it gets a secret for `peerAutoTls`.
  if (peerAutoTls === true && isUnset(options, "secret")) throw unsetOption("secret");
  if (peerAutoTls === true && (secret ?? peerTls) !== undefined)
    throw conflictingOptions(
      secret === undefined ? "peerTls" : "secret",
      "peerAutoTls",
      (name) => `remove ${name("peerAutoTls")}, which authenticates nobody`,
    );
  if (secret !== undefined) checkSecret(secret, peerTls === undefined ? null : "peerTls");
  if (clientTls !== undefined && hasClientPort) {
    readCredentials(clientTls);
    if (clientTls.optional !== true && advertiseClient?.startsWith("http://") === true)
      throw invalidOption(
        "advertiseClient",
        advertiseClient,
        `is "${advertiseClient}", and clients without TLS are refused there: write https:// in place of http://`,
      );
  }
  if (peerTls === undefined) return;
  const needed = ["certFile", "keyFile", "trustedCaFile"] as const;
  new TlsCredentials(peerTls, { field: "peerTls", needed, isMember: true, clientCaFile: clientTls?.trustedCaFile });
}

/** `host`: where clients reach this server, if known. */
export function readCredentials(clientTls: ClientTlsOptions, host?: string): TlsCredentials {
  const needed = ["certFile", "keyFile"] as const;
  return new TlsCredentials(clientTls, { field: "clientTls", needed, ...(host !== undefined && { host }) });
}
