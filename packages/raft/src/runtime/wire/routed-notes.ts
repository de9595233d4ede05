/** The notes of routed calls, which hosts exchange (host/routing/routing.ts), and their layouts. */

import type { Index, Micros } from "../../core/types.js";
import { decodeUtf8, encodeUtf8Lossy } from "../../core/utf8.js";
import type { Outcome, Retry } from "../api/errors.js";
import type { ProposeResult } from "../api/node.js";
import type { NotesIn } from "./fields.js";
import { type Field, flag, note, oneOf, optional, struct, text, u64 } from "./fields.js";

/** The last result of a watch. */
export interface Seen {
  readonly index: Index;
  readonly digest: string;
}

/** What a caller asks of a replica. */
export interface RoutedRequest {
  /** The group's number, which unlike its name is never reused. */
  readonly group: number;
  readonly operation: "command" | "query";
  /** True for a command whose caller does not see its index, so that it can share an entry. */
  readonly hidesIndex?: boolean | undefined;
  readonly message: Uint8Array;
  readonly caller: string;
  /** If set, the replica holds the query until it has a different result, or the timeout has passed. */
  readonly seen: Seen | null;
}

/** A `RaftError`. Its code and reason are text, so that a later release can add more. */
export interface RoutedError {
  readonly code: string;
  readonly reason: string;
  readonly message: string;
  readonly outcome: Outcome;
  readonly retry: Retry;
}

export interface RoutedCall {
  readonly kind: "routedCall";
  readonly requestId: number;
  readonly timeout: Micros;
  readonly request: RoutedRequest;
}

/** With neither an error nor a result, it says that the result of a held query has not changed. */
export interface RoutedReply {
  readonly kind: "routedReply";
  readonly requestId: number;
  /** The name of the group's leader, or "" if the sender knows none. */
  readonly leader: string;
  readonly error: RoutedError | null;
  /** For a query, `index` is that of the state that it has read, and `term` is the ID of its object, or 0. */
  readonly result: ProposeResult | null;
}

const MAX_TEXT_LENGTH = 4096;

/** For text that comes from a program. It is truncated, and may have unpaired surrogates. */
const anyText: Field<string> = {
  write: (writer, value) => writer.blob(encodeUtf8Lossy(value.slice(0, MAX_TEXT_LENGTH))),
  read: (reader) => decodeUtf8(reader.blob().subarray(0, 3 * MAX_TEXT_LENGTH)) ?? "",
};
const word = text(64);

/** `call` is a command with `hidesIndex`. */
const operation = oneOf(["command", "query", "call"]);
const seen = optional(struct<Seen>({ index: u64, digest: word }));
const error = optional(
  struct<RoutedError>({
    code: word,
    reason: word,
    message: anyText,
    outcome: oneOf(["not-executed", "executed", "unknown"]),
    retry: oneOf(["now", "elsewhere", "never"]),
  }),
);

// These two layouts are handwritten because every routed command uses them, and `struct` is slower: it looks up each field by name.

const routedCall: Field<RoutedCall> = {
  write(writer, { requestId, timeout, request }) {
    writer.u64(requestId);
    writer.u64(timeout);
    writer.u32(request.group);
    operation.write(writer, request.hidesIndex === true ? "call" : request.operation);
    anyText.write(writer, request.caller);
    seen.write(writer, request.seen);
    writer.blob(request.message);
  },
  read(reader) {
    const requestId = reader.u64();
    const timeout = reader.u64();
    const group = reader.u32();
    const given = operation.read(reader);
    const request: RoutedRequest = {
      group,
      operation: given === "query" ? "query" : "command",
      hidesIndex: given === "call" ? true : undefined,
      caller: anyText.read(reader),
      seen: seen.read(reader),
      message: reader.blob(),
    };
    return { kind: "routedCall", requestId, timeout, request };
  },
};

const routedReply: Field<RoutedReply> = {
  write(writer, reply) {
    writer.u64(reply.requestId);
    word.write(writer, reply.leader);
    error.write(writer, reply.error);
    flag.write(writer, reply.result !== null);
    if (reply.result === null) return;
    writer.u64(reply.result.index);
    writer.u64(reply.result.term);
    writer.blob(reply.result.result);
  },
  read: (reader) => ({
    kind: "routedReply",
    requestId: reader.u64(),
    leader: word.read(reader),
    error: error.read(reader),
    result: reader.flag() ? { index: reader.u64(), term: reader.u64(), result: reader.blob() } : null,
  }),
};

export const ROUTED_NOTES = {
  routedCall: { number: 90, body: routedCall },
  routedReply: { number: 91, body: routedReply },
  /** The sender is closing, and must get no more calls. */
  closing: note(92, {}),
  /** The sender expects no more replies from the closing host. */
  closingAcknowledged: note(93, {}),
};

export type RoutedNote = NotesIn<typeof ROUTED_NOTES>;

export function isRoutedNote(note: { readonly kind: string }): note is RoutedNote {
  return note.kind in ROUTED_NOTES;
}

/** The size of the data in a note, so that its buffer can be allocated once. */
export function dataBytesOf(note: RoutedNote): number {
  if (note.kind === "routedCall") return note.request.message.length;
  return note.kind === "routedReply" ? (note.result?.result.length ?? 0) : 0;
}
