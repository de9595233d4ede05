/**
 * The packed objects of a shard: records that are sorted by name, in pages. A page changes in place, unless a snapshot has captured it.
 * Page boundaries are local to a member, so nothing that is logged or saved may depend on them.
 *
 * A page's buffer is reused once neither the shard nor a snapshot holds the page, so no view of it may outlast a change of the pages.
 */
import { checkedLengthAt, compareAt, copySwept, deadlineAt, lengthAt, nameAt, oldestKeyAt } from "./record.js";

const PAGE_BYTES = 8192;
/** A page's buffer grows and shrinks in steps of this size, so that little of it is unused. */
const STEP_BYTES = 1024;
const MAX_SPARE_PER_SIZE = 128;

export interface Page {
  /** The page has the names from this one up to the next page's. */
  readonly from: string;
  readonly bytes: Uint8Array;
  used: number;
  /** No key in it is older. */
  oldestKey: number;
  /** The leader need not look for due timers in it before this time. */
  wakeAt: number;
  /** The shard and the snapshots that hold it. One that is abandoned never lets go, which only costs a copy. */
  holders: number;
}

/** By size, for all shards. Left to the garbage collector, dead buffers would pile up, and the allocator would keep their memory. */
const spare = new Map<number, Uint8Array[]>();

/** Its holder must not use the page afterwards. */
export function release(page: Page): void {
  if (--page.holders > 0 || page.bytes.length > PAGE_BYTES + STEP_BYTES) return;
  const buffers = spare.getOrInsertComputed(page.bytes.length, () => []);
  if (buffers.length < MAX_SPARE_PER_SIZE) buffers.push(page.bytes);
}

export class Pages {
  /** The memory of the pages' buffers. */
  bytes = 0;
  readonly #pages: Page[] = [];
  /** The pages' first names. They save a search from loading each page that it passes. */
  readonly #froms: string[] = [];

  /** It changes with the records. */
  get all(): readonly Page[] {
    return this.#pages;
  }

  /** The index of the page that a name belongs to. */
  indexOf(name: string): number {
    const froms = this.#froms;
    let [low, high] = [0, froms.length - 1];
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((froms[middle] as string) <= name) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  /** Removes a record, and returns a copy of it. */
  take(name: string): Uint8Array | null {
    const index = this.indexOf(name);
    const page = this.#pages[index];
    if (page === undefined) return null;
    const at = offsetOf(page, name);
    if (at === page.used || compareAt(page.bytes, at, name) !== 0) return null;
    const length = lengthAt(page.bytes, at);
    const record = Buffer.from(page.bytes.subarray(at, at + length));
    const own = this.#writable(index, page.used);
    own.bytes.copyWithin(at, at + length, own.used);
    own.used -= length;
    this.#shrink(index);
    return record;
  }

  /** Adds a copy of a record. No other may have its name. */
  insert(name: string, record: Uint8Array, wakeAt = deadlineAt(record, 0)): void {
    if (this.#pages.length === 0) this.#splice(0, 0, this.#newPage("", record.subarray(0, 0), record.length));
    const index = this.indexOf(name);
    const page = this.#writable(index, (this.#pages[index] as Page).used + record.length);
    const at = offsetOf(page, name);
    page.bytes.copyWithin(at + record.length, at, page.used);
    page.bytes.set(record, at);
    page.used += record.length;
    page.oldestKey = Math.min(page.oldestKey, oldestKeyAt(record, 0));
    page.wakeAt = Math.min(page.wakeAt, wakeAt);
    if (page.used > PAGE_BYTES)
      this.#splice(index, 1, ...this.#cut(page.from, page.bytes.subarray(0, page.used), 0.6 * page.used, page));
  }

  /** Adds copies of records that sort after all others. Throws a DecodeError if they are not whole. */
  append(records: Uint8Array): void {
    const from = this.#pages.length === 0 ? "" : nameAt(records, 0);
    this.#splice(this.#pages.length, 0, ...this.#cut(from, records, PAGE_BYTES - STEP_BYTES));
  }

  /** Frees the keys of a page from before `cutoff`, and the destroyed objects that have no others. */
  sweep(index: number, cutoff: number): void {
    const page = this.#pages[index] as Page;
    const records = sweptRecords(page, cutoff);
    this.#splice(index, 1, ...(records.length === 0 && index > 0 ? [] : [this.#summarized(page.from, records, page)]));
  }

  /** The pages as they are now. Call `release` for each. */
  capture(): Page[] {
    for (const page of this.#pages) page.holders += 1;
    return this.#pages.slice();
  }

  /** Returns a page that may be changed, and has space for `size` bytes. */
  #writable(index: number, size: number): Page {
    const page = this.#pages[index] as Page;
    if (page.holders === 1 && size <= page.bytes.length) return page;
    const copy = this.#newPage(page.from, page.bytes.subarray(0, page.used), size, page);
    // `splice` would take time in proportion to the shard's size.
    this.#pages[index] = copy;
    this.bytes += copy.bytes.length - page.bytes.length;
    release(page);
    return copy;
  }

  /** Objects leave their pages while they are unpacked, so only a page that has lost most of its records is worth the work. */
  #shrink(index: number): void {
    const page = this.#pages[index] as Page;
    if (4 * page.used > page.bytes.length) return;
    const first = Math.max(0, index - 1);
    const [one, other] = [this.#pages[first] as Page, this.#pages[first + 1]];
    if (other !== undefined && one.used + other.used <= PAGE_BYTES) {
      const records = Buffer.concat([one.bytes.subarray(0, one.used), other.bytes.subarray(0, other.used)]);
      const summary = { oldestKey: Math.min(one.oldestKey, other.oldestKey), wakeAt: Math.min(one.wakeAt, other.wakeAt) };
      this.#splice(first, 2, this.#newPage(one.from, records, records.length, summary));
    } else if (page.bytes.length > 2 * STEP_BYTES)
      this.#splice(index, 1, this.#newPage(page.from, page.bytes.subarray(0, page.used), page.used, page));
  }

  /** Each page gets at least one record, and otherwise at most `size` bytes. */
  #cut(from: string, records: Uint8Array, size: number, parent?: Page): Page[] {
    const pages: Page[] = [];
    for (let start = 0, end = 0; start < records.length; start = end) {
      do end += checkedLengthAt(records, end);
      while (end < records.length && end + lengthAt(records, end) - start <= size);
      pages.push(this.#summarized(start === 0 ? from : nameAt(records, start), records.subarray(start, end), parent));
    }
    return pages;
  }

  /** Without a parent, the leader looks at the page's timers at once. */
  #summarized(from: string, records: Uint8Array, parent?: Page): Page {
    let oldestKey = Number.POSITIVE_INFINITY;
    for (let at = 0; at < records.length; at += lengthAt(records, at)) oldestKey = Math.min(oldestKey, oldestKeyAt(records, at));
    return this.#newPage(from, records, records.length, { oldestKey, wakeAt: parent?.wakeAt ?? 0 });
  }

  #newPage(from: string, records: Uint8Array, size: number, summary?: Pick<Page, "oldestKey" | "wakeAt">): Page {
    const length = Math.ceil(Math.max(size, 1) / STEP_BYTES) * STEP_BYTES;
    const bytes = spare.get(length)?.pop() ?? new Uint8Array(length);
    bytes.set(records);
    const { oldestKey = Number.POSITIVE_INFINITY, wakeAt = Number.POSITIVE_INFINITY } = summary ?? {};
    return { from, bytes, used: records.length, oldestKey, wakeAt, holders: 1 };
  }

  #splice(index: number, count: number, ...added: Page[]): void {
    for (const { bytes } of added) this.bytes += bytes.length;
    this.#froms.splice(index, count, ...added.map(({ from }) => from));
    for (const page of this.#pages.splice(index, count, ...added)) {
      this.bytes -= page.bytes.length;
      release(page);
    }
  }
}

/** The offset of the first record from `start` on that does not sort before `name`. */
export function offsetOf({ bytes, used }: Pick<Page, "bytes" | "used">, name: string, start = 0): number {
  let at = start;
  while (at < used && compareAt(bytes, at, name) < 0) at += lengthAt(bytes, at);
  return at;
}

/** A page's records as they are once the keys from before `cutoff` are gone. */
export function sweptRecords({ bytes, used, oldestKey }: Page, cutoff: number): Uint8Array {
  if (oldestKey >= cutoff) return bytes.subarray(0, used);
  const records = new Uint8Array(used);
  let length = 0;
  for (let at = 0; at < used; at += lengthAt(bytes, at)) length += copySwept(bytes, at, cutoff, records, length);
  return records.subarray(0, length);
}
