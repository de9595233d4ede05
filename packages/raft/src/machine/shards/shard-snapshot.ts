/**
 * The objects in a shard's snapshot: first the records of all that can be packed, in order, and then the others. A new leader resumes
 * the transfer only of an identical snapshot, so the bytes depend neither on what a member has packed, nor on its page boundaries.
 */
import { ByteWriter } from "../../core/bytes.js";
import type { MachineCodec } from "../values/codec.js";
import type { CellContents } from "../versioned/cell.js";
import { objectRecords, RECORD, record, treeRecords } from "../versioned/snapshot.js";
import type { ObjectStore } from "./object-store.js";
import { offsetOf, type Page, sweptRecords } from "./pages.js";
import { lengthAt, pack } from "./record.js";

/** A chunk ends with the record that brings it to this size. */
const CHUNK_BYTES = 128 * 1024;

interface Captured {
  readonly name: string;
  /** Its record, if it has not changed since it was unpacked. */
  readonly object: Uint8Array | CellContents;
}

/** Captures everything that can change before it returns. */
export function captureObjects(codec: MachineCodec, store: ObjectStore): Iterable<Uint8Array> {
  const { pages, release } = store.pages.capture();
  const cells = Array.from(store.unpacked, ([name, { cell, record: unchanged }]) => ({
    name,
    object: unchanged ?? cell.contents(cell.hasState ? cell.tree.capture() : null),
  }));
  const { sweptBefore } = store;
  return (function* () {
    const large: CellContents[] = [];
    const recordOf = (object: Captured["object"]): Uint8Array | null => {
      if (object instanceof Uint8Array) return object;
      const bytes = pack(object, (state) => codec.encode(state));
      if (bytes === null) large.push(object);
      else object.state?.release();
      return bytes;
    };
    cells.sort((a, b) => (a.name < b.name ? -1 : 1));
    try {
      yield* chunksOf(merged(pages, sweptBefore, cells, recordOf));
    } finally {
      release();
    }
    for (const cell of large) {
      yield* objectRecords(cell);
      if (cell.state !== null) yield* treeRecords(codec, cell.state, false);
    }
  })();
}

/** Yields runs of whole records, in order. Each is valid only until the next one is taken. */
function* merged(
  pages: readonly Page[],
  cutoff: number,
  cells: readonly Captured[],
  recordOf: (object: Captured["object"]) => Uint8Array | null,
): Generator<Uint8Array | null, void> {
  let next = 0;
  for (const [index, page] of pages.entries()) {
    const [bytes, until] = [sweptRecords(page, cutoff), pages[index + 1]?.from];
    let at = 0;
    for (let cell = cells[next]; cell !== undefined && (until === undefined || cell.name < until); cell = cells[++next]) {
      const end = offsetOf({ bytes, used: bytes.length }, cell.name, at);
      yield bytes.subarray(at, end);
      yield recordOf(cell.object);
      at = end;
    }
    yield bytes.subarray(at);
  }
  for (const { object } of cells.slice(next)) yield recordOf(object);
}

function* chunksOf(runs: Iterable<Uint8Array | null>): Generator<Uint8Array, void> {
  let writer = new ByteWriter();
  for (let run of runs)
    while (run !== null && run.length > 0) {
      let end = run.length;
      if (writer.length + end > CHUNK_BYTES) for (end = 0; writer.length + end < CHUNK_BYTES;) end += lengthAt(run, end);
      writer.raw(run.subarray(0, end));
      run = run.subarray(end);
      if (writer.length < CHUNK_BYTES) continue;
      const chunk = record(RECORD.packed, writer.finish());
      writer = new ByteWriter(CHUNK_BYTES + 1024);
      yield chunk;
    }
  if (writer.length > 0) yield record(RECORD.packed, writer.finish());
}
