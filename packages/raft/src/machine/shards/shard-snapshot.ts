/**
 * The objects in a shard's snapshot: chunks with the records of all that can be packed, in order, and the others between those chunks. A
 * new leader resumes the transfer only of an identical snapshot, so the bytes depend neither on what a member has packed, nor on its page
 * boundaries.
 */
import { ByteWriter } from "../../core/bytes.js";
import type { MachineCodec } from "../values/codec.js";
import type { CellContents } from "../versioned/cell.js";
import { objectRecords, RECORD, record, treeRecords } from "../versioned/snapshot.js";
import type { ObjectStore } from "./object-store.js";
import { offsetOf, type Page, release, sweptRecords } from "./pages.js";
import { lengthAt, MAX_RECORD_BYTES, pack } from "./record.js";

/** A chunk ends with the record that brings it to this size. */
const CHUNK_BYTES = 128 * 1024;

/** Consecutive whole records, or an object that cannot be packed. */
type Run = Uint8Array | CellContents;

interface Captured {
  readonly name: string;
  /** Its record, if it has not changed since it was unpacked. */
  readonly object: Run;
}

/** Captures everything that can change before it returns. */
export function captureObjects(codec: MachineCodec, store: ObjectStore): Iterable<Uint8Array> {
  const pages = store.pages.capture();
  const cells = Array.from(store.unpacked, ([name, { cell, record: unchanged }]) => ({
    name,
    object: unchanged ?? cell.contents(cell.hasState ? cell.tree.capture() : null),
  }));
  const { sweptBefore } = store;
  return (function* () {
    cells.sort((a, b) => (a.name < b.name ? -1 : 1));
    yield* chunksOf(codec, merged(codec, pages, sweptBefore, cells));
  })();
}

function runOf(codec: MachineCodec, object: Run): Run {
  if (object instanceof Uint8Array) return object;
  const bytes = pack(object, (state) => codec.encode(state));
  if (bytes !== null) object.state?.release();
  return bytes ?? object;
}

/** Yields the runs in order. Each is valid only until the next one is taken. It lets go of each page that it has passed. */
function* merged(codec: MachineCodec, pages: Page[], cutoff: number, cells: readonly Captured[]): Generator<Run, void> {
  let next = 0;
  pages.reverse();
  for (let page = pages.pop(); page !== undefined; page = pages.pop()) {
    const [bytes, until] = [sweptRecords(page, cutoff), pages.at(-1)?.from];
    let at = 0;
    for (let cell = cells[next]; cell !== undefined && (until === undefined || cell.name < until); cell = cells[++next]) {
      const end = offsetOf({ bytes, used: bytes.length }, cell.name, at);
      yield bytes.subarray(at, end);
      yield runOf(codec, cell.object);
      at = end;
    }
    yield bytes.subarray(at);
    release(page);
  }
  for (const { object } of cells.slice(next)) yield runOf(codec, object);
}

function* chunksOf(codec: MachineCodec, runs: Iterable<Run>): Generator<Uint8Array, void> {
  let writer = new ByteWriter();
  // `record` copies a chunk, so all but the first share this buffer.
  let space: Uint8Array | undefined;
  for (let run of runs) {
    // Each such object ends a step, because the attempts to pack many in a row would block for long.
    if (!(run instanceof Uint8Array)) {
      yield* objectRecords(run);
      if (run.state !== null) yield* treeRecords(codec, run.state, false);
      continue;
    }
    while (run.length > 0) {
      let end = run.length;
      if (writer.length + end > CHUNK_BYTES) for (end = 0; writer.length + end < CHUNK_BYTES;) end += lengthAt(run, end);
      writer.raw(run.subarray(0, end));
      run = run.subarray(end);
      if (writer.length < CHUNK_BYTES) continue;
      const chunk = record(RECORD.packed, writer.finish());
      space ??= new Uint8Array(CHUNK_BYTES + MAX_RECORD_BYTES);
      writer = new ByteWriter(space);
      yield chunk;
    }
  }
  if (writer.length > 0) yield record(RECORD.packed, writer.finish());
}
