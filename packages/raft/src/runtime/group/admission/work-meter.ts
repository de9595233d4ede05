/**
 * Measures what a command costs, where the cost arises. The three kinds of work overlap, so the largest counts:
 *
 *   apply = (time of a batch − fixed time of a batch) / commands
 *   run   = time of a versioned leader's commands / commands
 *   link  = min(latency − minimum RTT, time of the log's bytes at 2 Mbit/s) / commands applied meanwhile
 *
 *   commit wait = max(time to commit and store an entry + fixed time of a batch, minimum RTT)
 *
 * For example, if batches of 10 and 30 commands take 200 and 360 ms to apply, a command costs 8 ms, and the other 120 ms count as
 * commit wait. The times include the turns that other groups and the application take in between. The costs outlive a term.
 * While a round is unfinished, the time since its start stands in for the latency.
 */
import type { Raft } from "../../../core/raft.js";
import type { Entry, Index, Micros } from "../../../core/types.js";
import type { ProcessServices } from "../context.js";
import { type Cost, CostEstimate, FixedCostEstimate, MIN_SPLIT_MICROS, weightAfter } from "./cost.js";
import type { Flight } from "./flights.js";

/** A link of 2 Mbit/s. A delay that the bytes cannot explain even there has another cause, which fewer commands would not remove. */
const SLOW_MICROS_PER_BYTE = 4;
/**
 * The minimum interval between samples of one round. On a full link, a round can take seconds, during which commands would
 * otherwise have no limit. With a shorter interval, slow disks would be mistaken for a full link.
 */
const INTERIM_MICROS = 1_000_000;
/** The share of the time that may be lost by splitting a backlog into batches. */
const MAX_OVERHEAD = 0.1;

/** The totals at the start of a round. A round lasts from sending a batch until it or a later one is applied. Rounds do not overlap. */
interface Round {
  readonly start: Micros;
  readonly commands: number;
  readonly bytes: number;
  nextSampleAt: Micros;
}

export class WorkMeter {
  readonly #raft: Raft;
  readonly #host: Pick<ProcessServices, "appliedBytes">;
  readonly #apply = new CostEstimate();
  readonly #fixed = new FixedCostEstimate();
  readonly #link = new CostEstimate();
  /** A follower takes its cost from the leader. */
  readonly run = new CostEstimate();
  #batches = 0;
  #commands = 0;
  #round: Round | null = null;
  #hasApplied = false;
  #minRtt: Micros = Number.POSITIVE_INFINITY;
  readonly #recent = { at: 0, own: 0, all: 0 };
  #own = 0;
  #probe: { readonly index: Index; readonly since: Micros } | null = null;
  #storeMicros: Micros = 0;
  /** This member's share of the commands in the last round. */
  latestShare = 1;

  constructor(raft: Raft, host: Pick<ProcessServices, "appliedBytes">) {
    this.#raft = raft;
    this.#host = host;
  }

  get cost(): Cost {
    const [apply, run, link] = [this.#apply.cost, this.run.cost, this.#link.cost];
    return { mean: Math.max(apply.mean, run.mean, link.mean), proven: Math.max(apply.proven, run.proven, link.proven) };
  }

  /** The time that a command takes whatever the load: for disks, for round trips, and for the fixed cost of its batch. */
  get commitWait(): Micros {
    return Math.max(this.#storeMicros + this.#fixed.micros, Number.isFinite(this.#minRtt) ? this.#minRtt : 0);
  }

  /** A member keeps its recent share of the commands, and can always claim an equal one. */
  get share(): number {
    const { own, all } = this.#recent;
    return Math.max(own / Math.max(1, own, all), 1 / Math.max(1, this.#raft.configuration.members.length));
  }

  /**
   * How many commands of a backlog to apply at once. Their callers get their results together, and reads wait until then. `gap` is
   * the time that other code has taken since the previous batch, which each further split would cost again. Every second batch is twice
   * as large, because with equal sizes a fixed cost could not be told from the cost of the commands. The square root bounds
   * the number of splits until then.
   */
  batchSize(backlog: number, gap: Micros): number {
    const micros = Math.max(MIN_SPLIT_MICROS, (this.#fixed.micros + gap) / MAX_OVERHEAD);
    return Math.ceil(Math.max(micros / this.#apply.suspected, Math.sqrt(backlog))) * (1 + (this.#batches % 2));
  }

  /** Called while this member has commands of its own, which alone measure its links. */
  active(now: Micros): void {
    this.#apply.active(now);
    this.run.active(now);
    this.#link.active(now);
  }

  applied(entries: readonly Entry[], commands: number, start: Micros, now: Micros): void {
    for (const { data } of entries) this.#host.appliedBytes += data.length;
    this.#apply.active(start);
    this.run.active(start);
    this.#batches++;
    this.#hasApplied = true;
    this.#commands += commands;
    this.#fixed.add(commands, now - start, now);
    this.#apply.add(commands, Math.max(0, now - start - this.#fixed.micros), now);
  }

  /** Another leader is at another distance. */
  newTerm(): void {
    this.#round = null;
    this.#probe = null;
    this.#minRtt = Number.POSITIVE_INFINITY;
  }

  /** Starts a round if none is open, or if the open round's batches were all refused or lost. */
  sent(now: Micros, isOnlyFlight: boolean): void {
    if (this.#round === null || isOnlyFlight)
      this.#round = { start: now, commands: this.#commands, bytes: this.#host.appliedBytes, nextSampleAt: now };
  }

  /** Returns true if the batch has ended a round. */
  completed({ commands, sentAt }: Flight, now: Micros): boolean {
    const round = this.#round;
    this.#own += commands;
    this.#minRtt = Math.min(this.#minRtt, now - sentAt);
    if (round === null || sentAt < round.start) return false;
    this.#measureLink(round, sentAt, now);
    const recent = this.#recent;
    const weight = weightAfter(now - recent.at);
    recent.own = weight * recent.own + this.#own;
    recent.all = weight * recent.all + this.#commands;
    recent.at = now;
    this.latestShare = this.#own / Math.max(1, this.#own, this.#commands);
    this.#own = 0;
    this.#commands = 0;
    this.#round = null;
    return true;
  }

  /**
   * Samples only after a turn that applied entries: a full link keeps delivering, but a stall does not. Each sample covers the
   * whole round so far, because commands are applied in bursts. Sampling begins once a batch of this term has shown the RTT.
   */
  measureUnfinishedRound(now: Micros): void {
    const [round, hasApplied] = [this.#round, this.#hasApplied];
    this.#hasApplied = false;
    if (round === null || !hasApplied || now - round.start - this.#minRtt < INTERIM_MICROS) return;
    this.#measureLink(round, round.start, now);
  }

  #measureLink(round: Round, since: Micros, now: Micros): void {
    // This can also skip a round's last sample, which would count the same stall again.
    if (now < round.nextSampleAt) return;
    round.nextSampleAt = now + INTERIM_MICROS;
    const slowMicros = (this.#host.appliedBytes - round.bytes) * SLOW_MICROS_PER_BYTE;
    this.#link.add(this.#commands - round.commands, Math.min(now - since - this.#minRtt, slowMicros), now);
  }

  /** Times one entry after another, from its append until it is committed and stored. */
  timeCommits(isWaiting: boolean, now: Micros): void {
    const { lastLogIndex, commitIndex, durableIndex } = this.#raft;
    const stored = Math.min(commitIndex, durableIndex);
    if (this.#probe !== null && this.#probe.index <= stored) {
      this.#storeMicros = now - this.#probe.since;
      this.#probe = null;
    }
    if (!isWaiting) this.#probe = null;
    else if (lastLogIndex > stored) this.#probe ??= { index: lastLogIndex, since: now };
  }
}
