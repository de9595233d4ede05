/** The permission check for a command, at its position in the log. */
import { malformed, type StoreFault } from "../../protocol/faults.js";
import type { PutRequest } from "../../protocol/kv/messages.js";
import { decodePutRequest } from "../../protocol/kv/request-codec.js";
import { ProtobufError } from "../../protocol/wire-format.js";
import { checkAccess } from "../command-table.js";
import { CommandKind } from "../commands.js";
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
  return command instanceof Uint8Array ? checkAccess(access, command) : access.put(command);
}
