/**
 * Decides which waiting commands start now, and which never will. docs/guides/overload.md describes what callers see.
 *
 * A command that has left its member cannot be recalled. Each member therefore keeps a bounded amount of work in flight, and
 * queues the rest per caller, in *lanes*, where a command can still be refused with a known outcome. It measures that work
 * directly (work-meter.ts), because latency has other causes, and is known only afterwards. command-limit.ts and byte-window.ts
 * bound the work in flight, proposals/fairness.ts lets light callers pass, and shedding.ts chooses the commands to refuse. Each
 * member limits only its own commands, so the queues of several writing members add up, and the leader's writers get the largest
 * share.
 *
 * A cost that was measured on earlier commands may be wrong for the next ones, and an overestimate would fail calls that could
 * have succeeded. Until calls fail, a member is therefore optimistic:
 *
 * - A cost counts only if two successive periods have shown it (cost.ts), and must be confirmed again after ten idle seconds. One
 *   slow command or garbage collection sets no limit, and a run of cheap commands lifts one.
 * - Nothing is shed until a call has used three quarters of its timeout under one leader. By then, the measurements describe the
 *   current load. Until then, the work in flight shrinks with the time that is left.
 *
 * These errors of estimation remain:
 *
 * - Cheap commands inherit the estimate of expensive ones from the last ten seconds. Correcting it takes a few round trips,
 *   during which they can be shed.
 * - If `apply` becomes slow regardless of batch size, detecting that fixed cost takes a few batches of different sizes. If the
 *   fixed cost varies widely, part of it is mistaken for a cost per command, and a burst takes extra round trips.
 * - The work in flight is sized for the mean timeout of the pending calls.
 * - A second or more of disk latency is mistaken for a saturated link, so loads above about 100 KB per second can fail.
 *   So is a stall, or the wait for a lost batch, if the round then takes another second.
 *
 * The callers of a batch get their results together, so the driver applies a backlog in batches of 100 to 200 ms of work, or
 * larger ones if splitting would take over a tenth of the time. After a long step, it lets a pending log write advance, so that a
 * busy thread does not look like a stalled disk.
 *
 * In test/sim/slow, overload.slow.test.ts has the overload scenarios, and within-capacity.slow.test.ts the loads that must not
 * fail.
 */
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
  readonly isOnHost: boolean;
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
    this.window = new ByteWindow(parts.electionMicros, parts.isOnHost);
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
      this.window = new ByteWindow(electionMicros, this.#parts.isOnHost);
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
    const leaderKnownFor = now - this.#leaderlessAt;
    const finding = detectOverload(proposals, {
      inFlight: this.flights.commands,
      microsPerCommand,
      commitWait,
      leaderKnownFor,
      now,
    });
    if (finding.is === "certain") proposals.overload.recordMiss(finding.missedTimeout);
    this.#remainingFraction = finding.is === "suspected" ? finding.remainingFraction : 1;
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
    meter.sent(now, this.flights.newest === null);
    this.flights.sent(id, batch.length, bytes, now, lightCommands);
    return batch;
  }

  /** Measures the batches in flight, and frees the space of those that have been applied. */
  endTurn(now: Micros): void {
    const { raft, meter } = this.#parts;
    this.flights.applied(raft.lastApplied, now, this.#completed);
    if (this.flights.newest?.isSuspectedLost === false) meter.measureUnfinishedRound(now);
    meter.timeCommits(this.flights.newest !== null, now);
  }

  readonly #completed = (flight: Flight, now: Micros): void => {
    const { meter, proposals } = this.#parts;
    if (!flight.isSuspectedLost) this.window.measure(flight, now);
    if (meter.completed(flight, now)) this.#commandLimit.correct(now - flight.sentAt, proposals.typicalTimeout);
  };
}
