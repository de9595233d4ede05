/** Passes committed entries to the state machine. A long backlog takes several turns, so that messages and timers run in between. */
import type { Raft } from "../../../core/raft.js";
import type { Entry, Micros } from "../../../core/types.js";
import { executorOf } from "../../api/executor.js";
import { MAX_SLOTS } from "../../api/slots.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Clock } from "../../ports.js";
import type { WorkMeter } from "../admission/work-meter.js";
import type { AppliedCallback, MachineRunner } from "../machine/machine-runner.js";
import type { Proposals } from "../proposals/proposals.js";
import type { Reads } from "../reads.js";
import type { SnapshotWork } from "../snapshots/snapshot-work.js";

/** After a long step, the state machine waits for a pending log write for at most this share of the step's time. */
const YIELD_SHARE = 0.05;
/** Timers are too coarse for a shorter wait. */
const MIN_YIELD_MICROS = 2000;

export interface ApplyParts {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly runner: MachineRunner<StateMachine>;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly meter: WorkMeter;
  /** Called before the state machine receives these entries, because it might modify their data. */
  readonly onApplying: (entries: readonly Entry[]) => void;
}

export class ApplyQueue {
  readonly #parts: ApplyParts;
  readonly #scheduleTurn: () => void;
  readonly #settle: AppliedCallback;
  /** Committed entries not yet passed to the state machine. The core limits them with `maxUnappliedEntries`. */
  #backlog: readonly Entry[] = [];
  /** The batch that the machine applies in steps. */
  #applying: readonly Entry[] = [];
  /** When work on the current batch began. Within a backlog, that is the end of the previous batch. */
  #applyingSince: Micros | null = null;
  #isStopped = false;
  /** The number of commands in a range of the log. */
  #counted = { from: 0, to: 0, commands: 0 };
  /** Set while the state machine yields to the log. See `#pause`. */
  yieldsUntil: Micros | null = null;
  snapshots: Pick<SnapshotWork, "considerTaking" | "countUntilDue"> | null = null;

  constructor(parts: ApplyParts, scheduleTurn: () => void) {
    this.#parts = parts;
    this.#scheduleTurn = scheduleTurn;
    this.#settle = (index, term, result, reply, batch) => parts.proposals.applied(index, term, result, reply, batch);
  }

  /** The number of commands in the backlog. */
  get length(): number {
    return this.#commandsIn(this.#backlog);
  }

  get isReady(): boolean {
    return this.#backlog.length > 0 && !this.#parts.runner.isBusy && this.yieldsUntil === null;
  }

  add(committed: readonly Entry[]): void {
    this.#backlog = this.#backlog.length === 0 ? committed : this.#backlog.concat(committed);
  }

  /** Applies the backlog, and ends a batch at the entry that makes a snapshot due (rule 2 of snapshot-policy.ts). */
  apply(): void {
    const { clock, runner, meter } = this.#parts;
    while (this.#backlog.length > 0 && !runner.isBusy && !this.#isStopped) {
      const entries = this.#backlog;
      const start = clock.now();
      this.#applyingSince ??= start;
      const size = this.#entriesFor(entries, meter.batchSize(this.#commandsIn(entries), start - this.#applyingSince));
      const count = Math.min(size, this.snapshots?.countUntilDue(entries) ?? entries.length);
      const batch = count === entries.length ? entries : entries.slice(0, count);
      this.#backlog = entries.slice(count);
      this.#parts.onApplying(batch);
      if (runner.apply(batch, this.#settle)) this.#applied(batch);
      else this.#applying = batch;
      this.snapshots?.considerTaking();
      if (count === size || runner.isBusy) return this.#pause(start);
    }
  }

  #commandsIn(entries: readonly Entry[]): number {
    let commands = 0;
    for (const entry of entries) commands += this.#parts.runner.commandsIn(entry);
    return commands;
  }

  /** How many of the entries it takes to reach this many commands. Infinity if they have fewer. */
  #entriesFor(entries: readonly Entry[], commands: number): number {
    let left = commands;
    for (const [position, entry] of entries.entries()) {
      left -= this.#parts.runner.commandsIn(entry);
      if (left <= 0) return position + 1;
    }
    return Number.POSITIVE_INFINITY;
  }

  /** The number of commands that are committed, but not applied. It is exact only if it could exceed `limit`. */
  lag(limit: number): number {
    const { raft, runner } = this.#parts;
    const { commitIndex, lastApplied } = raft;
    if ((commitIndex - lastApplied) * MAX_SLOTS <= limit || executorOf(runner.machine) === undefined)
      return commitIndex - lastApplied;
    // Every call asks, so the entries are counted once per change.
    if (this.#counted.from !== lastApplied) this.#counted = { from: lastApplied, to: lastApplied, commands: 0 };
    const counted = this.#counted;
    for (; counted.to < commitIndex && counted.commands <= limit; counted.to += 1)
      counted.commands += runner.commandsIn(raft.entryAt(counted.to + 1));
    return counted.commands + commitIndex - counted.to;
  }

  /** Runs one step of a batch that the state machine has not finished. */
  continueBatch(): void {
    const { clock, runner } = this.#parts;
    if (this.#isStopped || runner.isDropped || this.yieldsUntil !== null) return;
    const start = clock.now();
    const isDone = runner.applyNext();
    this.#pause(start);
    if (!isDone) return;
    this.#applied(this.#applying);
    this.snapshots?.considerTaking();
    if (this.yieldsUntil === null) this.apply();
  }

  /**
   * The state machine has held the thread since `start`, and continues in a later turn. A log write takes several turns of the event
   * loop, so with a long step in each of them, the disk would seem to have stalled.
   */
  #pause(start: Micros): void {
    const now = this.#parts.clock.now();
    const micros = Math.floor((now - start) * YIELD_SHARE);
    if (micros >= MIN_YIELD_MICROS) this.yieldsUntil = now + micros;
    this.#scheduleTurn();
  }

  /** Stops yielding once the log is written, or has had its time. */
  reviewYield(isLogWriting: boolean): void {
    if (!isLogWriting || this.#parts.clock.now() >= (this.yieldsUntil ?? 0)) this.yieldsUntil = null;
  }

  #applied(entries: readonly Entry[]): void {
    const { raft, clock, meter, reads } = this.#parts;
    const last = entries.at(-1);
    if (last === undefined) return;
    const now = clock.now();
    meter.applied(entries, this.#commandsIn(entries), this.#applyingSince ?? now, now);
    this.#applyingSince = this.#backlog.length > 0 ? now : null;
    raft.applied(now, last.index);
    reads.applied(last.index);
  }

  clear(): void {
    this.#applying = [];
    this.#applyingSince = null;
    this.#backlog = [];
  }

  stop(): void {
    this.#isStopped = true;
  }
}
