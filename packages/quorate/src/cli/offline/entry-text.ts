/** Formats log entries as human-readable text. */
import { describeCommand } from "@quorate/raft";
import { type Configuration, decodeConfiguration } from "@quorate/raft/core";
import { decodeSessionEntry } from "@quorate/raft/runtime";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
  ProtobufError,
} from "../../protocol/index.js";
import {
  type AuthRecord,
  type ClusterRecord,
  CommandKind,
  decodeAuthRecord,
  decodeClusterRecord,
  decodeLeaseExpiry,
  decodeLeaseGrant,
  decodeLeaseIds,
  decodeOnBehalfOf,
  decodeRaisedVersion,
} from "../../store/index.js";
import { printable } from "../table.js";

const MAX_SHOWN_BYTES = 60;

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

/** The name of a `defineMachine` command, or the bytes of any other. */
function customText(command: Uint8Array): string {
  const name = describeCommand(command);
  return name === null ? quoted(command) : printable(name);
}

/** Returns null if the bytes are not a command of the store. */
export function storeCommandText(command: Uint8Array): string | null {
  try {
    return commandText(command);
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

function commandText(command: Uint8Array): string {
  switch (command[0]) {
    case CommandKind.put: {
      const { key, value, lease } = decodePutRequest(command, 1);
      return `put ${quoted(key)} = ${quoted(value)}${lease === 0n ? "" : ` with lease ${hexadecimal(lease)}`}`;
    }
    case CommandKind.deleteRange: {
      const { key, rangeEnd } = decodeDeleteRangeRequest(command, 1);
      return `delete ${quoted(key)}${rangeEnd.length === 0 ? "" : ` to ${quoted(rangeEnd)}`}`;
    }
    case CommandKind.txn: {
      const { compare, success, failure } = decodeTxnRequest(command, 1);
      return `txn: ${compare.length} compared, then ${success.length} operations, else ${failure.length}`;
    }
    case CommandKind.compact:
      return `compact up to revision ${decodeCompactionRequest(command, 1).revision}`;
    case CommandKind.attributes:
      return recordText(decodeClusterRecord(command));
    case CommandKind.raiseFeatureVersion:
      return `raise the feature version to ${decodeRaisedVersion(command)}`;
    case CommandKind.leaseGrant: {
      const { id, ttl } = decodeLeaseGrant(command, 1);
      return `grant lease ${hexadecimal(id)} for ${ttl} s`;
    }
    case CommandKind.leaseRevoke:
      return `revoke lease ${decodeLeaseIds(command, 1).map(hexadecimal).join(", ")}`;
    case CommandKind.leaseRenew:
      return `renew ${decodeLeaseIds(command, 1).length} leases`;
    case CommandKind.leaseExpire: {
      const { id, renewedAt } = decodeLeaseExpiry(command, 1);
      return `lease ${hexadecimal(id)} expires, unless renewed after entry ${renewedAt}`;
    }
    case CommandKind.onBehalfOf: {
      const { identity, start } = decodeOnBehalfOf(command);
      const inner = command.subarray(start);
      return identity.user === "" ? commandText(inner) : `${commandText(inner)} as ${quotedName(identity.user)}`;
    }
    case CommandKind.auth:
      return authText(decodeAuthRecord(command, 1));
    default:
      throw new ProtobufError("the command is of an unknown kind");
  }
}

/** Never shows a hash. */
function authText({ kind, name, roles, permissions }: AuthRecord): string {
  const words = kind.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
  const names = [name, ...roles].filter((each) => each !== "").map(quotedName);
  const ranges = permissions.map(
    ({ key, rangeEnd }) => `${quoted(key)}${rangeEnd.length === 0 ? "" : ` to ${quoted(rangeEnd)}`}`,
  );
  return ["auth:", words, ...names, ...ranges].join(" ");
}

function quotedName(name: string): string {
  return quoted(Buffer.from(name));
}

function recordText(record: ClusterRecord): string {
  switch (record.kind) {
    case "member":
      return `member ${record.member.name} serves clients at ${record.member.clientUrls.join(", ")}`;
    case "alarm":
      return `alarm ${record.alarm.type} of member ${record.alarm.memberId.toString(16)}`;
    case "clearedAlarm":
      return "an alarm ends";
    case "announcement":
      return `member ${record.announcement.memberId.toString(16)} supports feature version ${record.announcement.version}`;
    case "leaseCheckpoint":
      return "a lease checkpoint";
  }
}

/** The id of a lease as etcdctl prints it. */
function hexadecimal(lease: bigint): string {
  return BigInt.asUintN(64, lease).toString(16);
}

/** Quotes and truncates the bytes. Unprintable bytes are escaped as \xhh. */
function quoted(bytes: Uint8Array): string {
  let text = "";
  for (const byte of bytes.subarray(0, MAX_SHOWN_BYTES))
    text += byte >= 0x20 && byte < 0x7f && byte !== 0x22 ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`;
  return bytes.length > MAX_SHOWN_BYTES ? `"${text}…" (${bytes.length} bytes)` : `"${text}"`;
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
