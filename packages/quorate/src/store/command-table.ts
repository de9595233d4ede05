/**
 * One row for each command of the log: from which feature version it takes effect, who may propose it, and how tools describe it.
 * The compiler requires a row here, and a handler in machine.ts, for every `CommandKind`.
 */
import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import type { RequestOp } from "../protocol/kv/messages.js";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../protocol/kv/request-codec.js";
import { ProtobufError } from "../protocol/wire-format.js";
import type { Access, Verdict } from "./auth/access.js";
import { decodeOnBehalfOf } from "./auth/identity.js";
import { decodeAuthRecord } from "./auth/records.js";
import { decodeClusterRecord } from "./cluster/compat.js";
import { decodeRaisedVersion, FeatureVersion } from "./cluster/feature-version.js";
import type { ClusterRecord } from "./cluster/records.js";
import { decodeStartRevision } from "./cluster/start-revision.js";
import { CommandKind } from "./commands.js";
import { decodeLeaseExpiry, decodeLeaseGrant, decodeLeaseIds } from "./leases/commands.js";

/** The functions get the whole command, and throw a ProtobufError if it is malformed. */
interface CommandRow {
  /** The cluster version from which the command takes effect. */
  readonly version: number;
  /** The permission check while authentication is enabled. */
  readonly access: (access: Access, command: Uint8Array) => Verdict;
  /** One line for `quorate log inspect`. */
  readonly describe: (command: Uint8Array) => string;
  /** The writes to keys that the command names, for `log inspect --changes`. */
  readonly writes?: (command: Uint8Array) => string[] | null;
}

/** For commands that only members propose. No request of a client leads to them directly. */
const internal = (): Verdict => null;
const root = (access: Access): Verdict => access.root();

const COMMANDS: Readonly<Record<CommandKind, CommandRow>> = {
  put: {
    version: FeatureVersion.base,
    access: (access, command) => access.put(decodePutRequest(command, 1)),
    describe(command) {
      const { key, value, lease } = decodePutRequest(command, 1);
      return `put ${quoted(key)} = ${quoted(value)}${lease === 0n ? "" : ` with lease ${leaseText(lease)}`}`;
    },
    writes: (command) => writesOf({ kind: "put", request: decodePutRequest(command, 1) }),
  },
  deleteRange: {
    version: FeatureVersion.base,
    access: (access, command) => access.deleteRange(decodeDeleteRangeRequest(command, 1)),
    describe: (command) => `delete ${rangeText(decodeDeleteRangeRequest(command, 1))}`,
    writes: (command) => writesOf({ kind: "deleteRange", request: decodeDeleteRangeRequest(command, 1) }),
  },
  txn: {
    version: FeatureVersion.base,
    access: (access, command) => access.txn(decodeTxnRequest(command, 1)),
    describe(command) {
      const { compare, success, failure } = decodeTxnRequest(command, 1);
      return `txn: ${compare.length} compared, then ${success.length} operations, else ${failure.length}`;
    },
    writes: (command) => writesOf({ kind: "txn", request: decodeTxnRequest(command, 1) }),
  },
  compact: {
    version: FeatureVersion.base,
    access: root,
    describe: (command) => `compact up to revision ${decodeCompactionRequest(command, 1).revision}`,
  },
  attributes: { version: FeatureVersion.base, access: internal, describe: (command) => recordText(decodeClusterRecord(command)) },
  // Builds of version 2 apply lease commands unconditionally, so every later build must too. Only their proposal is gated.
  leaseGrant: {
    version: FeatureVersion.base,
    access: (access) => access.authenticated(),
    describe(command) {
      const { id, ttl } = decodeLeaseGrant(command, 1);
      return `grant lease ${leaseText(id)} for ${ttl} s`;
    },
  },
  leaseRevoke: {
    version: FeatureVersion.base,
    access: (access, command) => access.leaseKeys("write", decodeLeaseIds(command, 1).at(-1) ?? 0n),
    describe: (command) => `revoke lease ${decodeLeaseIds(command, 1).map(leaseText).join(", ")}`,
  },
  leaseRenew: {
    version: FeatureVersion.base,
    // Renewals of many users share one command, and are checked when they arrive.
    access: internal,
    describe: (command) => `renew ${decodeLeaseIds(command, 1).length} leases`,
  },
  leaseExpire: {
    version: FeatureVersion.base,
    access: internal,
    describe(command) {
      const { id, renewedAt } = decodeLeaseExpiry(command, 1);
      return `lease ${leaseText(id)} expires, unless renewed after entry ${renewedAt}`;
    },
  },
  raiseFeatureVersion: {
    version: FeatureVersion.base,
    access: internal,
    describe: (command) => `raise the feature version to ${decodeRaisedVersion(command)}`,
  },
  startRevision: {
    version: FeatureVersion.explicit,
    access: internal,
    describe: (command) => `start the revisions at ${decodeStartRevision(command)}`,
  },
  onBehalfOf: {
    version: FeatureVersion.auth,
    // Admission has already removed the first of these headers, so this applies only to a nested one.
    access: root,
    describe(command) {
      const { identity, start } = decodeOnBehalfOf(command);
      const inner = commandText(command.subarray(start));
      return identity.user === "" ? inner : `${inner} as ${quoted(encodeUtf8Lossy(identity.user))}`;
    },
    writes: (command) => commandWrites(command.subarray(decodeOnBehalfOf(command).start)),
  },
  auth: { version: FeatureVersion.auth, access: root, describe: authText },
};

/** The table, indexed by a command's first byte. */
const ROWS = new Map(
  Object.entries(COMMANDS).map(([kind, row]) => [CommandKind[kind as CommandKind] as number | undefined, row]),
);

/** The versions for the apply loop, indexed by a command's first byte. Exported for tests. */
export const REQUIRED_BY_FIRST_BYTE = Uint8Array.from({ length: 256 }, (_, byte) => ROWS.get(byte)?.version ?? 0);

/** The cluster version below which this command must be treated as unknown. 0 for a command that is unknown anyway. */
export function requiredVersion(command: Uint8Array): number {
  return REQUIRED_BY_FIRST_BYTE[command[0] ?? 0] ?? 0;
}

export function checkAccess(access: Access, command: Uint8Array): Verdict {
  return (ROWS.get(command[0])?.access ?? root)(access, command);
}

/** Throws a ProtobufError if the command is unknown or malformed. */
export function commandText(command: Uint8Array): string {
  const row = ROWS.get(command[0]);
  if (row === undefined) throw new ProtobufError("the command is of an unknown kind");
  return row.describe(command);
}

/** Returns null if the command names no keys. Throws a ProtobufError if it is malformed. */
export function commandWrites(command: Uint8Array): string[] | null {
  return ROWS.get(command[0])?.writes?.(command) ?? null;
}

/** The log does not record which branch of a transaction ran, so both are listed. */
function writesOf(op: RequestOp): string[] {
  if (op.kind === "put") {
    const { key, value, ignoreValue } = op.request;
    return [`put ${wholeKey(key)}${ignoreValue ? "" : ` = ${quoted(value)}`}`];
  }
  if (op.kind === "deleteRange") {
    const { key, rangeEnd } = op.request;
    return [`delete ${wholeKey(key)}${rangeEnd.length === 0 ? "" : ` to ${wholeKey(rangeEnd)}`}`];
  }
  if (op.kind !== "txn") return [];
  const branch = (word: string, ops: readonly RequestOp[]): string[] => ops.flatMap(writesOf).map((text) => `${word} ${text}`);
  return [...branch("then", op.request.success), ...branch("else", op.request.failure)];
}

/** A key in UTF-8 stays text, so that a search finds it. */
function wholeKey(key: Uint8Array): string {
  const text = decodeUtf8(key);
  return text === null ? quoted(key, key.length) : JSON.stringify(text);
}

/** Never shows a hash. */
function authText(command: Uint8Array): string {
  const { kind, name, roles, permissions } = decodeAuthRecord(command, 1);
  const words = kind.replaceAll(/[A-Z]/g, (letter) => ` ${letter.toLowerCase()}`);
  const names = [name, ...roles].filter((each) => each !== "").map((each) => quoted(encodeUtf8Lossy(each)));
  return ["auth:", words, ...names, ...permissions.map(rangeText)].join(" ");
}

function rangeText({ key, rangeEnd }: { readonly key: Uint8Array; readonly rangeEnd: Uint8Array }): string {
  return `${quoted(key)}${rangeEnd.length === 0 ? "" : ` to ${quoted(rangeEnd)}`}`;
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
function leaseText(lease: bigint): string {
  return BigInt.asUintN(64, lease).toString(16);
}

const MAX_SHOWN_BYTES = 60;

/** Quotes and truncates the bytes. Unprintable bytes are escaped as \xhh. */
export function quoted(bytes: Uint8Array, maxBytes = MAX_SHOWN_BYTES): string {
  let text = "";
  for (const byte of bytes.subarray(0, maxBytes))
    text += byte >= 0x20 && byte < 0x7f && byte !== 0x22 ? String.fromCharCode(byte) : `\\x${byte.toString(16).padStart(2, "0")}`;
  return bytes.length > maxBytes ? `"${text}…" (${bytes.length} bytes)` : `"${text}"`;
}
