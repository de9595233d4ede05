/** Formats log entries as human-readable text. */

import { type Configuration, decodeConfiguration } from "@quorate/raft/core";
import { decodeSessionEntry, describeCommand, listChanges } from "@quorate/raft/internal";
import { ProtobufError } from "../../protocol/index.js";
import { commandText, commandWrites, quoted } from "../../store/index.js";
import { printable } from "../output/table.js";

export interface EntryContent {
  readonly type: string | null;
  readonly data: Uint8Array | null;
}

/** The content of an entry as text; "" if it is unknown. `isCustom` says that the log is not the key-value store's. */
export function entryText({ type, data }: EntryContent, isCustom: boolean): string {
  if (data === null || type === null) return "";
  if (type === "configuration") {
    const configuration = decodeConfiguration(data);
    return configuration === null ? "an invalid configuration" : configurationText(configuration);
  }
  if (type === "session") return sessionText(data, isCustom);
  if (type !== "command") return "";
  if (isCustom) return customText(data);
  return storeCommandText(data) ?? `a command of kind ${data[0] ?? "(empty)"} that this version cannot read`;
}

/** Every change that an entry lists. Null if it has no readable list, although it may still change the state. */
export function entryChanges({ type, data }: EntryContent, isCustom: boolean): readonly string[] | null {
  if (data === null) return null;
  if (type === "command") return isCustom ? listChanges(data) : unlessMalformed(() => commandWrites(data));
  const request = type === "session" ? decodeSessionEntry(data) : null;
  return request?.kind === "command" ? entryChanges({ type: "command", data: request.command }, isCustom) : null;
}

/** The name of a `defineMachine` command, or the bytes of any other. */
function customText(command: Uint8Array): string {
  const name = describeCommand(command);
  return name === null ? quoted(command) : printable(name);
}

/** Returns null if the bytes are not a command of the store. */
export function storeCommandText(command: Uint8Array): string | null {
  return unlessMalformed(() => commandText(command));
}

function unlessMalformed<T>(read: () => T): T | null {
  try {
    return read();
  } catch (error) {
    if (error instanceof ProtobufError) return null;
    throw error;
  }
}

function sessionText(data: Uint8Array, isCustom: boolean): string {
  const request = decodeSessionEntry(data);
  if (request === null) return "an invalid session request";
  if (request.kind === "open") return "open a session";
  if (request.kind !== "command") return `${request.kind === "close" ? "close" : "renew"} session ${request.session}`;
  return `${entryText({ type: "command", data: request.command }, isCustom)} (session ${request.session}, number ${request.sequence})`;
}

export function configurationText({ voters, votersOutgoing, learners, members, staged }: Configuration): string {
  const named = (ids: readonly string[]): string =>
    ids.map((id) => members.find((member) => member.id === id)?.name ?? id).join(", ");
  const parts = [`voters ${named(voters)}`];
  if (votersOutgoing.length > 0) parts.push(`together with the old voters ${named(votersOutgoing)}`);
  if (learners.length > 0) parts.push(`learners ${named(learners)}`);
  if (staged !== null) parts.push(`to be promoted ${named(staged.promote)}`);
  return parts.join("; ");
}
