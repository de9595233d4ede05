/**
 * The outcome of a command's operations, and its encoding as a response. The response is encoded after all writes, so that
 * nothing about it, not even its size, can abort a command halfway.
 */
import type { StoreFault } from "../../protocol/faults.js";
import { writeInnerHeader } from "../../protocol/kv/response-codec.js";
import { varintSize, type WireWriter } from "../../protocol/wire-format.js";
import { STEP_KEYS, type Steps } from "../steps.js";
import type { MvccStore } from "./mvcc.js";
import { type Selection, writeRecord, writingSelection } from "./range.js";
import { valueField } from "./record-fields.js";
import { NO_RECORD, RecordCursor } from "./records.js";

/** Records are given by reference. `bytes`: the approximate length of a long response; otherwise 0. */
export type Outcome = { readonly bytes: number } & (
  | { readonly kind: "range"; readonly selection: Selection }
  | { readonly kind: "put"; readonly previous: number; readonly revision: number }
  | { readonly kind: "deleteRange"; readonly deleted: number; readonly previous: readonly number[]; readonly revision: number }
  | { readonly kind: "txn"; readonly succeeded: boolean; readonly outcomes: readonly Outcome[] }
);

/** Estimates `Outcome.bytes` for these records, so that the response buffer need not grow. */
export function* estimateSizeInSteps(store: MvccStore, references: readonly number[], keysOnly = false): Steps<number> {
  if (references.length <= STEP_KEYS) return 0;
  let bytes = 0;
  for (let from = 0; from < references.length; from += STEP_KEYS) {
    yield;
    bytes += estimateChunkSize(store, references, from, keysOnly);
  }
  return bytes;
}

/** One step, as a separate function because V8 optimizes it sooner than a loop in a generator. */
function estimateChunkSize(store: MvccStore, references: readonly number[], from: number, keysOnly: boolean): number {
  const cursor = new RecordCursor();
  const to = Math.min(from + STEP_KEYS, references.length);
  let bytes = 0;
  for (let index = from; index < to; index += 1) {
    // A record that was compacted meanwhile is noticed when the response is written.
    if (!store.records.find(references[index] as number, cursor)) return 0;
    let length = cursor.bodyLength;
    if (keysOnly) {
      const [start, end] = valueField(cursor);
      length -= end - start;
    }
    bytes += 1 + varintSize(length) + length;
  }
  return bytes;
}

/**
 * Writes the response's protobuf without its header. A read outside the log returns an error if one of its records was compacted
 * in the meantime.
 */
export function* writingOutcome(store: MvccStore, writer: WireWriter, outcome: Outcome): Steps<StoreFault | null> {
  switch (outcome.kind) {
    case "range":
      return yield* writingSelection(store, writer, outcome.selection, null);
    case "put":
      if (outcome.previous !== NO_RECORD) writePrevious(store, writer, 2, [outcome.previous]);
      return null;
    case "deleteRange":
      writer.int64Field(2, outcome.deleted);
      for (let start = 0; start < outcome.previous.length; start += STEP_KEYS) {
        if (start > 0) yield;
        writePrevious(store, writer, 3, outcome.previous.slice(start, start + STEP_KEYS));
      }
      return null;
    case "txn":
      writer.boolField(2, outcome.succeeded);
      for (const inner of outcome.outcomes) {
        const fault = yield* writingInnerOutcome(store, writer, inner);
        if (fault !== null) return fault;
      }
      return null;
  }
}

function writePrevious(store: MvccStore, writer: WireWriter, field: number, references: readonly number[]): void {
  const cursor = new RecordCursor();
  for (const reference of references) {
    store.read(reference, cursor);
    writeRecord(writer, field, cursor);
  }
}

const RESPONSE_OP_FIELD = { range: 1, put: 2, deleteRange: 3, txn: 4 } as const;

/** A response inside a transaction. Its header has the revision at that point; a nested transaction's header is empty. */
function* writingInnerOutcome(store: MvccStore, writer: WireWriter, outcome: Outcome): Steps<StoreFault | null> {
  const { kind, bytes } = outcome;
  const op = writer.beginMessage(3, bytes);
  const message = writer.beginMessage(RESPONSE_OP_FIELD[kind], bytes);
  writeInnerHeader(writer, kind === "txn" ? 0 : kind === "range" ? outcome.selection.revision : outcome.revision);
  const fault = yield* writingOutcome(store, writer, outcome);
  if (fault !== null) return fault;
  writer.endMessage(message, bytes);
  writer.endMessage(op, bytes);
  return null;
}
