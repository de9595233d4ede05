/**
 * Who made a request, and how that is recorded in the log. The member that receives a request authenticates it, and every member
 * checks its permissions when it is applied. A revocation is therefore ordered with the writes around it.
 *
 *     onBehalfOf    0x1c, kind (1 byte), auth revision (8), length of the user name (2), the name in UTF-8, another command
 */
import { decodeUtf8, encodeUtf8Lossy } from "@quorate/raft/internal/helpers";
import { ProtobufError, partOf, WireWriter } from "../../protocol/wire-format.js";
import { CommandKind } from "../commands.js";

/** The position of a kind is its number in the log. */
const KINDS = ["anonymous", "invalid", "system", "token", "jwt", "certificate"] as const;
const HEAD_BYTES = 12;

export interface Identity {
  /**
   * - `anonymous`: no credentials.
   * - `invalid`: an unknown, expired or forged token.
   * - `system`: the server itself, or the program that embeds it. It owns the data directory, so it may do anything.
   * - `token`: valid until the user's password changes.
   * - `jwt`: as in etcd, it gives access to keys only until any user or role changes.
   * - `certificate`: the common name of a verified client certificate. The user need not exist.
   */
  readonly kind: (typeof KINDS)[number];
  readonly user: string;
  /** The auth revision at which a token was issued. */
  readonly revision: number;
}

export const ANONYMOUS: Identity = { kind: "anonymous", user: "", revision: 0 };
export const INVALID_CREDENTIALS: Identity = { kind: "invalid", user: "", revision: 0 };
export const SYSTEM: Identity = { kind: "system", user: "", revision: 0 };

/** The identity for the rest of a call that was admitted, such as a watch. Unrelated changes to users must not end it. */
export function admittedIdentity(identity: Identity): Identity {
  return identity.kind === "jwt" ? { ...identity, kind: "token" } : identity;
}

const prefixes = new WeakMap<Identity, Uint8Array>();

/** The bytes that precede a command of this identity. */
export function identityPrefix(identity: Identity): Uint8Array {
  let prefix = prefixes.get(identity);
  if (prefix === undefined) {
    const name = encodeUtf8Lossy(identity.user);
    if (name.length > 0xffff) throw new RangeError("the user name is too long for a command");
    const writer = new WireWriter(HEAD_BYTES + name.length);
    writer.byte(CommandKind.onBehalfOf);
    writer.byte(KINDS.indexOf(identity.kind));
    writer.uint64(identity.revision);
    writer.byte(name.length >>> 8);
    writer.byte(name.length & 0xff);
    writer.raw(name);
    prefix = writer.finish();
    prefixes.set(identity, prefix);
  }
  return prefix;
}

export function commandOnBehalfOf(identity: Identity, command: Uint8Array): Uint8Array {
  const prefix = identityPrefix(identity);
  const writer = new WireWriter(prefix.length + command.length);
  writer.raw(prefix);
  writer.raw(command);
  return writer.finish();
}

/** Consecutive commands often come from the same user. */
let lastDecoded = SYSTEM;

/** Throws a ProtobufError. The inner command begins at `start`. */
export function decodeOnBehalfOf(bytes: Uint8Array): { readonly identity: Identity; readonly start: number } {
  const end = HEAD_BYTES + (((bytes[10] ?? 0) << 8) | (bytes[11] ?? 0));
  if (end >= bytes.length) throw new ProtobufError("the command has an incomplete identity");
  if (!startsWith(bytes, identityPrefix(lastDecoded))) lastDecoded = decodeIdentity(bytes, end);
  return { identity: lastDecoded, start: end };
}

function startsWith(bytes: Uint8Array, prefix: Uint8Array): boolean {
  for (let at = 0; at < prefix.length; at += 1) if (bytes[at] !== prefix[at]) return false;
  return true;
}

function decodeIdentity(bytes: Uint8Array, end: number): Identity {
  const kind = KINDS[bytes[1] ?? 0];
  const user = decodeUtf8(partOf(bytes, HEAD_BYTES, end));
  if (kind === undefined || user === null) throw new ProtobufError("the command has an invalid identity");
  let revision = 0;
  for (let at = 2; at < 10; at += 1) revision = revision * 256 + (bytes[at] ?? 0);
  return { kind, user, revision };
}
