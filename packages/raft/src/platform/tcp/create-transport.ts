/** Creates the TCP transport that a node's options describe. */
import { invalidValue } from "../../runtime/api/given-options.js";
import type { RaftNodeOptions } from "../../runtime/api/node-options.js";
import { isEveryAddress } from "../../runtime/api/reachable-address.js";
import type { Transport } from "../../runtime/ports.js";
import { peerSecurityOf } from "../tls/peer-security.js";
import { parseAddress } from "./address.js";
import { LONG_LOOKUP_MS } from "./names.js";
import { DEFAULT_SETTINGS, timeoutsFor } from "./options.js";
import { sendProbe } from "./probe.js";
import { TcpTransport } from "./transport.js";

type TransportOptions = Pick<RaftNodeOptions, "listenAddress" | "electionTimeoutMs" | "tls" | "secret" | "insecure"> &
  Partial<Pick<RaftNodeOptions, "id" | "cluster" | "join">>;

/** `own` is the address at which peers reach the node. Throws a RaftError if an option is invalid. */
export function createTransport(options: TransportOptions, own: string, clientCaFile?: string): TcpTransport {
  const listen = parseAddress(options.listenAddress ?? own);
  if (listen === null) throw invalidValue("listenAddress", options.listenAddress ?? own, "write it as host:port");
  const dialed = isEveryAddress(own) ? null : parseAddress(own);
  return new TcpTransport({
    listen,
    ...timeoutsFor(options.electionTimeoutMs),
    insecure: options.insecure,
    clientCaFile,
    ...((options.join ?? !options.cluster?.some(({ name }) => name === options.id)) && {
      founders: options.cluster?.map(({ address }) => address).filter((address) => address !== own),
    }),
    ...(options.listenAddress !== undefined && { listenAddress: options.listenAddress }),
    // These keep an undefined value, which `Exposure` tells from an absent one.
    ...("tls" in options && { tls: options.tls }),
    ...("secret" in options && { secret: options.secret }),
    ...(dialed !== null && { dialedHost: dialed.host }),
  });
}

/** Sends probes as that transport would, for a caller that does not listen yet. */
export function createProber(options: TransportOptions): NonNullable<Transport["probe"]> {
  const security = peerSecurityOf(options);
  const settings = { ...DEFAULT_SETTINGS, ...timeoutsFor(options.electionTimeoutMs), lookupTimeoutMs: LONG_LOOKUP_MS };
  return (address, request, done) => void sendProbe(address, request, security, settings, done);
}
