/**
 * Stores every version of every key in the order of writing: an append-only sequence of records in slabs, buffers of up to 1 MiB
 * outside the JavaScript heap. There is no object per key or version, so a million of them cost the garbage collector nothing. A
 * record is 64 bytes of numbers, followed by the version as etcd would store it (a mvccpb.KeyValue). A range copies that into its
 * response unchanged, and a hash of the history covers exactly the bytes that etcd hashes.
 *
 *     0  modRevision        f64   the revision that wrote it
 *     8  createRevision     f64   0 for a tombstone
 *    16  version            f64   0 for a tombstone
 *    24  supersededAt       f64   the revision that wrote the key's next record; 0: this is its newest
 *    32  previous           f64   reference of the key's record before this one, or NO_RECORD
 *    40  jump               f64   reference of an older one, for logarithmic search (history.ts)
 *    48  sub                u32   its place among the records of its revision
 *    52  body length        u32
 *    56  depth              u32   how many records the key's chain has up to this one
 *    60  unused             u32
 *    64  body, padded to a multiple of eight
 *
 * A record never changes, except that `supersededAt` is set once. This determines whether compaction has removed it: see
 * `isDead`. So compacting is a single assignment, a frozen view needs only the list of slabs as it was, and memory can be freed
 * later, one slab at a time (tidy.ts).
 *
 * A reference identifies a record permanently: the slab's number times 2^17 plus the place (offset / 8) where it was *first*
 * written. A tidied slab moves its records closer together and keeps their references in a sorted list. A reference that is
 * missing there belongs to a removed record.
 */

import { STEP_KEYS } from "../steps.js";

export const NO_RECORD = -1;
export const HEAD_BYTES = 64;
/** The number of 8-byte positions in a slab, which limits the offset in a reference to 1 MiB. */
const UNITS = 131_072;
export const SLAB_BYTES = UNITS * 8;
/** Slabs start at this size and double, so that small stores stay small. Simulations create many such stores. */
const FIRST_SLAB_BYTES = 65_536;
/** A closed slab is copied to a smaller buffer if more than one part in this many is unused. */
const WASTE_PART = 8;
/** Allows for keys and revisions of different lengths in a slab of large records. */
const SLACK_BYTES = 1024;

export interface Slab {
  /** The range of slab ids that this slab covers. A merged slab covers several. */
  readonly firstId: number;
  readonly lastId: number;
  readonly bytes: Uint8Array;
  readonly doubles: Float64Array;
  readonly words: Uint32Array;
  /** Bytes used. Only grows in the last slab. */
  used: number;
  /** After tidying: the references of its records, ascending, and the current place of each (offset / 8). */
  readonly references: Float64Array | null;
  readonly places: Uint32Array | null;
}

function createSlab(
  firstId: number,
  lastId: number,
  buffer: ArrayBuffer,
  references: Float64Array | null,
  places: Uint32Array | null,
): Slab {
  return {
    firstId,
    lastId,
    bytes: new Uint8Array(buffer),
    doubles: new Float64Array(buffer),
    words: new Uint32Array(buffer),
    used: 0,
    references,
    places,
  };
}

/** The slabs at one moment. A snapshot reads them while the store continues. */
export interface RecordView {
  readonly slabs: readonly Slab[];
  /** How many bytes of the last slab belong to the view. */
  readonly lastUsed: number;
}

export function recordBytes(bodyLength: number): number {
  return HEAD_BYTES + ((bodyLength + 7) & ~7);
}

/** Reads one record at a time. Cursors are reused because there are millions of records. */
export class RecordCursor {
  private slab = EMPTY_SLAB;
  private doubles = EMPTY_SLAB.doubles;
  /** The slab's bytes. The record's body is `bytes[bodyStart, bodyStart + bodyLength)`, and never changes. */
  bytes = EMPTY_SLAB.bytes;
  /** The same buffer as words. Bodies are aligned to them. */
  words = EMPTY_SLAB.words;
  /** The place of the record in the slab (offset / 8). */
  private place = 0;

  stand(slab: Slab, place: number): void {
    this.place = place;
    if (slab !== this.slab) this.enter(slab);
  }

  private enter(slab: Slab): void {
    this.slab = slab;
    this.doubles = slab.doubles;
    this.bytes = slab.bytes;
    this.words = slab.words;
  }

  get modRevision(): number {
    return this.doubles[this.place] as number;
  }
  get createRevision(): number {
    return this.doubles[this.place + 1] as number;
  }
  get version(): number {
    return this.doubles[this.place + 2] as number;
  }
  get supersededAt(): number {
    return this.doubles[this.place + 3] as number;
  }
  set supersededAt(revision: number) {
    this.doubles[this.place + 3] = revision;
  }
  get previous(): number {
    return this.doubles[this.place + 4] as number;
  }
  get jump(): number {
    return this.doubles[this.place + 5] as number;
  }
  get sub(): number {
    return this.words[this.place * 2 + 12] as number;
  }
  get bodyLength(): number {
    return this.words[this.place * 2 + 13] as number;
  }
  get depth(): number {
    return this.words[this.place * 2 + 14] as number;
  }
  get isTombstone(): boolean {
    return this.version === 0;
  }
  get bodyStart(): number {
    return this.place * 8 + HEAD_BYTES;
  }

  /**
   * Whether a compaction at `compactedRevision` removed it. Of each key, the newest record at or below that revision stays,
   * unless it is a tombstone below it. (etcd keeps a tombstone exactly at the revision, so that a watcher from there sees it.)
   */
  isDead(compactedRevision: number): boolean {
    const { supersededAt } = this;
    if (supersededAt !== 0 && supersededAt <= compactedRevision) return true;
    return this.isTombstone && this.modRevision < compactedRevision;
  }
}

const EMPTY_SLAB = createSlab(0, 0, new ArrayBuffer(0), null, null);

/** The fields of a new record except its body. */
export interface RecordHead {
  modRevision: number;
  createRevision: number;
  version: number;
  previous: number;
  jump: number;
  sub: number;
  depth: number;
}

export class RecordLog {
  /** In order of revisions. The last one is open. */
  private readonly order: Slab[] = [];
  /** By number. Undefined if all its records are gone. */
  private readonly byId: (Slab | undefined)[] = [];
  /** The size of all slabs, and the size of the records in them. */
  capacityBytes = 0;
  usedBytes = 0;

  get slabCount(): number {
    return this.order.length;
  }

  /** The free space in the open slab. */
  get freeBytes(): number {
    const open = this.order.at(-1);
    return open === undefined ? 0 : open.bytes.length - open.used;
  }

  /** How many slabs were ever created. */
  get slabsMade(): number {
    return this.byId.length;
  }

  slabAt(position: number): Slab | undefined {
    return this.order[position];
  }

  /** Moves the cursor to a record. False: it was removed or never existed. */
  find(reference: number, cursor: RecordCursor): boolean {
    if (reference < 0) return false;
    const id = Math.floor(reference / UNITS);
    const slab = this.byId[id];
    if (slab === undefined) return false;
    const place = slab.references === null ? (reference - id * UNITS) | 0 : placeAfterTidying(slab, slab.references, reference);
    if (place === -1) return false;
    cursor.stand(slab, place);
    return true;
  }

  /** Adds a record and moves the cursor to it. The caller must fill in the body at once. Returns its reference. */
  append(head: RecordHead, bodyLength: number, cursor: RecordCursor): number {
    const size = recordBytes(bodyLength);
    const slab = this.slabFor(size);
    const { doubles, words } = slab;
    const place = slab.used >>> 3;
    doubles[place] = head.modRevision;
    doubles[place + 1] = head.createRevision;
    doubles[place + 2] = head.version;
    doubles[place + 4] = head.previous;
    doubles[place + 5] = head.jump;
    words[place * 2 + 12] = head.sub;
    words[place * 2 + 13] = bodyLength;
    words[place * 2 + 14] = head.depth;
    slab.used += size;
    this.usedBytes += size;
    cursor.stand(slab, place);
    return slab.firstId * UNITS + place;
  }

  freeze(): RecordView {
    return { slabs: this.order.slice(), lastUsed: this.order.at(-1)?.used ?? 0 };
  }

  /** Replaces the slabs at `[first, last]` by `slab` (null: by nothing). The open slab must not be among them. */
  replace(first: number, last: number, slab: Slab | null): void {
    for (const old of this.order.slice(first, last + 1)) {
      this.capacityBytes -= old.bytes.length;
      this.usedBytes -= old.used;
      for (let id = old.firstId; id <= old.lastId; id += 1) this.byId[id] = slab ?? undefined;
    }
    if (slab === null) this.order.splice(first, last + 1 - first);
    else {
      this.order.splice(first, last + 1 - first, slab);
      this.capacityBytes += slab.bytes.length;
      this.usedBytes += slab.used;
    }
  }

  private slabFor(size: number): Slab {
    const open = this.order.at(-1);
    return open !== undefined && open.references === null && open.used + size <= open.bytes.length ? open : this.openSlab(size);
  }

  private openSlab(size: number): Slab {
    const open = this.order.at(-1);
    if (open !== undefined) this.close(this.order.length - 1, open);
    const id = this.byId.length;
    const usual = Math.min(FIRST_SLAB_BYTES * 2 ** Math.min(id, 8), SLAB_BYTES);
    // Large records tend to have similar sizes. A slab that fits a whole number of them need not be trimmed, which would copy it.
    const fitted = size * WASTE_PART > usual ? Math.min(usual, Math.floor(usual / size) * size + SLACK_BYTES) : usual;
    const slab = createSlab(id, id, new ArrayBuffer(Math.max(fitted, size)), null, null);
    this.order.push(slab);
    this.byId.push(slab);
    this.capacityBytes += slab.bytes.length;
    return slab;
  }

  private close(position: number, open: Slab): void {
    if ((open.bytes.length - open.used) * WASTE_PART <= open.bytes.length) return;
    const trimmed = createSlab(open.firstId, open.lastId, new ArrayBuffer(open.used), open.references, open.places);
    trimmed.bytes.set(open.bytes.subarray(0, open.used));
    trimmed.used = open.used;
    this.replace(position, position, trimmed);
  }
}

/** -1: the record was removed. */
function placeAfterTidying({ places }: Slab, references: Float64Array, reference: number): number {
  let low = 0;
  let high = references.length - 1;
  while (low <= high) {
    const middle = (low + high) >>> 1;
    const found = references[middle] ?? 0;
    if (found === reference) return places?.[middle] ?? 0;
    if (found < reference) low = middle + 1;
    else high = middle - 1;
  }
  return -1;
}

/**
 * Calls `visit` for each record of a slab, with the cursor on it and its reference. `end`: how many bytes of the slab to read.
 */
export function walkSlab(slab: Slab, end: number, cursor: RecordCursor, visit: (reference: number) => void): void {
  let count = 0;
  for (let offset = 0; offset < end; count += 1) {
    cursor.stand(slab, offset / 8);
    const size = recordBytes(cursor.bodyLength);
    visit(slab.references?.[count] ?? slab.firstId * UNITS + offset / 8);
    offset += size;
  }
}

/** Yields a cursor on each record up to a revision, in order, and null when it is time for a pause. */
export function* walking(
  { slabs, lastUsed }: RecordView,
  revision: number,
  stepRecords = STEP_KEYS,
): Generator<RecordCursor | null, void, undefined> {
  const cursor = new RecordCursor();
  let count = 0;
  let bytes = 0;
  for (const [position, slab] of slabs.entries()) {
    const end = position === slabs.length - 1 ? lastUsed : slab.used;
    for (let offset = 0; offset < end; ) {
      cursor.stand(slab, offset / 8);
      if (cursor.modRevision > revision) return;
      const size = recordBytes(cursor.bodyLength);
      offset += size;
      bytes += size;
      count += 1;
      yield cursor;
      if (bytes < SLAB_BYTES && count < stepRecords) continue;
      bytes = 0;
      count = 0;
      yield null;
    }
  }
}

/** Creates a slab from those records of `slabs` (neighbours, in order) that `keep` selects. Null if there are none. */
export function gather(slabs: readonly Slab[], keep: (cursor: RecordCursor) => boolean): Slab | null {
  const cursor = new RecordCursor();
  let bytes = 0;
  let count = 0;
  for (const slab of slabs) {
    walkSlab(slab, slab.used, cursor, () => {
      if (!keep(cursor)) return;
      bytes += recordBytes(cursor.bodyLength);
      count += 1;
    });
  }
  const first = slabs[0];
  const last = slabs.at(-1);
  if (count === 0 || first === undefined || last === undefined) return null;
  const references = new Float64Array(count);
  const places = new Uint32Array(count);
  const gathered = createSlab(first.firstId, last.lastId, new ArrayBuffer(bytes), references, places);
  let next = 0;
  for (const slab of slabs) {
    walkSlab(slab, slab.used, cursor, (reference) => {
      if (!keep(cursor)) return;
      const start = cursor.bodyStart - HEAD_BYTES;
      const size = recordBytes(cursor.bodyLength);
      references[next] = reference;
      places[next] = gathered.used / 8;
      next += 1;
      gathered.bytes.set(slab.bytes.subarray(start, start + size), gathered.used);
      gathered.used += size;
    });
  }
  return gathered;
}
