/** Descriptions of connection failures, phrased to follow "host:port: ". */

import { NO_TLS, tlsErrorText, UNTRUSTED } from "@quorate/raft/internal";

const CLOSED = "the connection was closed without a response";
const RESET = "the connection was reset";

const BREAKS: Readonly<Record<string, string>> = {
  ECONNREFUSED: "connection refused; is the node running?",
  ECONNRESET: RESET,
  ENOTFOUND: "the host name could not be resolved",
  EHOSTUNREACH: "no route to the host",
  ENETUNREACH: "no route to the host",
  ETIMEDOUT: "the connection attempt timed out",
  ERR_HTTP2_ERROR: "does not speak HTTP/2; is it the client port?",
  ERR_HTTP2_STREAM_CANCEL: CLOSED,
};

const REMEDIES: Readonly<Record<string, string>> = {
  [NO_TLS]: `${NO_TLS}: use http:// in its address`,
  [UNTRUSTED]: `${UNTRUSTED}: pass its CA certificate (tls.trustedCaFile, or --cacert on the command line)`,
};

/** A null error means that the connection was closed without a reason. */
export function describeConnectionError(error: Error | null): string {
  if (error === null) return CLOSED;
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  const aboutTls = tlsErrorText(error);
  if (aboutTls !== null) return REMEDIES[aboutTls] ?? aboutTls;
  return BREAKS[code] ?? error.message;
}

/** Adds a hint about the most likely cause of a dropped connection: a node closes client connections to its peer port. */
export function withPortHint(why: string): string {
  return why === CLOSED || why === RESET ? `${why}; check that this is the client port, not the peer port` : why;
}
