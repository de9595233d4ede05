/** Sends a command's call to the first endpoint that can handle it. Unlike a store, a command does not wait for the cluster. */
import { CallError, RefusedCall, verdictOf } from "../../client/index.js";
import { describeCallFailure } from "../calls/call-failure.js";
import { noEndpoint, openMember } from "../calls/channels.js";
import type { Connection } from "../calls/connection.js";
import type { MemberClient } from "../calls/member-client.js";
import { CommandFailure } from "../failure.js";

/** A write moves on to the next endpoint only if it was certainly not executed. */
export type Send = <Result>(kind: "read" | "write", call: (member: MemberClient) => Promise<Result>) => Promise<Result>;

export function withFailover(connection: Connection, timeoutMs: number): Send {
  return async (kind, call) => {
    const reasons: string[] = [];
    for (const endpoint of connection.endpoints) {
      try {
        using member = await openMember(connection, endpoint, timeoutMs);
        return await call(member);
      } catch (error) {
        if (!(error instanceof CallError)) throw error;
        const { outcome, isTransient } = verdictOf(error);
        const reason = describeCallFailure(error);
        if (kind === "write" && outcome === "unknown")
          throw new CommandFailure(
            `${endpoint}: ${reason}; the request may or may not have been executed, so read before you retry; check the node with quorate status`,
          );
        if (!isTransient) throw new CommandFailure(`${endpoint}${error instanceof RefusedCall ? "" : ":"} ${reason}`);
        reasons.push(`${endpoint}: ${reason}`);
      }
    }
    throw noEndpoint(connection, reasons.join("; "));
  };
}
