/**
 * The request in a session entry, which follows the leader's stamp (core/cluster-time.ts). A request carries all the limits that decide
 * its outcome, because limits taken from a node's own options could differ between nodes.
 *
 * Layout: kind u8, then
 *   1 open        expireAfter u64 (microseconds), maxSessions u32, maxRequests u32, maxResultBytes u32
 *   2 command     session u64, sequence u64, lowestWaiting u64, the command
 *   3 keep alive  session u64
 *   4 close       session u64
 */
import { ByteReader, ByteWriter, DecodeError, decoding } from "../../../core/bytes.js";
import { readStamp } from "../../../core/cluster-time.js";
import { EMPTY_BYTES, type Index, type Micros } from "../../../core/types.js";
import { TypedCall } from "../../api/typed-call.js";
import type { PayloadArena } from "../../log/record.js";
import { byNumber, constant, type Field, struct, u32, u64 } from "../../wire/fields.js";

/** A session's limits. They are set when it is opened, and stored in the table. */
export interface SessionLimits {
  /** The session expires after being idle for this long, in cluster time. */
  readonly expireAfter: Micros;
  /** The maximum number of open sessions, including this one. */
  readonly maxSessions: number;
  /** How far a sequence number may exceed the lowest pending one. This also bounds the number of stored results. */
  readonly maxRequests: number;
  /** The maximum bytes of results stored per session. Beyond it, the session records only that the command was executed. */
  readonly maxResultBytes: number;
}

export interface SessionCommand {
  readonly kind: "command";
  readonly session: Index;
  /** Numbers the session's commands from 1. A retry reuses the command's number. */
  readonly sequence: number;
  /** The lowest sequence number that the client is still waiting for. Results below it may be discarded. */
  readonly lowestWaiting: number;
  readonly command: Uint8Array;
}

export type SessionRequest =
  | ({ readonly kind: "open" } & SessionLimits)
  | SessionCommand
  | { readonly kind: "keepAlive"; readonly session: Index }
  | { readonly kind: "close"; readonly session: Index };

/** A leader decodes a whole batch before it runs it, so this is not a literal (see `Proposal`). */
class DecodedCommand implements SessionCommand {
  readonly kind = "command";
  readonly session: Index;
  readonly sequence: number;
  readonly lowestWaiting: number;
  readonly command: Uint8Array;

  constructor(reader: ByteReader) {
    this.session = reader.u64();
    this.sequence = reader.u64();
    this.lowestWaiting = reader.u64();
    this.command = reader.remaining === 0 ? EMPTY_BYTES : reader.raw(reader.remaining);
  }
}

/** The command of a session on the leader, which runs the call without encoding it. Its `command` is empty, as in a slot. */
export class SessionCall extends TypedCall implements SessionCommand {
  readonly kind = "command";
  readonly session: Index;
  readonly sequence: number;
  readonly lowestWaiting: number;
  readonly command = EMPTY_BYTES;
  readonly call: TypedCall;

  constructor(session: Index, sequence: number, lowestWaiting: number, call: TypedCall) {
    super(call.name, call.args, COMMAND_HEADER_BYTES + call.length);
    this.session = session;
    this.sequence = sequence;
    this.lowestWaiting = lowestWaiting;
    this.call = call;
  }

  encode(): Uint8Array {
    const { kind, session, sequence, lowestWaiting } = this;
    return encodeSessionRequest({ kind, session, sequence, lowestWaiting, command: this.call.encode() });
  }
}

/** These numbers are stored in the log, so they are never reassigned. */
const NUMBERS = { open: 1, command: 2, keepAlive: 3, close: 4 };
const KINDS = byNumber(NUMBERS);

const REQUESTS: { readonly [Kind in SessionRequest["kind"]]: Field<Extract<SessionRequest, { readonly kind: Kind }>> } = {
  open: struct({ kind: constant("open"), expireAfter: u64, maxSessions: u32, maxRequests: u32, maxResultBytes: u32 }),
  command: {
    write(writer, { session, sequence, lowestWaiting, command }) {
      writer.u64(session);
      writer.u64(sequence);
      writer.u64(lowestWaiting);
      writer.raw(command);
    },
    read: (reader) => new DecodedCommand(reader),
  },
  keepAlive: struct({ kind: constant("keepAlive"), session: u64 }),
  close: struct({ kind: constant("close"), session: u64 }),
};
const COMMAND_HEADER_BYTES = 25;

/** For a `SessionCall`, this encodes only the header. Use `SessionCall.encode` to include the command. */
export function encodeSessionRequest(request: SessionRequest, space?: PayloadArena): Uint8Array {
  const length = COMMAND_HEADER_BYTES + (request.kind === "command" ? request.command.length : 0);
  const writer = new ByteWriter(space?.allocate(length) ?? length);
  writer.u8(NUMBERS[request.kind]);
  (REQUESTS[request.kind] as Field<SessionRequest>).write(writer, request);
  return writer.finish();
}

/** The request as a slot of a batch entry stores it. A malformed one becomes empty. */
export function withoutCommand(proposed: Uint8Array | SessionCall, request: SessionRequest | null): Uint8Array {
  if (proposed instanceof SessionCall) return encodeSessionRequest(proposed);
  return proposed.subarray(0, request === null ? 0 : COMMAND_HEADER_BYTES);
}

/** Returns null for a malformed request. The command is a view into `bytes`. */
export function decodeSessionRequest(bytes: Uint8Array): SessionRequest | null {
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    const kind = KINDS.get(reader.u8());
    if (kind === undefined) throw new DecodeError("has an unknown type");
    const request = REQUESTS[kind].read(reader);
    reader.end();
    return request;
  });
  return decoded.ok ? decoded.value : null;
}

/** The request in the data of a session entry, for tools that display the log. Returns null for a malformed entry. */
export function decodeSessionEntry(data: Uint8Array): SessionRequest | null {
  const stamp = readStamp(data);
  return stamp === null ? null : decodeSessionRequest(stamp.request);
}
