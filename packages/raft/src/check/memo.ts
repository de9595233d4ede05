/**
 * Memoizes the configurations that a search has reached. A configuration is the set of linearized operations plus the resulting
 * state. Reaching one again in another order leads nowhere new, so the search need not try every permutation (Lowe, "Testing for
 * linearizability", 2017).
 *
 * An entry also subsumes any configuration with the same finished operations and state but additional open operations, because
 * using up those operations gained nothing.
 *
 * Entries are compared in full, because a false match would give a wrong verdict. To keep them small, only a window of the bit
 * set is stored. In call order, all finished operations before the window are done, and none after it. The words for open
 * operations are always stored in full.
 */

/** How many bytes all memos of a check may take together. */
export class MemoryBudget {
  readonly limit: number;
  used = 0;

  constructor(limit: number) {
    this.limit = limit;
  }

  fits(more: number): boolean {
    return this.used + more <= this.limit;
  }
}

/** The set of linearized operations, with the bounds and hashes that the memo needs. */
export class DoneSet {
  readonly words: Int32Array;
  /** The number of words for finished operations. The words for open ones come after them. */
  readonly closedWords: number;
  /** All operations of the words before this one are done. */
  low = 0;
  /** The last word in which any finished operation is done, or `low - 1`. */
  high = -1;
  /** Hashes of the finished and of the open operations that are done. */
  closedHash = 0;
  openHash = 0;

  constructor(closed: number, open: number) {
    this.closedWords = (closed + 31) >>> 5;
    this.words = new Int32Array(this.closedWords + ((open + 31) >>> 5));
  }

  /** The position of the first open operation. */
  get firstOpen(): number {
    return this.closedWords << 5;
  }

  has(bit: number): boolean {
    return (((this.words[bit >>> 5] ?? 0) >>> (bit & 31)) & 1) === 1;
  }

  add(bit: number): void {
    const word = bit >>> 5;
    this.words[word] = (this.words[word] ?? 0) | (1 << (bit & 31));
    this.#turn(bit, word);
    if (word >= this.closedWords) return;
    if (word > this.high) this.high = word;
    while (this.low < this.closedWords && this.words[this.low] === -1) this.low += 1;
    if (this.high < this.low - 1) this.high = this.low - 1;
  }

  remove(bit: number): void {
    const word = bit >>> 5;
    this.words[word] = (this.words[word] ?? 0) & ~(1 << (bit & 31));
    this.#turn(bit, word);
    if (word >= this.closedWords) return;
    if (word < this.low) this.low = word;
    while (this.high >= this.low && this.words[this.high] === 0) this.high -= 1;
  }

  #turn(bit: number, word: number): void {
    if (word < this.closedWords) this.closedHash ^= scramble(bit);
    else this.openHash ^= scramble(bit);
  }
}

/** A slot is two integers: the hash, and the position of the entry plus one. So an empty slot is 0. */
const SLOT_INTEGERS = 2;
const NOWHERE = -1;
const FIRST_SLOTS = 64;
/**
 * Limits the subsumption checks among entries that differ only in their open operations. Beyond this many, only exact matches are
 * found.
 */
const COMPARED = 64;
const BYTES_PER_INTEGER = 4;
/** Memory for a state and its key in the table, in addition to the key's characters. */
const STATE_BYTES = 160;
/** The maximum size of a Map in V8. */
const MAX_STATES = 2 ** 24 - 1;
/** Positions of entries are signed 32-bit integers. */
const MAX_INTEGERS = 2 ** 31 - 1;

export class Memo {
  readonly #done: DoneSet;
  readonly #budget: MemoryBudget;
  /** The size of the longest entry. */
  readonly #entryIntegers: number;
  readonly #openWords: number;
  readonly #states = new Map<string | number, number>();
  #entries: Int32Array;
  #used = 0;
  #slots = new Int32Array(FIRST_SLOTS * SLOT_INTEGERS);
  #mask = FIRST_SLOTS - 1;
  #bytes = 0;
  size = 0;

  constructor(done: DoneSet, budget: MemoryBudget) {
    this.#done = done;
    this.#budget = budget;
    this.#entryIntegers = 3 + done.words.length;
    this.#openWords = done.words.length - done.closedWords;
    this.#entries = new Int32Array(this.#entryIntegers * 4);
    this.#charge((this.#entries.length + this.#slots.length) * BYTES_PER_INTEGER);
  }

  /** How much of the budget this memo uses. */
  get bytes(): number {
    return this.#bytes;
  }

  /** Reserves space for one more entry. Returns false if the budget is exhausted. */
  prepare(): boolean {
    if (this.#states.size >= MAX_STATES) return false;
    if (this.#used + this.#entryIntegers > this.#entries.length && !this.#growEntries()) return false;
    if (this.size * 2 >= this.#mask && !this.#growSlots()) return false;
    return this.#budget.fits(0);
  }

  /** The number of a state, which is the same for equal states. Counted from 0 in the order of first use. */
  numberOfState(identity: string | number): number {
    const known = this.#states.get(identity);
    if (known !== undefined) return known;
    const number = this.#states.size;
    this.#states.set(identity, number);
    this.#charge(STATE_BYTES + (typeof identity === "string" ? identity.length * 2 : 0));
    return number;
  }

  /** Adds the current configuration. Returns false if an existing entry equals or subsumes it. Must follow `prepare`. */
  add(state: number): boolean {
    const open = this.#write(state);
    const hash = this.#done.closedHash ^ scramble(~state);
    let compared = 0;
    for (let slot = this.#slotOf(hash); ; slot = (slot + 1) & this.#mask) {
      const start = this.#startAt(slot);
      if (start === NOWHERE) return this.#enter(slot, hash, open);
      if (this.#slots[slot * SLOT_INTEGERS] !== hash || !this.#equals(start, this.#used, open)) continue;
      if (this.#spentLess(start + open)) return false;
      compared += 1;
      if (compared === COMPARED) return this.#addSame(hash ^ scramble(this.#done.openHash), open);
    }
  }

  /** Like `add`, but checks only for an exact match. Used when there are too many entries to test for subsumption. */
  #addSame(hash: number, open: number): boolean {
    const length = open + this.#openWords;
    for (let slot = this.#slotOf(hash); ; slot = (slot + 1) & this.#mask) {
      const start = this.#startAt(slot);
      if (start === NOWHERE) return this.#enter(slot, hash, open);
      if (this.#slots[slot * SLOT_INTEGERS] === hash && this.#equals(start, this.#used, length)) return false;
    }
  }

  /** Frees all memory. The memo must not be used after this. */
  release(): void {
    this.#budget.used -= this.#bytes;
    this.#bytes = 0;
    this.#entries = new Int32Array(0);
    this.#slots = new Int32Array(0);
    this.#states.clear();
  }

  /** Writes the current configuration after the last entry, where it stays if it is new. Returns where its open words begin. */
  #write(state: number): number {
    const { words, low, high, closedWords } = this.#done;
    const entries = this.#entries;
    let at = this.#used;
    entries[at++] = state;
    entries[at++] = low;
    entries[at++] = high;
    for (let word = low; word <= high; word += 1) entries[at++] = words[word] ?? 0;
    const open = at - this.#used;
    for (let word = closedWords; word < words.length; word += 1) entries[at++] = words[word] ?? 0;
    return open;
  }

  #slotOf(hash: number): number {
    return scramble(hash) & this.#mask;
  }

  #startAt(slot: number): number {
    return (this.#slots[slot * SLOT_INTEGERS + 1] ?? 0) - 1;
  }

  #enter(slot: number, hash: number, open: number): true {
    this.#slots[slot * SLOT_INTEGERS] = hash;
    this.#slots[slot * SLOT_INTEGERS + 1] = this.#used + 1;
    this.#used += open + this.#openWords;
    this.size += 1;
    return true;
  }

  /**
   * Whether two entries begin with the same integers. The first words determine how many finished operations an entry has, so no
   * entry is a prefix of another.
   */
  #equals(start: number, other: number, length: number): boolean {
    const entries = this.#entries;
    for (let at = 0; at < length; at += 1) {
      if (entries[start + at] !== entries[other + at]) return false;
    }
    return true;
  }

  /** Whether the open operations of that entry, which is otherwise the same, are a subset of those done now. */
  #spentLess(start: number): boolean {
    const { words, closedWords } = this.#done;
    for (let word = 0; word < this.#openWords; word += 1) {
      if (((this.#entries[start + word] ?? 0) & ~(words[closedWords + word] ?? 0)) !== 0) return false;
    }
    return true;
  }

  #growEntries(): boolean {
    const integers = Math.max(this.#entries.length * 2, this.#used + this.#entryIntegers);
    if (integers > MAX_INTEGERS || !this.#budget.fits(integers * BYTES_PER_INTEGER)) return false;
    this.#charge((integers - this.#entries.length) * BYTES_PER_INTEGER);
    const entries = new Int32Array(integers);
    entries.set(this.#entries);
    this.#entries = entries;
    return true;
  }

  #growSlots(): boolean {
    const old = this.#slots;
    if (old.length * 2 > MAX_INTEGERS || !this.#budget.fits(old.length * 2 * BYTES_PER_INTEGER)) return false;
    this.#charge(old.length * BYTES_PER_INTEGER);
    this.#slots = new Int32Array(old.length * 2);
    this.#mask = this.#mask * 2 + 1;
    for (let at = 0; at < old.length; at += SLOT_INTEGERS) {
      if (old[at + 1] === 0) continue;
      const hash = old[at] ?? 0;
      let slot = this.#slotOf(hash);
      while (this.#startAt(slot) !== NOWHERE) slot = (slot + 1) & this.#mask;
      this.#slots[slot * SLOT_INTEGERS] = hash;
      this.#slots[slot * SLOT_INTEGERS + 1] = old[at + 1] ?? 0;
    }
    return true;
  }

  #charge(bytes: number): void {
    this.#bytes += bytes;
    this.#budget.used += bytes;
  }
}

/** Mixes a 32-bit integer so that every bit depends on every other: multiply and shift, three times. */
function scramble(value: number): number {
  let mixed = (value + 0x9e3779b9) | 0;
  mixed = Math.imul(mixed ^ (mixed >>> 16), 0x21f0aaad);
  mixed = Math.imul(mixed ^ (mixed >>> 15), 0x735a2d97);
  return mixed ^ (mixed >>> 15);
}
