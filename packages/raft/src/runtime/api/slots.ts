/**
 * The outcomes of the commands that share a batch entry of a versioned machine. The leader logs them as the entry's result, so a member
 * finds each caller's result, and each session's request, without decoding the changes. A command's position is its *slot*.
 *
 * Logs store the layout: the byte 4, which starts no single result, the number of slots u16, the leader's stamp for sessions u64
 * (core/cluster-time.ts), and for each slot:
 *
 * - The leader's decision u8: 0 without a session, or else 1 plus its position in `DECISIONS`.
 * - With a session, its request without the command.
 * - The result.
 *
 * A request or result starts with its length u8, or with 255 and its length u32. An entry with one slot and no session has only the
 * result of that slot.
 */
import { ByteReader, type ByteWriter, DecodeError } from "../../core/bytes.js";
import type { Micros } from "../../core/types.js";

/** A request of a session, and what the leader has done with it. Like a `SlotOutcome`, it is not a literal. */
export class SessionSlot {
  readonly ledFor: Micros;
  readonly request: Uint8Array;
  /** `run` is a new command. The session table responds to the others: `expired` if the leader found no such session. */
  readonly decision: (typeof DECISIONS)[number];

  constructor(ledFor: Micros, request: Uint8Array, decision: SessionSlot["decision"]) {
    this.ledFor = ledFor;
    this.request = request;
    this.decision = decision;
  }
}

/** A leader keeps these until it closes the entry, so they are not literals (see `Proposal`). */
export class SlotOutcome {
  readonly session: SessionSlot | null;
  readonly result: Uint8Array;

  constructor(session: SessionSlot | null, result: Uint8Array) {
    this.session = session;
    this.result = result;
  }
}

export const MAX_SLOTS = 256;
export const SLOTS_HEADER_BYTES = 11;
const SLOTS = 4;
const DECISIONS = ["run", "respond", "expired"] as const;
const LONG = 255;

export function bytesOfSlot({ session, result }: SlotOutcome): number {
  return 1 + (session === null ? 0 : sized(session.request)) + sized(result);
}

function sized({ length }: Uint8Array): number {
  return length + (length < LONG ? 1 : 5);
}

/** All sessions of an entry have the same stamp. */
export function writeSlots(writer: ByteWriter, slots: readonly SlotOutcome[]): void {
  writer.u8(SLOTS);
  writer.u16(slots.length);
  writer.u64(slots.find(({ session }) => session !== null)?.session?.ledFor ?? 0);
  for (const { session, result } of slots) {
    writer.u8(session === null ? 0 : 1 + DECISIONS.indexOf(session.decision));
    if (session !== null) writeSized(writer, session.request);
    writeSized(writer, result);
  }
}

function writeSized(writer: ByteWriter, bytes: Uint8Array): void {
  writer.u8(Math.min(bytes.length, LONG));
  if (bytes.length >= LONG) writer.u32(bytes.length);
  writer.raw(bytes);
}

/** The number of slots in the result that starts at this offset, or 0 if it is a single result. */
export function countSlots(bytes: Uint8Array, start = 0): number {
  return bytes[start] === SLOTS ? (bytes[start + 1] ?? 0) | ((bytes[start + 2] ?? 0) << 8) : 0;
}

export class Slots {
  /** By slot. Null if no slot has a session. */
  readonly sessions: readonly (SessionSlot | undefined)[] | null;
  readonly #bytes: Uint8Array;
  /** The start and the end of each result. Most members have no caller that needs them. */
  readonly #bounds: number[] = [];

  /** Throws a DecodeError. The bytes must not be modified afterwards. */
  constructor(bytes: Uint8Array) {
    const reader = new ByteReader(bytes, 1);
    const [count, ledFor] = [reader.u16(), reader.u64()];
    if (count > MAX_SLOTS) throw new DecodeError(`has ${count} slots, but the limit is ${MAX_SLOTS}`);
    let sessions: SessionSlot[] | null = null;
    for (let slot = 0; slot < count; slot += 1) {
      const code = reader.u8();
      if (code > 0) {
        const decision = DECISIONS[code - 1];
        if (decision === undefined) throw new DecodeError(`has a slot of the unknown kind ${code}`);
        sessions ??= [];
        sessions[slot] = new SessionSlot(ledFor, reader.raw(readSize(reader)), decision);
      }
      const length = readSize(reader);
      const start = bytes.length - reader.remaining;
      reader.skip(length);
      this.#bounds.push(start, start + length);
    }
    reader.end();
    this.sessions = sessions;
    this.#bytes = bytes;
  }

  get count(): number {
    return this.#bounds.length / 2;
  }

  /** Returns a copy. */
  resultAt(slot: number): Uint8Array {
    return this.#bytes.slice(this.#bounds[2 * slot], this.#bounds[2 * slot + 1]);
  }
}

function readSize(reader: ByteReader): number {
  const size = reader.u8();
  return size < LONG ? size : reader.u32();
}
