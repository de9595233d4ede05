/** Opens the TCP or TLS socket of a connection. */
import { connect as connectPlain, type Socket } from "node:net";
import { connect as connectSecure } from "node:tls";
import { rotatingLookup, type TlsCredentials } from "@quorate/raft/internal";
import type { ParsedAddress } from "../address.js";
import { secureOptions } from "../tls.js";

/** `attempt` counts the dials of this address. It selects the record to try first if the name has several. */
export function dial(
  { host, port, isSecure }: ParsedAddress,
  credentials: TlsCredentials | null,
  attempt: number,
  lookupTimeoutMs: number,
): Socket {
  const options = { host, port, autoSelectFamily: true };
  const lookup = rotatingLookup(attempt, lookupTimeoutMs);
  return isSecure
    ? connectSecure({ ...options, ...secureOptions(host, credentials), ALPNProtocols: ["h2"], lookup })
    : connectPlain({ ...options, lookup });
}
