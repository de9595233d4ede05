/**
 * Stores every version of every key in the order of writing: an append-only sequence of records in slabs, buffers of up to 1 MiB
 * outside the JavaScript heap. There is no object per key or version, so a million of them cost the garbage collector nothing. A
 * record is a head of numbers, followed by the version as etcd would store it (a mvccpb.KeyValue), padded to a multiple of eight
 * bytes. A range copies that body into its response unchanged, and a hash of the history covers exactly the bytes that etcd hashes.
 *
 *     0  shape              u32   the length of the body (28 bits), two flags, and the form of the head (2 bits)
 *     4  modRevision        i32   the revision that wrote it
 *     8  supersededAt       f64   the revision that wrote the key's next record; 0: this is its newest
 *    16  sub                u32   its position among the records of its revision
 *    20  previous           i32   reference of the key's record before this one, or none
 *    24  jump               i32   reference of an older one, for logarithmic search (history.ts). Default: `previous`
 *    28  depth              u32   how many records the key's chain has up to this one. Default: 2, or 1 without `previous`
 *    32  createRevision     i32   Default: `modRevision`, or 0 for a tombstone
 *    36  version            u32   Default: 1, or 0 for a tombstone
 *
 * Locks and `once` fill the history with small keys that are created and soon deleted, so the overhead of a record matters:
 *
 * - The head ends at 24 or 32 if the remaining fields have their defaults.
 * - Revisions and references are offsets from the bases of the slab. If a number does not fit, the head is wide: `depth` is at 4,
 *   and `modRevision`, `previous`, `jump`, `createRevision` and `version` follow as f64 from 24 on.
 * - A tombstone's body is only the key, with which the body of the previous record begins. If that record is in the same slab,
 *   the tombstone borrows those bytes, and has none of its own.
 *
 * A record never changes, except that `supersededAt` is set once. This determines whether compaction has removed it: see
 * `isDead`. So compacting is a single assignment, a frozen view needs only the list of slabs as it was, and memory can be freed
 * later, one slab at a time (sweeper.ts).
 *
 * A reference identifies a record permanently: the slab's number times 2^17 plus the position (offset / 8) where it was *first*
 * written. A swept slab moves its records closer together and keeps their references in a sorted list. A reference that is
 * missing there belongs to a removed record.
 */

import { STEP_KEYS } from "../steps.js";

export const NO_RECORD = -1;
/** The forms of a head. Each of the first three is one 8-byte word longer than the one before. */
const SHORT = 0;
const LINKED = 1;
const FULL = 2;
const WIDE = 3;
const SHORT_WORDS = 3;
const WIDE_WORDS = 8;
/** The parts of a record's shape. */
const FORM_MASK = 3;
const TOMBSTONE_FLAG = 4;
const BORROWS_FLAG = 8;
const LENGTH_SHIFT = 4;
/** The offset that stands for NO_RECORD. Every other offset is smaller in magnitude. */
const NO_OFFSET = -0x8000_0000;
/** Requests are far smaller, and no page of an imported etcd snapshot is larger. */
const MAX_BODY_BYTES = 2 ** (32 - LENGTH_SHIFT) - 1;
/** The number of 8-byte positions in a slab, which limits the offset in a reference to 1 MiB. */
const UNITS = 131_072;
export const SLAB_BYTES = UNITS * 8;
/** Slabs start at this size and double, so that small stores stay small. Simulations create many such stores. */
const FIRST_SLAB_BYTES = 65_536;
/** A closed slab is copied to a smaller buffer if more than one part in this many is unused. */
const WASTE_DIVISOR = 8;
/** Allows for keys and revisions of different lengths in a slab of large records. */
const SLACK_BYTES = 1024;

/** What the offsets in the heads of a slab are relative to. */
interface Bases {
  readonly baseReference: number;
  readonly baseRevision: number;
}

export interface Slab extends Bases {
  /** The range of slab ids that this slab covers. A merged slab covers several. */
  readonly firstId: number;
  readonly lastId: number;
  readonly bytes: Uint8Array;
  readonly doubles: Float64Array;
  readonly words: Uint32Array;
  /** Bytes used. Only grows in the last slab. */
  used: number;
  /** After sweeping: the references of its records, ascending, and the current position of each (offset / 8). */
  readonly references: Float64Array | null;
  readonly positions: Uint32Array | null;
}

function createSlab(
  firstId: number,
  lastId: number,
  baseRevision: number,
  buffer: ArrayBuffer,
  references: Float64Array | null,
  positions: Uint32Array | null,
): Slab {
  return {
    firstId,
    lastId,
    baseReference: firstId * UNITS,
    baseRevision,
    bytes: new Uint8Array(buffer),
    doubles: new Float64Array(buffer),
    words: new Uint32Array(buffer),
    used: 0,
    references,
    positions,
  };
}

/** The slabs at one moment. A snapshot reads them while the store continues. */
export interface RecordView {
  readonly slabs: readonly Slab[];
  /** How many bytes of the last slab belong to the view. */
  readonly lastUsed: number;
}

function headWords(form: number): number {
  return form === WIDE ? WIDE_WORDS : SHORT_WORDS + form;
}

function recordBytes(form: number, bodyLength: number): number {
  return headWords(form) * 8 + ((bodyLength + 7) & ~7);
}

function fits(offset: number): boolean {
  return offset > NO_OFFSET && offset < -NO_OFFSET;
}

/** The shortest form that holds this head in a slab with these bases. */
function formOf(head: Readonly<RecordHead>, { baseReference, baseRevision }: Bases): number {
  const { modRevision, createRevision, version, previous, jump, depth } = head;
  if (!fits(modRevision - baseRevision)) return WIDE;
  if ((previous !== NO_RECORD && !fits(previous - baseReference)) || (jump !== NO_RECORD && !fits(jump - baseReference)))
    return WIDE;
  if (version > 1 || (version === 1 && createRevision !== modRevision))
    return fits(createRevision - baseRevision) && fits(version) ? FULL : WIDE;
  return jump === previous && depth === (previous === NO_RECORD ? 1 : 2) ? SHORT : LINKED;
}

/** Adds a record to a slab that has space for it, and returns its position. The caller writes the body, unless it is borrowed. */
function addRecord(slab: Slab, head: Readonly<RecordHead>, form: number, bodyLength: number, borrows: boolean): number {
  const { doubles, words, baseReference, baseRevision } = slab;
  const position = slab.used >>> 3;
  const at = position * 2;
  slab.used += recordBytes(form, borrows ? 0 : bodyLength);
  words[at] = (bodyLength << LENGTH_SHIFT) | (borrows ? BORROWS_FLAG : 0) | (head.version === 0 ? TOMBSTONE_FLAG : 0) | form;
  words[at + 4] = head.sub;
  if (form === WIDE) {
    words[at + 1] = head.depth;
    doubles[position + 3] = head.modRevision;
    doubles[position + 4] = head.previous;
    doubles[position + 5] = head.jump;
    doubles[position + 6] = head.createRevision;
    doubles[position + 7] = head.version;
    return position;
  }
  words[at + 1] = head.modRevision - baseRevision;
  words[at + 5] = head.previous === NO_RECORD ? NO_OFFSET : head.previous - baseReference;
  if (form === SHORT) return position;
  words[at + 6] = head.jump === NO_RECORD ? NO_OFFSET : head.jump - baseReference;
  words[at + 7] = head.depth;
  if (form === LINKED) return position;
  words[at + 8] = head.createRevision - baseRevision;
  words[at + 9] = head.version;
  return position;
}

/** Reads one record at a time. Cursors are reused because there are millions of records. */
export class RecordCursor {
  private slab = EMPTY_SLAB;
  private doubles = EMPTY_SLAB.doubles;
  /** The slab's bytes. The record's body is `bytes[bodyStart, bodyStart + bodyLength)`, and never changes. */
  bytes = EMPTY_SLAB.bytes;
  /** The same buffer as words. Bodies are aligned to them. */
  words = EMPTY_SLAB.words;
  /** The position of the record in the slab (offset / 8). */
  private position = 0;

  moveTo(slab: Slab, position: number): void {
    this.position = position;
    if (slab !== this.slab) this.enter(slab);
  }

  private enter(slab: Slab): void {
    this.slab = slab;
    this.doubles = slab.doubles;
    this.bytes = slab.bytes;
    this.words = slab.words;
  }

  /** The head's field at this many bytes, as a u32. */
  private word(offset: number): number {
    return this.words[this.position * 2 + (offset >>> 2)] as number;
  }
  /** The head's field at this many bytes, as an f64. */
  private double(offset: number): number {
    return this.doubles[this.position + (offset >>> 3)] as number;
  }
  private revision(offset: number): number {
    return this.slab.baseRevision + (this.word(offset) | 0);
  }
  private reference(offset: number): number {
    const stored = this.word(offset) | 0;
    return stored === NO_OFFSET ? NO_RECORD : this.slab.baseReference + stored;
  }
  private get form(): number {
    return this.word(0) & FORM_MASK;
  }
  private get borrows(): boolean {
    return (this.word(0) & BORROWS_FLAG) !== 0;
  }

  get isTombstone(): boolean {
    return (this.word(0) & TOMBSTONE_FLAG) !== 0;
  }
  get bodyLength(): number {
    return this.word(0) >>> LENGTH_SHIFT;
  }
  get modRevision(): number {
    return this.form === WIDE ? this.double(24) : this.revision(4);
  }
  get supersededAt(): number {
    return this.double(8);
  }
  set supersededAt(revision: number) {
    this.doubles[this.position + 1] = revision;
  }
  get sub(): number {
    return this.word(16);
  }
  get previous(): number {
    return this.form === WIDE ? this.double(32) : this.reference(20);
  }
  get jump(): number {
    const { form } = this;
    return form === WIDE ? this.double(40) : this.reference(form === SHORT ? 20 : 24);
  }
  get depth(): number {
    const { form } = this;
    if (form === SHORT) return this.previous === NO_RECORD ? 1 : 2;
    return this.word(form === WIDE ? 4 : 28);
  }
  get createRevision(): number {
    const { form } = this;
    if (form < FULL) return this.isTombstone ? 0 : this.modRevision;
    return form === WIDE ? this.double(48) : this.revision(32);
  }
  get version(): number {
    const { form } = this;
    if (form < FULL) return this.isTombstone ? 0 : 1;
    return form === WIDE ? this.double(56) : this.word(36);
  }
  get bodyStart(): number {
    // A slab with borrowed bodies has not been swept, so the offset of a reference is a position.
    const owner = this.borrows ? this.previous - this.slab.baseReference : this.position;
    return (owner + headWords((this.words[owner * 2] as number) & FORM_MASK)) * 8;
  }
  /** The distance to the next record, in bytes. */
  get size(): number {
    return recordBytes(this.form, this.borrows ? 0 : this.bodyLength);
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

const EMPTY_SLAB = createSlab(0, 0, 0, new ArrayBuffer(0), null, null);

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
  get slabsCreated(): number {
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
    const position = slab.references === null ? (reference - id * UNITS) | 0 : movedPosition(slab, slab.references, reference);
    if (position === -1) return false;
    cursor.moveTo(slab, position);
    return true;
  }

  /** Adds a record and moves the cursor to it. The caller must fill in the body at once. Returns its reference. */
  append(head: RecordHead, bodyLength: number, cursor: RecordCursor): number {
    if (bodyLength > MAX_BODY_BYTES)
      throw new RangeError(`a record of ${bodyLength} bytes exceeds the limit of ${MAX_BODY_BYTES}`);
    let slab = this.order.at(-1) ?? EMPTY_SLAB;
    let form = formOf(head, slab);
    if (!hasSpace(slab, recordBytes(form, bodyLength))) {
      slab = this.openSlab(recordBytes(WIDE, bodyLength), head.modRevision);
      form = formOf(head, slab);
    }
    return this.add(slab, head, form, bodyLength, false, cursor);
  }

  /**
   * Adds a tombstone whose body is the first `bodyLength` bytes of the previous record's, which must not be a tombstone. Returns
   * NO_RECORD, and does nothing, unless both can be in the same slab.
   */
  appendBorrowing(head: RecordHead, bodyLength: number, cursor: RecordCursor): number {
    const slab = this.order.at(-1) ?? EMPTY_SLAB;
    const form = formOf(head, slab);
    if (head.previous < slab.baseReference || !hasSpace(slab, recordBytes(form, 0))) return NO_RECORD;
    return this.add(slab, head, form, bodyLength, true, cursor);
  }

  private add(slab: Slab, head: RecordHead, form: number, bodyLength: number, borrows: boolean, cursor: RecordCursor): number {
    const position = addRecord(slab, head, form, bodyLength, borrows);
    this.usedBytes += slab.used - position * 8;
    cursor.moveTo(slab, position);
    return slab.baseReference + position;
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

  private openSlab(size: number, revision: number): Slab {
    const open = this.order.at(-1);
    if (open !== undefined) this.close(this.order.length - 1, open);
    const id = this.byId.length;
    const usual = Math.min(FIRST_SLAB_BYTES * 2 ** Math.min(id, 8), SLAB_BYTES);
    // Large records tend to have similar sizes. A slab that fits a whole number of them need not be trimmed, which would copy it.
    const fitted = size * WASTE_DIVISOR > usual ? Math.min(usual, Math.floor(usual / size) * size + SLACK_BYTES) : usual;
    const slab = createSlab(id, id, revision, new ArrayBuffer(Math.max(fitted, size)), null, null);
    this.order.push(slab);
    this.byId.push(slab);
    this.capacityBytes += slab.bytes.length;
    return slab;
  }

  private close(position: number, open: Slab): void {
    if ((open.bytes.length - open.used) * WASTE_DIVISOR <= open.bytes.length) return;
    const trimmed = createSlab(
      open.firstId,
      open.lastId,
      open.baseRevision,
      new ArrayBuffer(open.used),
      open.references,
      open.positions,
    );
    trimmed.bytes.set(open.bytes.subarray(0, open.used));
    trimmed.used = open.used;
    this.replace(position, position, trimmed);
  }
}

/** The slab of an oversized record may have space left, but no reference could point there. */
function hasSpace(open: Slab, size: number): boolean {
  return open.references === null && open.used < SLAB_BYTES && open.used + size <= open.bytes.length;
}

/** -1: the record was removed. */
function movedPosition({ positions }: Slab, references: Float64Array, reference: number): number {
  let low = 0;
  let high = references.length - 1;
  while (low <= high) {
    const middle = (low + high) >>> 1;
    const found = references[middle] ?? 0;
    if (found === reference) return positions?.[middle] ?? 0;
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
    cursor.moveTo(slab, offset / 8);
    const { size } = cursor;
    visit(slab.references?.[count] ?? slab.baseReference + offset / 8);
    offset += size;
  }
}

/** Yields a cursor on each record up to a revision, in order, and null when it is time for a pause. */
export function* walkRecords(
  { slabs, lastUsed }: RecordView,
  revision: number,
  stepRecords = STEP_KEYS,
): Generator<RecordCursor | null, void, undefined> {
  const cursor = new RecordCursor();
  let count = 0;
  let bytes = 0;
  for (const [position, slab] of slabs.entries()) {
    const end = position === slabs.length - 1 ? lastUsed : slab.used;
    for (let offset = 0; offset < end;) {
      cursor.moveTo(slab, offset / 8);
      if (cursor.modRevision > revision) return;
      const { size } = cursor;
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

/**
 * Creates a slab from those records of `slabs` (neighbours, in order) that `keep` selects. Null if there are none. Each record
 * gets a head for the new bases, and a body of its own, because the one that it borrowed may be left behind.
 */
export function gather(slabs: readonly Slab[], keep: (cursor: RecordCursor) => boolean): Slab | null {
  const first = slabs[0];
  const last = slabs.at(-1);
  if (first === undefined || last === undefined) return null;
  const cursor = new RecordCursor();
  let bytes = 0;
  let count = 0;
  for (const slab of slabs) {
    walkSlab(slab, slab.used, cursor, () => {
      if (!keep(cursor)) return;
      bytes += recordBytes(formOf(cursor, first), cursor.bodyLength);
      count += 1;
    });
  }
  if (count === 0) return null;
  const references = new Float64Array(count);
  const positions = new Uint32Array(count);
  const gathered = createSlab(first.firstId, last.lastId, first.baseRevision, new ArrayBuffer(bytes), references, positions);
  const copy = new RecordCursor();
  let next = 0;
  for (const slab of slabs) {
    walkSlab(slab, slab.used, cursor, (reference) => {
      if (!keep(cursor)) return;
      const { bodyStart, bodyLength } = cursor;
      const position = addRecord(gathered, cursor, formOf(cursor, gathered), bodyLength, false);
      copy.moveTo(gathered, position);
      copy.supersededAt = cursor.supersededAt;
      gathered.bytes.set(slab.bytes.subarray(bodyStart, bodyStart + bodyLength), copy.bodyStart);
      references[next] = reference;
      positions[next] = position;
      next += 1;
    });
  }
  return gathered;
}
