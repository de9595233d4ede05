/**
 * Errors in a handler that nobody expected. The client is only told that there was one, so the log says which method failed, and where. Clients
 * may repeat the call as often as they like: the same error of the same method is logged once a minute.
 */
import { inspect } from "node:util";
import { WarningLimiter } from "@quorate/raft/tls";

export function faultLog(warn: (message: string) => void): (path: string, error: unknown) => void {
  const limiter = new WarningLimiter(() => performance.now());
  return (path, error) => {
    const trace = error instanceof Error ? (error.stack ?? String(error)) : `${inspect(error)} was thrown`;
    if (limiter.allow(`${path} ${trace}`)) warn(`${path} failed because of an error in the server: ${trace}`);
  };
}
