/** Describes a log entry in one line, for a test's output. */
import { isUtf8 } from "node:buffer";
import { decodeConfiguration } from "../core/membership/configuration-codec.js";
import type { Entry } from "../core/types.js";
import { splitCommand } from "../machine/values/messages.js";
import { describeCommands } from "../machine/versioned/describe-entry.js";
import { isPartEntry } from "../runtime/api/versioned-data.js";
import { decodeSessionEntry } from "../runtime/group/session-table/request.js";
import { memberName } from "../runtime/member-id.js";

const MAX_LENGTH = 80;

export function describeEntry(entry: Entry): string {
  return `${entry.index} (term ${entry.term}): ${contentOf(entry)}`;
}

function contentOf({ type, data }: Entry): string {
  if (type === "command") return commandText(data);
  if (type === "configuration") {
    const { voters = [], votersOutgoing = [], learners = [] } = decodeConfiguration(data) ?? {};
    const lists = Object.entries({ voters, "outgoing voters": votersOutgoing, learners }).filter(([, ids]) => ids.length > 0);
    return lists.map(([role, ids]) => `${role} ${ids.map(memberName).join(", ")}`).join("; ");
  }
  const request = type === "session" ? decodeSessionEntry(data) : null;
  if (request === null) return type;
  if (request.kind !== "command") return `session ${request.kind}`;
  return `${commandText(request.command)} [session ${request.session}, sequence ${request.sequence}]`;
}

function commandText(data: Uint8Array): string {
  // A part of a whole state has the form of a call, but neither a readable name nor arguments.
  const call = isPartEntry(data) ? null : splitCommand(data);
  return call === null
    ? (describeCommands(data)
        ?.map(({ text }) => text)
        .join("; ") ?? bytesText(data))
    : `${call.name} ${bytesText(call.args)}`;
}

/** Printable text as it is, and anything else in hexadecimal. */
function bytesText(bytes: Uint8Array): string {
  const start = Buffer.from(bytes.subarray(0, MAX_LENGTH));
  const text = isUtf8(bytes) && /^\P{C}+$/u.test(start.toString()) ? start.toString() : `0x${start.toString("hex")}`;
  return bytes.length > MAX_LENGTH ? `${text}… (${bytes.length} bytes)` : text;
}
