/**
 * Tracks pending reads. A read waits for a leader, then for a confirmed read index, and then until this node has applied that
 * index. All linearizable reads of one turn share one request to the core.
 *
 * A response serves the reads that were waiting when its request was sent, and no others: a later read may have begun after the
 * leader chose the index. A request that may be lost is therefore followed by another, but stays valid (rule: slow is not dead).
 */
import type { Index, Micros } from "../../core/types.js";
import type { RaftError } from "../api/errors.js";
import { describeOverrun, type Overrun, type Stopwatch } from "../api/time-limit.js";
import { notExecuted } from "./outcomes.js";
import type { SliceLimit, TimeSlices } from "./shared/time-slices.js";

export interface Read {
  /** The read expires `timeout` after `since`, which the calls of one turn share. That time can only move forward. */
  readonly since: { readonly time: Micros };
  readonly timeout: Micros;
  /** Called with null once the state machine may be read, or with an error. */
  readonly settle: (error: RaftError | null) => void;
  settled: boolean;
  /** Runs before the read is settled. */
  readonly query?: LimitedQuery | undefined;
  /** For a read with `atLeast` that can wait for hours: whether it should complete without its index. */
  readonly isDue?: (() => boolean) | undefined;
}

/** User code that has no side effects, and can therefore be stopped at a time limit. */
export interface LimitedQuery {
  readonly limit: SliceLimit;
  name(): string;
  run(stopwatch: Stopwatch): void;
}

interface IndexRequest {
  /** The reads that arrived since the previous request. */
  readonly reads: Read[];
}

interface Waiting {
  readonly index: Index;
  readonly reads: Read[];
}

export class Reads {
  /** Linearizable reads for which no read index has been requested yet. */
  #unsent: Read[] = [];
  /** The requests in the order in which they were sent. */
  readonly #inFlight = new Map<number, IndexRequest>();
  #lastSentAt: Micros = 0;
  #mustRetry = false;
  /** Reads that are confirmed or use `atLeast`, and wait until `index` is applied. */
  #waiting: Waiting[] = [];
  /** Reads whose index is applied, and whose queries wait for a slice. */
  #runnable: Read[] = [];
  readonly #slices: () => TimeSlices;
  readonly #wake: () => void;
  /** Set before the first request; see `numberFrom`. */
  #nextId = 0;
  #count = 0;
  #nextExpiry: Micros = Number.MAX_SAFE_INTEGER;

  /** `wake` must lead to a call of `applied`. */
  constructor(slices: () => TimeSlices, wake: () => void) {
    this.#slices = slices;
    this.#wake = wake;
  }

  get count(): number {
    return this.#count;
  }
  get hasUnasked(): boolean {
    return this.#unsent.length > 0 || (this.#mustRetry && this.#inFlight.size > 0);
  }
  get nextExpiry(): Micros {
    return this.#nextExpiry;
  }
  get hasAsked(): boolean {
    return this.#inFlight.size > 0;
  }

  /** Whether queries are about to run on the current state. */
  get hasRunnable(): boolean {
    return this.#runnable.length > 0;
  }

  /** `atLeast` is the index that must be applied first, or null for a linearizable read. */
  add(read: Read, atLeast: Index | null): void {
    this.#count += 1;
    const expiresAt = read.since.time + read.timeout;
    if (expiresAt < this.#nextExpiry) this.#nextExpiry = expiresAt;
    if (atLeast === null) this.#unsent.push(read);
    else this.#waiting.push({ index: atLeast, reads: [read] });
  }

  /**
   * Sets the first request ID, which must exceed all IDs used before the restart. Otherwise a late response to an old request
   * could be mistaken for the response to a new one.
   */
  numberFrom(first: number): void {
    this.#nextId = first;
  }

  /** Allocates an ID for a request made outside `ask`. */
  takeNumber(): number {
    const id = this.#nextId;
    this.#nextId += 1;
    return id;
  }

  /** Requests one read index for all new reads, under a fresh ID. */
  ask(now: Micros, question: (id: number) => "accepted" | "notLeader" | "overloaded"): void {
    if (this.#unsent.some((read) => read.settled)) this.#unsent = this.#unsent.filter((read) => !read.settled);
    if (!this.hasUnasked) return;
    const id = this.takeNumber();
    if (question(id) !== "accepted") return;
    this.#inFlight.set(id, { reads: this.#unsent });
    this.#lastSentAt = now;
    this.#mustRetry = false;
    this.#unsent = [];
  }

  confirmed(id: number, index: Index): void {
    if (!this.#inFlight.has(id)) return;
    for (const [each, { reads }] of this.#inFlight) {
      if (reads.length > 0) this.#waiting.push({ index, reads: reads.splice(0) });
      if (each === id) break;
    }
    this.#inFlight.delete(id);
  }

  /** The core abandoned the request. It is retried as soon as there is a leader. */
  failed(id: number): void {
    const question = this.#inFlight.get(id);
    if (question === undefined) return;
    this.#inFlight.delete(id);
    this.#unsent.push(...question.reads);
  }

  /** The core is gone, and the next one must be asked again. */
  failAll(): void {
    for (const id of this.#inFlight.keys()) this.failed(id);
  }

  /**
   * Makes another request due if the latest has had no response for `age`. Returns the IDs of abandoned requests: those that can no
   * longer serve a read, and the oldest if there would otherwise be more than `maxRequests`.
   */
  retry(now: Micros, age: Micros, maxRequests = Number.POSITIVE_INFINITY): readonly number[] {
    this.#mustRetry = now - this.#lastSentAt >= age;
    const abandoned: number[] = [];
    for (const [id, { reads }] of this.#inFlight) {
      const needsSlot = this.#mustRetry && this.#inFlight.size >= maxRequests;
      if (!needsSlot && reads.some((read) => !read.settled)) break;
      this.failed(id);
      abandoned.push(id);
    }
    return abandoned;
  }

  /** Completes the reads that were waiting for `index` or a lower index to be applied. */
  applied(index: Index): void {
    if (this.#waiting.length > 0) this.#release(index);
    if (this.#runnable.length > 0 && this.#slices().mayStart(this.#wake)) this.#runQueries();
  }

  #release(index: Index): void {
    const isReady = (each: Waiting): boolean => each.index <= index || each.reads[0]?.isDue?.() === true;
    const ready = this.#waiting.filter(isReady);
    if (ready.length === 0) return;
    this.#waiting = this.#waiting.filter((each) => !isReady(each));
    for (const { reads } of ready)
      for (const read of reads)
        if (read.query === undefined) this.settle(read, null);
        else this.#runnable.push(read);
  }

  /** Runs one slice of queries. They are settled afterwards, so that their callers do not count toward the slice. */
  #runQueries(): void {
    const reads = this.#runnable;
    const { limit } = (reads[0] as Read).query as LimitedQuery;
    let started = 0;
    let finished = 0;
    const overrun = this.#slices().run(limit, (stopwatch) => {
      const { settled, query } = reads[started++] as Read;
      if (!settled) query?.run(stopwatch);
      if (stopwatch.overrun !== null) return false;
      finished = started;
      return reads[finished]?.query?.limit.ms === limit.ms;
    });
    const stopped = started > finished ? reads[finished] : undefined;
    this.#runnable = reads.slice(started);
    for (const read of reads.slice(0, finished)) this.settle(read, null);
    if (stopped !== undefined) this.#fail(stopped, overrun as Overrun);
    if (this.#runnable.length > 0) this.#wake();
  }

  /** Further calls of the same query go last, so that they cannot starve other reads. */
  #fail(read: Read, overrun: Overrun): void {
    const name = read.query?.name();
    const isSame = ({ query }: Read): boolean => query?.name() === name;
    this.#runnable = [...this.#runnable.filter((each) => !isSame(each)), ...this.#runnable.filter(isSame)];
    const message = `the query ${name} failed: ${describeOverrun(overrun)}`;
    this.settle(read, notExecuted("timeout", message, { retry: "never" }));
  }

  expire(now: Micros, error: () => RaftError): void {
    if (now < this.#nextExpiry) return;
    let earliest = Number.MAX_SAFE_INTEGER;
    const expired: Read[] = [];
    this.#each((read) => {
      if (read.settled) return;
      const expiresAt = read.since.time + read.timeout;
      if (expiresAt <= now) expired.push(read);
      else if (expiresAt < earliest) earliest = expiresAt;
    });
    this.#nextExpiry = earliest;
    for (const read of expired) this.settle(read, error());
    this.#unsent = this.#unsent.filter((read) => !read.settled);
    this.#runnable = this.#runnable.filter((read) => !read.settled);
    this.#waiting = this.#waiting.filter((each) => each.reads.some((read) => !read.settled));
  }

  settleAll(error: () => RaftError): void {
    const all: Read[] = [];
    this.#each((read) => all.push(read));
    this.#unsent = [];
    this.#inFlight.clear();
    this.#waiting = [];
    this.#runnable = [];
    for (const read of all) this.settle(read, error());
  }

  #each(visit: (read: Read) => void): void {
    for (const read of this.#unsent) visit(read);
    for (const read of this.#runnable) visit(read);
    for (const { reads } of this.#inFlight.values()) for (const read of reads) visit(read);
    for (const { reads } of this.#waiting) for (const read of reads) visit(read);
  }

  /** Settles a read, unless it is already settled. A null `error` means that the state machine may be read now. */
  settle(read: Read, error: RaftError | null): void {
    if (read.settled) return;
    read.settled = true;
    this.#count -= 1;
    read.settle(error);
  }
}
