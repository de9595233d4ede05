/** The permission check for a command, at its position in the log. */
import { malformed, type StoreFault } from "../../protocol/faults.js";
import type { PutRequest } from "../../protocol/kv/messages.js";
import { decodeDeleteRangeRequest, decodePutRequest, decodeTxnRequest } from "../../protocol/kv/request-codec.js";
import { ProtobufError } from "../../protocol/wire-format.js";
import { CommandKind } from "../commands.js";
import { decodeLeaseIds } from "../leases/commands.js";
import { Access, type Verdict } from "./access.js";
import { ANONYMOUS, decodeOnBehalfOf } from "./identity.js";
import type { AuthState } from "./state.js";

const WITHOUT_IDENTITY = { identity: ANONYMOUS, start: 0 };

/**
 * Returns the command to apply, without its identity, or the reason to reject it. A command without an identity is anonymous: it
 * was proposed before its member knew that authentication is enabled. A put is returned decoded, so that the most common command is
 * decoded only once.
 */
export function admitCommand(auth: AuthState, data: Uint8Array): Uint8Array | PutRequest | StoreFault {
  try {
    const { identity, start } = data[0] === CommandKind.onBehalfOf ? decodeOnBehalfOf(data) : WITHOUT_IDENTITY;
    const command = data[start] === CommandKind.put ? decodePutRequest(data, start + 1) : data.subarray(start);
    return (auth.enabled ? check(new Access(auth, identity), command) : null) ?? command;
  } catch (error) {
    if (error instanceof ProtobufError) return malformed(error.message);
    throw error;
  }
}

function check(access: Access, command: Uint8Array | PutRequest): Verdict {
  if (!(command instanceof Uint8Array)) return access.put(command);
  switch (command[0]) {
    case CommandKind.deleteRange:
      return access.deleteRange(decodeDeleteRangeRequest(command, 1));
    case CommandKind.txn:
      return access.txn(decodeTxnRequest(command, 1));
    case CommandKind.leaseGrant:
      return access.authenticated();
    case CommandKind.leaseRevoke:
      return access.leaseKeys("write", decodeLeaseIds(command, 1).at(-1) ?? 0n);
    // Members propose these themselves. Renewals of many users share one command, and are checked when they arrive.
    case CommandKind.attributes:
    case CommandKind.leaseRenew:
    case CommandKind.leaseExpire:
    case CommandKind.raiseFeatureVersion:
    case CommandKind.startRevision:
      return null;
    default:
      return access.root();
  }
}
