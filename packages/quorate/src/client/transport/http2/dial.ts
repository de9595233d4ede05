/** Opens the TCP or TLS socket of a connection. */
import dns from "node:dns";
import { connect as connectPlain, type LookupFunction, type Socket } from "node:net";
import { connect as connectSecure } from "node:tls";
import type { TlsCredentials } from "@quorate/raft/internal";
import type { ParsedAddress } from "../address.js";
import { secureOptions } from "../tls.js";

/** `attempt` counts the dials of this address. It selects the record to try first if the name has several. */
export function dial({ host, port, isSecure }: ParsedAddress, credentials: TlsCredentials | null, attempt: number): Socket {
  const options = { host, port, autoSelectFamily: true, lookup: rotatingLookup(attempt) };
  return isSecure
    ? connectSecure({ ...options, ...secureOptions(host, credentials), ALPNProtocols: ["h2"] })
    : connectPlain(options);
}

/**
 * Rotates the DNS records. Node.js uses the first address that accepts, which could be the same frozen or partitioned member
 * every time.
 */
function rotatingLookup(attempt: number): LookupFunction {
  return (hostname, options, callback) => {
    dns.lookup(hostname, { ...options, all: true }, (error, records) => {
      if (error !== null) return callback(error, []);
      // Resolvers may shuffle their records, which could cancel out the rotation.
      const sorted = attempt === 0 ? records : records.toSorted((a, b) => a.address.localeCompare(b.address));
      const first = attempt % sorted.length;
      const rotated = [...sorted.slice(first), ...sorted.slice(0, first)];
      if (options.all === true) callback(null, rotated);
      else callback(null, rotated[0]?.address ?? "", rotated[0]?.family);
    });
  };
}
