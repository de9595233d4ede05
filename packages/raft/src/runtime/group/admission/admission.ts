/** Decides which waiting commands start now, and which never will. docs/internals/overload-control.md explains the model. */
import type { Raft } from "../../../core/raft.js";
import type { Micros, Term } from "../../../core/types.js";
import type { Clock } from "../../ports.js";
import { CONGESTED } from "../outcomes.js";
import { lightAllowance } from "../proposals/fairness.js";
import { isUrgent, type Proposal } from "../proposals/proposal.js";
import type { Proposals } from "../proposals/proposals.js";
import { ByteWindow } from "./byte-window.js";
import { CommandLimit } from "./command-limit.js";
import { lowest } from "./cost.js";
import { type Flight, Flights } from "./flights.js";
import { chooseShed, detectOverload } from "./shedding.js";
import type { WorkMeter } from "./work-meter.js";

/** A batch is one message, which delays the heartbeats behind it. */
export const MAX_BATCH_BYTES = 1024 * 1024;
/** Urgent commands must not wait for their turn among thousands of callers, so even a full batch leaves this much space for them. */
export const URGENT_COUNT = 32;
/** Shedding scans all waiting commands, so it runs at most this often. */
const SCAN_INTERVAL_MICROS = 50_000;

export interface AdmissionParts {
  readonly raft: Raft;
  readonly clock: Clock;
  readonly proposals: Proposals;
  readonly meter: WorkMeter;
  readonly electionMicros: Micros;
}

export class Admission {
  readonly #parts: AdmissionParts;
  readonly #commandLimit: CommandLimit;
  /** Each term has its own flights and window, because its leader has other links, and may never fill the indexes in flight. */
  flights = new Flights();
  window: ByteWindow;
  #term: Term = 0;
  #limit = Number.POSITIVE_INFINITY;
  #remainingFraction = 1;
  #leaderlessAt: Micros = Number.NEGATIVE_INFINITY;
  #scannedAt: Micros = Number.NEGATIVE_INFINITY;

  constructor(parts: AdmissionParts) {
    this.#parts = parts;
    this.window = new ByteWindow(parts.electionMicros);
    this.#commandLimit = new CommandLimit(parts.meter, parts.electionMicros);
  }

  /** Whether a command is waiting that may start. Light callers need no space in the window. */
  get hasAdmissible(): boolean {
    const { proposals, clock } = this.#parts;
    if (!proposals.hasWaiting) return false;
    if (this.flights.newest === null) return true;
    const isOpen = this.#availableCommands > 0 && this.window.available(this.flights, clock.now()) > 0;
    return isOpen || this.#hasLight;
  }

  /** Commands in flight outlast callers that time out, so the callers' pending commands alone do not bound the bypass. */
  get #availableLight(): number {
    return Math.max(0, Math.ceil(lightAllowance(this.#limit)) - this.flights.lightCommands);
  }

  get #hasLight(): boolean {
    const { fairness } = this.#parts.proposals;
    return this.#availableLight > 0 ? fairness.hasLight(this.#limit) : fairness.hasUrgent;
  }

  /** Explains a timeout if commands are queueing although they complete. Null otherwise. */
  get congestion(): string | null {
    const { proposals, clock, electionMicros } = this.#parts;
    const isQueueing = proposals.count > this.#limit || (proposals.hasWaiting && !this.hasAdmissible);
    return isQueueing && clock.now() - this.flights.completedAt < 2 * electionMicros ? CONGESTED : null;
  }

  /** A batch gets half of the limit, because the commands of other members wait for a versioned leader's current batch. */
  get #availableCommands(): number {
    // The response to one more command shows whether the suspected batches are lost.
    const probe = this.flights.newest?.isSuspectedLost === true ? 1 : 0;
    return Math.max(Math.min(this.#limit - this.flights.commands, Math.ceil(this.#limit / 2)), probe);
  }

  /** This runs before any batch is taken, because shedding calls back into callers, who may abandon or add other commands. */
  beginTurn(): void {
    const { raft, clock, proposals, meter, electionMicros } = this.#parts;
    if (this.#term !== raft.currentTerm) {
      this.#term = raft.currentTerm;
      this.flights = new Flights();
      this.window = new ByteWindow(electionMicros);
      meter.newTerm();
    }
    if (proposals.count > 0) {
      meter.active(clock.now());
      this.#limit = this.#commandLimit.for(proposals.typicalTimeout, proposals.overload.isActive, this.#remainingFraction);
    }
    if (proposals.count <= this.#limit) {
      proposals.overload.end();
      this.#remainingFraction = 1;
    } else if (raft.leaderId === null) this.#leaderlessAt = clock.now();
    else this.#shed();
  }

  #shed(): void {
    const { clock, proposals, meter } = this.#parts;
    const now = clock.now();
    if (now - this.#scannedAt < SCAN_INTERVAL_MICROS) return;
    this.#scannedAt = now;
    const { cost, share, latestShare, commitWait } = meter;
    // A wrong guess would fail calls that could have succeeded, so only the lowest cost can prove an overload.
    const microsPerCommand = lowest(cost) / Math.max(share, latestShare);
    this.#remainingFraction = detectOverload(
      proposals,
      this.flights.commands,
      microsPerCommand,
      commitWait,
      now - this.#leaderlessAt,
      now,
    );
    if (proposals.overload.isActive) proposals.shed(chooseShed(proposals, cost.mean / share, commitWait, now));
  }

  /** Moves the next batch from the lanes into flight. Light callers come on top, so that they cannot starve the others. */
  take(id: number, maxCount: number, maxBytes: number, now: Micros): Proposal[] {
    const { proposals, meter } = this.#parts;
    const { fairness } = proposals;
    const available = Math.min(this.window.available(this.flights, now), maxBytes, MAX_BATCH_BYTES);
    const count = Math.min(this.#availableCommands, fairness.hasUrgent ? maxCount - URGENT_COUNT : maxCount);
    // The window can have closed since it was found open, because time has passed, but a batch must not be empty.
    const takesAny = (available > 0 && count > 0) || !this.#hasLight;
    let batch = takesAny ? proposals.takeWaiting(Math.max(1, count), available) : [];
    let bytes = 0;
    for (const { command } of batch) bytes += command.length;
    let lightCommands = 0;
    if (batch.length < maxCount && proposals.hasWaiting && this.#hasLight) {
      const space = maxCount - batch.length;
      const light = fairness.takeLight(space, MAX_BATCH_BYTES, batch[0]?.entryType, this.#limit, this.#availableLight);
      for (const { caller } of light) if (!isUrgent(caller)) lightCommands += 1;
      batch = batch.concat(light);
    }
    this.flights.sent(id, batch.length, bytes, now, lightCommands);
    meter.sent(now);
    return batch;
  }

  /** Measures the batches that have been applied, and frees their space. */
  endTurn(now: Micros): void {
    const { raft, meter } = this.#parts;
    this.flights.applied(raft.lastApplied, now, this.#completed);
    meter.timeCommits(this.flights.newest !== null, now);
  }

  readonly #completed = (flight: Flight, now: Micros): void => {
    const { meter, proposals } = this.#parts;
    if (!flight.isSuspectedLost) this.window.measure(flight, now);
    if (meter.completed(flight, now)) this.#commandLimit.correct(now - flight.sentAt, proposals.typicalTimeout);
  };
}
