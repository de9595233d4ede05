/** Passes committed entries to the state machine. A long backlog takes several turns, so that messages and timers run in between. */
import type { Raft } from "../../../core/raft.js";
import type { Entry, Micros } from "../../../core/types.js";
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
  /** Set while the state machine yields to the log. See `#pause`. */
  yieldsUntil: Micros | null = null;
  snapshots: Pick<SnapshotWork, "considerTaking" | "countUntilDue"> | null = null;

  constructor(parts: ApplyParts, scheduleTurn: () => void) {
    this.#parts = parts;
    this.#scheduleTurn = scheduleTurn;
    this.#settle = (index, term, result, reply) => parts.proposals.applied(index, term, result, reply);
  }

  get length(): number {
    return this.#backlog.length;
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
      const size = meter.batchSize(entries.length, start - this.#applyingSince);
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
    meter.applied(entries, this.#applyingSince ?? now, now);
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
