/** Opens outbound TCP connections, so that every address of a host name gets a turn. names.ts does the lookups. */
import { connect, isIP, type LookupFunction, type Socket } from "node:net";
import type { HostAndPort } from "./address.js";
import { resolveName } from "./names.js";
import { KEEP_ALIVE_DELAY_MS } from "./options.js";

interface DialOptions {
  readonly lookupTimeoutMs: number;
  /** How long one address may take to accept the connection. */
  readonly connectTimeoutMs: number;
  /** The number of earlier attempts that failed. */
  readonly attempt: number;
}

/** The socket emits `error` unless it connects in time. */
export function dial(target: HostAndPort, { lookupTimeoutMs, connectTimeoutMs, attempt }: DialOptions): Socket {
  // Node.js abandons an address when it tries the next. Attempts alternate between moving on early and waiting for a distant peer.
  const turnMs = Math.ceil(attempt % 2 === 0 ? connectTimeoutMs / 2 : connectTimeoutMs);
  let timer: NodeJS.Timeout | undefined;
  const startTimer = (addresses: number): void => {
    if (socket.destroyed) return;
    const limitMs = (addresses - 1) * turnMs + connectTimeoutMs;
    const expire = (): void => {
      if (socket.connecting) socket.destroy(new Error(`it did not respond within ${limitMs} ms`));
    };
    // Timers fire before sockets are polled, so after a process pause the response may have arrived without being read yet.
    timer = setTimeout(() => setImmediate(expire), limitMs);
  };
  const socket = connect({
    ...target,
    lookup: rotatingLookup(attempt, lookupTimeoutMs, startTimer),
    autoSelectFamily: true,
    autoSelectFamilyAttemptTimeout: turnMs,
    noDelay: true,
    keepAlive: true,
    keepAliveInitialDelay: KEEP_ALIVE_DELAY_MS,
  });
  if (isIP(target.host) !== 0) startTimer(1);
  for (const event of ["connect", "close"]) socket.once(event, () => clearTimeout(timer));
  return socket;
}

/**
 * A socket's `lookup` option, which rotates the records by `attempt`. Node.js uses the first address that accepts, which could be
 * the same frozen or partitioned process every time.
 */
export function rotatingLookup(attempt: number, timeoutMs: number, onResolved?: (addresses: number) => void): LookupFunction {
  return (host, options, callback) => {
    resolveName(host, timeoutMs).then(
      (records) => {
        // Resolvers may shuffle their records, which could cancel out the rotation.
        const sorted = attempt === 0 ? records : records.toSorted((a, b) => (a.address < b.address ? -1 : 1));
        const first = attempt % sorted.length;
        const rotated = [...sorted.slice(first), ...sorted.slice(0, first)];
        onResolved?.(rotated.length);
        if (options.all === true) callback(null, rotated);
        else callback(null, rotated[0]?.address ?? "", rotated[0]?.family);
      },
      (error: Error) => callback(error, []),
    );
  };
}
