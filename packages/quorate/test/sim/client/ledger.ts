/**
 * The side effects of the functions that billing.ts passes to `once`, and the promises about them. It knows what the program did
 * and which faults were injected, but nothing about how the client decides whether a function has finished.
 */
import { type App, codeOf, describe, type Settled, TIMER_SLACK_MS } from "./app.js";
import type { Cluster } from "./cluster.js";
import { TTLS_MS } from "./execution.js";
import type { KeyEvent } from "./history.js";

const ONCE_PREFIX = "_quorate/once/";

/** A time in which the program had a signal that an injected stop had aborted. */
export interface Stop {
  readonly fromMs: number;
  untilMs: number;
}

/** One run of a job, one term of a leader, or one request. */
export interface Shift {
  readonly app: App;
  readonly startedAtMs: number;
  /** Its timeout, and each eviction of a nested lock until the program has released that lock. */
  readonly stops: Stop[];
  /** How many workers call `once`. */
  readonly concurrency: number;
  /** How many of their results were thrown away. */
  discarded: number;
}

/** One call of `once`. */
export interface Entry {
  readonly name: string;
  readonly shift: Shift;
  readonly keepsRecord: boolean;
  /** Whether an earlier call in this process has obtained a lease for records. */
  readonly hasSharedLease: boolean;
  startedAtMs: number | null;
  endedAtMs: number | null;
  hasReturned: boolean;
  /** The customer was charged. */
  hasEffect: boolean;
  /** The function has done everything. */
  isComplete: boolean;
  /** It has used its own signal, or called a `once` that has, and has not called `markFinished`. */
  listens: boolean;
  /** Set when the call settles: what entitles the function to run again, or null. */
  excuse?: string | null;
}

export class Ledger {
  readonly #cluster: Cluster;
  readonly #entries = new Map<string, Entry[]>();
  /** The revisions that have changed the keys of each name. */
  readonly #commits = new Map<string, Set<number>>();
  readonly #withSharedLease = new Set<App>();

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    cluster.history.listeners.push((event) => this.#follow(event));
  }

  call(name: string, shift: Shift, keepsRecord: boolean): Entry {
    const entry: Entry = {
      name,
      shift,
      keepsRecord,
      hasSharedLease: this.#withSharedLease.has(shift.app),
      startedAtMs: null,
      endedAtMs: null,
      hasReturned: false,
      hasEffect: false,
      isComplete: false,
      listens: false,
    };
    this.#entries.set(name, [...this.#entriesOf(name), entry]);
    return entry;
  }

  start(entry: Entry): void {
    const { world } = this.#cluster;
    world.note(`the function of ${entry.name} starts`);
    entry.startedAtMs = world.nowMs;
    for (const earlier of this.#entriesOf(entry.name).filter(({ hasEffect }) => hasEffect)) {
      const excuse = earlier.excuse === undefined ? this.#excuseFor(earlier) : earlier.excuse;
      this.#require(excuse !== null, entry, "runs again, although nothing has disturbed its earlier run");
      world.reach(`repeated after ${excuse}`, entry.name);
    }
  }

  end(entry: Entry, hasReturned: boolean): void {
    const { world } = this.#cluster;
    entry.endedAtMs = world.nowMs;
    entry.hasReturned = hasReturned;
    world.note(`the function of ${entry.name} ${hasReturned ? "returns" : "throws"}, ${entry.isComplete ? "" : "in"}complete`);
  }

  settle(entry: Entry, settled: Settled<boolean>): void {
    const { world } = this.#cluster;
    const { app } = entry.shift;
    world.note(`once ${entry.name} ${describe(settled)}`);
    entry.excuse = this.#excuseFor(entry);
    if ("result" in settled) {
      this.#require(this.#isComplete(entry.name), entry, "resolves, although no function has done its work");
      if (settled.result) this.#checkCost(entry);
      if (settled.result && app.shutdownAtMs < (entry.endedAtMs ?? 0)) world.reach("billed during a shutdown");
    } else if (entry.hasReturned) this.#checkDiscarded(entry, settled.error);
    else if (entry.startedAtMs === null && entry.shift.discarded > 0) world.reach("refused after a discarded result");
  }

  /** The reasons for which finished work may repeat. */
  #excuseFor({ shift, startedAtMs, endedAtMs, listens }: Entry): string | null {
    const { app, stops } = shift;
    if (startedAtMs === null) return null;
    const endMs = endedAtMs ?? app.world.nowMs;
    if (!app.process.isAlive && !app.isClosing) return "a crash";
    if (this.#isDisturbed(shift)) return "a fault";
    if (stops.some(({ fromMs, untilMs }) => fromMs - TIMER_SLACK_MS <= endMs && startedAtMs <= untilMs)) return "a stop";
    if (endMs < app.shutdownAtMs) return null;
    if (listens) return "a shutdown that it listened to";
    const isLong = endMs - Math.max(startedAtMs, app.shutdownAtMs) >= app.drainTimeoutMs / 2 - TIMER_SLACK_MS;
    return isLong ? "a shutdown that it outlasted" : null;
  }

  /** A fault before the start counts too, because it may have shortened a lease. */
  #isDisturbed({ app, startedAtMs }: Shift): boolean {
    return app.wasDisturbedSince(startedAtMs - Math.max(...TTLS_MS));
  }

  #checkDiscarded(entry: Entry, error: unknown): void {
    const { name, shift } = entry;
    const { app, stops, concurrency } = shift;
    // An outage only delays a record, unless another caller takes over, or the caller or `close` stops waiting.
    if (this.#isDisturbed(shift) && (app.isDrainOver || ["lost", "aborted"].includes(codeOf(error) ?? ""))) return;
    // A function that outlasts the drain without noticing has finished, but finds its store closed.
    const texts = ["markFinished()", ...(app.isDrainOver ? ["could not record its completion"] : [])];
    const isReported = app.warnings.some(
      (warning) => warning.includes(`"${name}"`) && texts.some((text) => warning.includes(text)),
    );
    this.#require(isReported, entry, "has returned and is not recorded, but no warning says so");
    if (entry.excuse !== "a stop") return;
    shift.discarded += 1;
    // Each worker may be inside a batch, so one stop can cost it two results.
    this.#require(shift.discarded <= 2 * stops.length * concurrency, entry, "runs, although a stop keeps discarding the results");
  }

  #checkCost(entry: Entry): void {
    const { name, shift, keepsRecord, hasSharedLease } = entry;
    if (this.#isDisturbed(shift)) return;
    if (keepsRecord) this.#withSharedLease.add(shift.app);
    if (this.#entriesOf(name).length > 1 || (keepsRecord && !hasSharedLease)) return;
    const commits = this.#commits.get(name)?.size;
    this.#require(commits === 2, entry, `took ${commits} commits without contention`);
    this.#cluster.world.reach(keepsRecord ? "two commits with keepMs" : "two commits");
  }

  #follow({ key, value, revision }: KeyEvent): void {
    if (!key.startsWith(ONCE_PREFIX)) return;
    const path = key.slice(ONCE_PREFIX.length);
    const isRecord = this.#entries.has(path);
    const name = isRecord ? path : path.slice(0, path.lastIndexOf("/"));
    this.#commits.set(name, (this.#commits.get(name) ?? new Set<number>()).add(revision));
    if (isRecord && value !== null)
      this.#cluster.world.require(this.#isComplete(name), `${name} is recorded, although no function has done its work`);
  }

  #isComplete(name: string): boolean {
    return this.#entriesOf(name).some(({ isComplete }) => isComplete);
  }

  #entriesOf(name: string): Entry[] {
    return this.#entries.get(name) ?? [];
  }

  #require(holds: boolean, { name }: Entry, complaint: string): void {
    this.#cluster.world.require(holds, `once ${name} ${complaint}`);
  }
}
