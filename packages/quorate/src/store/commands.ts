/**
 * The commands in the log. The first byte identifies the command, and its upper four bits are the format (1). The body follows.
 * For the four commands that clients send, the body is the etcdserverpb request exactly as received, so it is never re-encoded
 * on its way into the log.
 *
 * Numbers are never reused. A member that does not know a command returns an error and changes nothing, so its state would
 * diverge. Every new command must therefore be gated by a feature version (docs/internals/disk-format.md). Each
 * command has a row in command-table.ts.
 */

import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { ProtobufError, WireReader, WireWriter } from "../protocol/wire-format.js";

export const CommandKind = {
  put: 0x11, // etcdserverpb.PutRequest
  deleteRange: 0x12, // etcdserverpb.DeleteRangeRequest
  txn: 0x13, // etcdserverpb.TxnRequest
  compact: 0x14, // etcdserverpb.CompactionRequest
  attributes: 0x15, // etcdserverpb.Member with ID, name and clientURLs: a cluster record (cluster/compat.ts)
  leaseGrant: 0x16, // this and the next three: leases/commands.ts
  leaseRevoke: 0x17,
  leaseRenew: 0x18,
  leaseExpire: 0x19,
  raiseFeatureVersion: 0x1a, // cluster/feature-version.ts
  startRevision: 0x1b, // cluster/start-revision.ts
  onBehalfOf: 0x1c, // a user, followed by another command: auth/identity.ts
  auth: 0x1d, // a change to users or roles, or a login: auth/records.ts
} as const;
export type CommandKind = keyof typeof CommandKind;

/**
 * What a member publishes about itself. The state machine stores it, so that every member can tell clients where the others are.
 */
export interface MemberAttributes {
  readonly memberId: bigint;
  /** At most 256 bytes of UTF-8. */
  readonly name: string;
  /** Addresses for clients, such as `http://10.0.0.1:2379`: at most 32, each at most 1,024 bytes. */
  readonly clientUrls: readonly string[];
}

export const NAME_LIMIT_BYTES = 256;
export const CLIENT_URLS_LIMIT = 32;
export const CLIENT_URL_LIMIT_BYTES = 1024;

export function encodeCommand(kind: CommandKind, body: Uint8Array): Uint8Array {
  const command = new Uint8Array(body.length + 1);
  command[0] = CommandKind[kind];
  command.set(body, 1);
  return command;
}

/** The body of an `attributes` command. Throws a RangeError if a limit of MemberAttributes is exceeded. */
export function encodeAttributes(attributes: MemberAttributes): Uint8Array {
  const writer = new WireWriter(128);
  writer.int64ExactField(1, attributes.memberId);
  writer.bytesField(2, encodeUtf8Lossy(attributes.name));
  for (const url of attributes.clientUrls) {
    const bytes = encodeUtf8Lossy(url);
    writer.alwaysBytesField(4, bytes, 0, bytes.length);
  }
  const body = writer.finish();
  try {
    decodeAttributes(body);
  } catch (error) {
    throw new RangeError(error instanceof Error ? error.message : "attributes");
  }
  return body;
}

export function decodeAttributes(bytes: Uint8Array, start = 0, end = bytes.length): MemberAttributes {
  const reader = new WireReader(bytes, start, end);
  let memberId = 0n;
  let name = "";
  const clientUrls: string[] = [];
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    if (tag === 0x08) memberId = reader.uint64Exact();
    else if (tag === 0x12) name = text(reader, NAME_LIMIT_BYTES, "name");
    else if (tag === 0x22) clientUrls.push(text(reader, CLIENT_URL_LIMIT_BYTES, "clientUrls"));
    else if (tag >>> 3 === 3 || tag >>> 3 === 5) reader.skip(tag);
    else reader.unknown(tag, 4);
  }
  if (clientUrls.length > CLIENT_URLS_LIMIT) throw new ProtobufError(`clientUrls has more than ${CLIENT_URLS_LIMIT} addresses`);
  return { memberId, name, clientUrls };
}

function text(reader: WireReader, limit: number, field: string): string {
  const bytes = reader.view();
  if (bytes.length > limit) throw new ProtobufError(`${field} is longer than ${limit} bytes`);
  const decoded = decodeUtf8(bytes);
  if (decoded === null) throw new ProtobufError(`${field} is not UTF-8`);
  return decoded;
}
