/** Formats log entries as human-readable text. */

import { type Configuration, decodeConfiguration } from "@quorate/raft/core";
import { printable } from "@quorate/raft/internal";
import { decodeSessionEntry, describeCommands } from "@quorate/raft/internal/node";
import { ProtobufError } from "../../protocol/index.js";
import { commandText, commandWrites, quoted } from "../../store/index.js";

export interface EntryContent {
  readonly type: string | null;
  readonly data: Uint8Array | null;
}

/** What an entry says, or one of the commands that share it. */
export interface EntryItem {
  /** "" if the content is unknown. */
  readonly text: string;
  /** Every change that it lists. Null if it has no readable list, although it may still change the state. */
  changes(): readonly string[] | null;
}

/** `isCustom` says that the log is not the key-value store's. */
export function entryItems({ type, data }: EntryContent, isCustom: boolean): readonly EntryItem[] {
  if (data === null) return [textOnly("")];
  if (type === "configuration") {
    const configuration = decodeConfiguration(data);
    return [textOnly(configuration === null ? "an invalid configuration" : configurationText(configuration))];
  }
  if (type === "command") return commandItems(data, isCustom);
  if (type !== "session") return [textOnly("")];
  const request = decodeSessionEntry(data);
  const [item = textOnly("")] = request?.kind === "command" ? commandItems(request.command, isCustom) : [];
  return [inSession(item, request)];
}

function textOnly(text: string): EntryItem {
  return { text, changes: () => null };
}

function commandItems(command: Uint8Array, isCustom: boolean): readonly EntryItem[] {
  if (!isCustom) {
    const text = storeCommandText(command) ?? `a command of kind ${command[0] ?? "(empty)"} that this version cannot read`;
    return [{ text, changes: () => unlessMalformed(() => commandWrites(command)) }];
  }
  const items = describeCommands(command)?.map(({ text, changes, session }) => {
    const item = { text: printable(text), changes };
    return session === undefined ? item : inSession(item, session);
  });
  return items ?? [textOnly(quoted(command))];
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

function inSession(item: EntryItem, request: ReturnType<typeof decodeSessionEntry>): EntryItem {
  if (request === null) return textOnly("an invalid session request");
  if (request.kind === "open") return textOnly("open a session");
  if (request.kind !== "command") return textOnly(`${request.kind === "close" ? "close" : "renew"} session ${request.session}`);
  return { ...item, text: `${item.text} (session ${request.session}, number ${request.sequence})` };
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
