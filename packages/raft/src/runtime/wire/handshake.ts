/**
 * The handshake, which each side sends once before the first frame (docs/internals/wire-format.md):
 *
 *     "QUOR" | u16 minVersion | u16 maxVersion | u8 kind | u8 0 | u16 length | body | u32 crc32c(all before)
 *
 * This envelope and the text body of a refusal are fixed for all future versions, so that two nodes without a common version can
 * still report the mismatch. An opening's body uses the layout of the *lowest* version that its sender offers, and an acceptance
 * uses that of the chosen version. Versions 14 and 15 have the same layout, which matters because release 0.14.0 offers both.
 *
 * A handshake is at most 4 KiB, and is not trusted until its checksum has been verified. A problem is thrown as a `DecodeError`
 * whose message is a clause about the sender, such as "it chose …" or "its handshake is …".
 */

import { ByteReader, ByteWriter, DecodeError, decoding } from "../../core/bytes.js";
import { decodeUtf8, encodeUtf8 } from "../../core/utf8.js";
import { crc32c } from "../crc32c.js";
import type { Channel, Hello, PeerHello } from "../ports.js";
import { printable } from "../printable.js";
import { FEATURES, UPGRADE_STEP } from "./features.js";
import { big64, type Field, listOf, notEmpty, raw, struct, text, u64 } from "./fields.js";

export interface VersionRange {
  readonly min: number;
  readonly max: number;
}

/** The newest version of the peer protocol that this release supports. Later releases may raise it. */
export const PROTOCOL_VERSION: number = Math.max(...Object.values(FEATURES));
/** The protocol versions that this build supports. */
export const PROTOCOL_VERSIONS: VersionRange = { min: FEATURES.base, max: PROTOCOL_VERSION };

export const MAX_HANDSHAKE_BYTES = 4096;
const MAX_REFUSAL_BYTES = 1024;

const MAGIC = [0x51, 0x55, 0x4f, 0x52] as const; // QUOR
const HEADER_BYTES = 12;
const CHECKSUM_BYTES = 4;
const MAX_BODY_BYTES = MAX_HANDSHAKE_BYTES - HEADER_BYTES - CHECKSUM_BYTES;

const OPENING = 1;
const ACCEPTED = 2;
const REFUSED = 3;
/** A discovery request or response (../discovery/probe.ts). The connection is closed after the response. */
const PROBE = 4;
/** A refusal which tells the dialing node that it runs on a copy of a data directory. Kind 5 is retired. */
const COPY = 6;

/** The body of the probe that asks a node for its hello. */
export const IDENTIFY = Uint8Array.of(0);

/** A complete handshake envelope with a valid checksum. Its body has not been decoded yet. */
export interface Envelope {
  readonly kind: number;
  readonly versions: VersionRange;
  readonly body: Uint8Array;
  /** True if more bytes followed the handshake. */
  readonly isFollowed: boolean;
}

const name = notEmpty(64);
/** In any order. */
export const initialMemberRecords = listOf(struct<Hello["founders"][number]>({ name, incarnation: big64 }), 15, "founders");

/** Sorted by name, without duplicates. */
export const founders: Field<Hello["founders"]> = {
  write: (writer, records) => initialMemberRecords.write(writer, records),
  read(reader) {
    const records = initialMemberRecords.read(reader);
    if (records.some((record, index) => index > 0 && record.name <= (records[index - 1]?.name ?? "")))
      throw new DecodeError("lists the initial members out of order");
    return records;
  },
};

const helloFields = struct<Required<Hello>>({
  clusterId: raw(16),
  name,
  incarnation: big64,
  boot: u64,
  founders,
  address: text(256),
  zone: text(64),
  processId: big64,
});
const hello: Field<Hello> = {
  write: (writer, value) => helloFields.write(writer, { address: "", zone: "", processId: 0n, ...value }),
  read: (reader) => helloFields.read(reader),
};

const channel: Field<Channel> = {
  write: (writer, value) => writer.u8(value === "main" ? 1 : 2),
  read(reader) {
    const number = reader.u8();
    if (number !== 1 && number !== 2) throw new DecodeError("names an unknown channel");
    return number === 1 ? "main" : "bulk";
  },
};

const opening = struct<{ readonly channel: Channel; readonly hello: Hello }>({ channel, hello });

/** `by` is the name of the refusing node. */
const copyRefusal = struct<{ readonly by: string; readonly reason: string }>({ by: name, reason: text(MAX_REFUSAL_BYTES) });

// ---- Encoding ----

/** Encodes the dialing side's handshake. */
export function encodeOpening(channel: Channel, own: Hello, versions: VersionRange = PROTOCOL_VERSIONS): Uint8Array {
  return envelope(OPENING, versions, (body) => opening.write(body, { channel, hello: own }));
}

export function encodeAccepted(version: number, own: Hello): Uint8Array {
  return envelope(ACCEPTED, { min: version, max: version }, (body) => hello.write(body, own));
}

export function encodeCopyRefusal(by: string, reason: string): Uint8Array {
  return envelope(COPY, PROTOCOL_VERSIONS, (body) => copyRefusal.write(body, { by, reason }));
}

/** The response to an `IDENTIFY` probe. */
export function encodeIdentity(own: Hello): Uint8Array {
  return envelope(PROBE, PROTOCOL_VERSIONS, (body) => hello.write(body, own));
}

/** The reason is cut to 1 KiB, and never in the middle of a character. */
export function encodeRefused(reason: string, versions: VersionRange = PROTOCOL_VERSIONS): Uint8Array {
  return envelope(REFUSED, versions, (body) => {
    for (const letter of reason) {
      const bytes = encodeUtf8(letter) ?? REPLACEMENT;
      if (body.length + bytes.length > MAX_REFUSAL_BYTES) break;
      body.raw(bytes);
    }
  });
}

export function encodeProbe(body: Uint8Array): Uint8Array {
  return envelope(PROBE, PROTOCOL_VERSIONS, (writer) => writer.raw(body));
}

export function isProbe({ kind }: Envelope): boolean {
  return kind === PROBE;
}

/** U+FFFD, for half a surrogate pair. */
const REPLACEMENT = Uint8Array.of(0xef, 0xbf, 0xbd);

function envelope(kind: number, versions: VersionRange, write: (body: ByteWriter) => void): Uint8Array {
  const body = new ByteWriter();
  write(body);
  const writer = new ByteWriter(HEADER_BYTES + body.length + CHECKSUM_BYTES);
  writer.raw(Uint8Array.from(MAGIC));
  writer.u16(versions.min);
  writer.u16(versions.max);
  writer.u8(kind);
  writer.u8(0);
  writer.u16(body.length);
  writer.raw(body.finish());
  writer.u32(crc32c(writer.finish()));
  return writer.finish();
}

// ---- Reading the envelope ----

/** Assembles one handshake from stream chunks of any size. Never buffers more than 4 KiB. */
export class HandshakeReader {
  readonly #bytes = new Uint8Array(MAX_HANDSHAKE_BYTES);
  readonly #view = new DataView(this.#bytes.buffer);
  /** Bytes that have arrived. */
  length = 0;

  /**
   * Returns null until the handshake is complete. Throws a DecodeError at the first invalid byte, so that a foreign client is
   * dropped early.
   */
  push(chunk: Uint8Array): Envelope | null {
    const taken = chunk.subarray(0, MAX_HANDSHAKE_BYTES - this.length);
    this.#bytes.set(taken, this.length);
    this.length += taken.length;
    if (MAGIC.some((byte, index) => index < this.length && byte !== this.#bytes[index])) throw new DecodeError(this.#diagnosis);
    if (this.length < HEADER_BYTES) return null;
    const bodyLength = this.#view.getUint16(10, true);
    if (bodyLength > MAX_BODY_BYTES)
      throw new DecodeError(`its handshake declares ${bodyLength} bytes, but the limit is ${MAX_BODY_BYTES}`);
    const end = HEADER_BYTES + bodyLength;
    const whole = end + CHECKSUM_BYTES;
    if (this.length < whole) return null;
    if (crc32c(this.#bytes, 0, end) !== this.#view.getUint32(end, true))
      throw new DecodeError("its handshake is damaged: checksum mismatch");
    const versions = { min: this.#view.getUint16(4, true), max: this.#view.getUint16(6, true) };
    if (versions.min < 1 || versions.max < versions.min)
      throw new DecodeError(`its handshake offers the invalid version range ${versions.min} to ${versions.max}`);
    if (this.#bytes[9] !== 0) throw new DecodeError(`its handshake has ${this.#bytes[9]} in a reserved byte that must be 0`);
    const isFollowed = this.length > whole || taken.length < chunk.length;
    return { kind: this.#view.getUint8(8), versions, body: this.#bytes.slice(HEADER_BYTES, end), isFollowed };
  }

  /** Identifies common foreign protocols, so that the error can point to the misconfiguration. */
  get #diagnosis(): string {
    const start = this.#bytes.subarray(0, Math.min(this.length, 8));
    const hexBytes = Array.from(start, (byte) => byte.toString(16).padStart(2, "0")).join(" ");
    const what = `it does not speak the peer protocol (it begins with ${hexBytes})`;
    if (/^(GET|POST|PUT|HEAD|PRI|OPTI)/.test(String.fromCharCode(...start)))
      return `${what}: this is HTTP, so a client is probably using the peer port`;
    return start[0] === 0x16 && start[1] === 3 ? `${what}: this is TLS, which is not enabled on this port` : what;
  }
}

// ---- Decoding the body ----

/** Throws a DecodeError whose message should be sent to the peer. */
export function decodeOpening(
  { kind, versions, body }: Envelope,
  ours: VersionRange = PROTOCOL_VERSIONS,
): { readonly channel: Channel; readonly hello: PeerHello } {
  if (kind !== OPENING) throw new DecodeError(`the caller's handshake has type ${kind}, but type ${OPENING} was expected`);
  if (versions.min > ours.max || versions.max < ours.min) {
    const remedy = versions.min > ours.max ? "upgrade this node first" : UPGRADE_STEP;
    throw new DecodeError(
      `the caller speaks peer protocol version ${rangeText(versions)}, but this node speaks ${rangeText(ours)}: ${remedy}`,
    );
  }
  const read = readBody(body, opening, "the caller's handshake is malformed: it ");
  return { channel: read.channel, hello: { ...read.hello, version: Math.min(ours.max, versions.max) } };
}

/** Returns the hello of a peer that accepted this node. Throws a DecodeError for anything else, including a refusal. */
export function decodeResponse({ kind, versions, body }: Envelope, ours: VersionRange = PROTOCOL_VERSIONS): PeerHello {
  if (kind === REFUSED) {
    // The peer's own reason would lack the step.
    if (versions.max < ours.min)
      throw new DecodeError(
        `it speaks peer protocol version ${rangeText(versions)}, but this node speaks ${rangeText(ours)}: ${UPGRADE_STEP}`,
      );
    const reason = body.length <= MAX_REFUSAL_BYTES ? decodeUtf8(body) : null;
    if (reason === null) throw new DecodeError("its refusal is malformed: the reason is not valid UTF-8, or is too long");
    throw new DecodeError(`it rejected this node: ${printable(reason)}`);
  }
  if (kind === OPENING)
    throw new DecodeError("it responded with a handshake request: the address echoes its input, or is not a peer listener");
  if (kind !== ACCEPTED) throw new DecodeError(`its response has the unknown type ${kind}`);
  const { min: version, max } = versions;
  if (version !== max || version < ours.min || version > ours.max)
    throw new DecodeError(`it chose version ${rangeText(versions)}, which was not offered`);
  return { ...readBody(body, hello, "its response "), version };
}

/** Returns null for any other kind of response. */
export function decodeCopyRefusal({ kind, body }: Envelope): { readonly by: string; readonly reason: string } | null {
  if (kind !== COPY) return null;
  const { by, reason } = readBody(body, copyRefusal, "its refusal ");
  return { by, reason: printable(reason) };
}

/** Returns null if the response to an `IDENTIFY` probe is malformed. Later versions may append fields. */
export function decodeIdentity(body: Uint8Array): Hello | null {
  const decoded = decoding(() => hello.read(new ByteReader(body)));
  return decoded.ok ? decoded.value : null;
}

function readBody<T>(body: Uint8Array, field: Field<T>, what: string): T {
  const decoded = decoding(() => {
    const reader = new ByteReader(body);
    const value = field.read(reader);
    reader.end();
    return value;
  });
  if (decoded.ok) return decoded.value;
  throw new DecodeError(`${what}${decoded.reason}`);
}

function rangeText({ min, max }: VersionRange): string {
  return min === max ? String(min) : `${min} to ${max}`;
}
