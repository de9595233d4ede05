/**
 * Peer addresses written as URLs, as in etcd. The cluster stores only host:port. Whether members use TLS is decided by their own
 * options, so a scheme is checked against those and then dropped.
 */

export type PeerScheme = "http" | "https";

export interface PeerUrl {
  /** Null: the text was not a URL. */
  readonly scheme: PeerScheme | null;
  readonly address: string;
}

export function splitPeerUrl(text: string): PeerUrl {
  const [, scheme, address] = /^(https?):\/\/([^/]*:\d+)\/?$/.exec(text) ?? [];
  return address === undefined ? { scheme: null, address: text } : { scheme: scheme as PeerScheme, address };
}

export function peerSchemeOf(peerTls: object | undefined): PeerScheme {
  return peerTls === undefined ? "http" : "https";
}

/** Why a URL does not fit this member's TLS options, or null if it does. `tlsOptions` names them as the user does. */
export function schemeMismatch(
  text: string,
  peerTls: { readonly optional?: boolean } | undefined,
  tlsOptions: string,
): string | null {
  const { scheme, address } = splitPeerUrl(text);
  if (scheme === "https" && peerTls === undefined)
    return `"${text}" asks for TLS, but this member has no peer certificate: set ${tlsOptions}, or write ${address}`;
  if (scheme === "http" && peerTls !== undefined && peerTls.optional !== true)
    return `"${text}" asks for plaintext, but this member requires TLS between peers: write https://${address}`;
  return null;
}

export const PEER_TLS_FLAGS = "--peer-cert-file, --peer-key-file and --peer-trusted-ca-file";
