/**
 * Limits the commands that have left this node's lanes but are not applied yet (rule: queue where the queue is fair). The
 * log and the sockets are first in, first out, so whatever queues there delays every heartbeat, read and lease renewal.
 *
 * Each batch is a measurement: it shows how fast it and the bytes ahead of it completed. The window is what would complete, at that
 * rate, within the unloaded latency plus `QUEUE_MICROS`. It therefore grows until commands queue for that long, whatever the round
 * trip is.
 *
 * The smallest window in bytes can hold a minute's work in small commands, so the same measurements also limit their number. That
 * limit has no safe minimum, and a delay may have other causes than this node's commands. It therefore exists only while batches are
 * late, and allows a much longer queue. Time spent idle, waiting for disks or links, does not count: fewer commands would wait as long.
 */
import { invariant } from "../../../core/invariants.js";
import type { Index, Micros } from "../../../core/types.js";

const QUEUE_MICROS = 400_000;
const MIN_BYTES = 256 * 1024;
/** Enough to keep the replication window full through a follower, and half of what the transport queues. */
const MAX_BYTES = 32 * 1024 * 1024;
/** A traffic shaper passes a short burst at full speed, so the window is at most this multiple of the bytes that were measured. */
const MAX_GROWTH = 4;
/** A lighter load says nothing about the capacity, so the window outlasts it, but only for this long. */
const VALID_MICROS = 10_000_000;
/** A member acts only on complete messages, so a slow link stays busy only if each batch takes a small part of the latency. */
const BATCH_MICROS = 100_000;
const MIN_BATCH_BYTES = 64 * 1024;
/** A delay with fewer commands in flight does not start a limit on their number. */
const MIN_QUEUED_COMMANDS = 16;
/** Added to every limit, so that the shares of competing members and groups converge. */
const EXTRA_COMMANDS = 4;
const MAX_COMMAND_GROWTH = 64;
/** While calls time out, commands may spend this share of their timeout in flight. */
const TIMEOUT_SHARE = 0.3;
/** Slow disks and links can raise that share up to this. */
const MAX_TIMEOUT_SHARE = 0.6;
/** A leader that pauses between batches reaches its capacity only with batches that are several times as long as the pause. */
const PAUSES_PER_TARGET = 5;
/** A link of 2 Mbit/s. */
const SLOW_MICROS_PER_BYTE = 4;
const UNLIMITED = Number.POSITIVE_INFINITY;

export interface SentBatch {
  readonly commands: number;
  /** Excludes the commands of light callers. */
  readonly bytes: number;
  /** Whether other commands had to stay in the lanes. */
  readonly leavesBacklog: boolean;
}

/** How fast a busy cluster completes this node's commands. The costs are the lowest of the recent measurements. */
export interface Pace {
  readonly minLatency: Micros;
  readonly maxLatency: Micros;
  readonly microsPerCommand: number;
  readonly microsPerByte: number;
}

interface Flight {
  readonly commands: number;
  readonly commandsAhead: number;
  readonly leavesBacklog: boolean;
  readonly bytes: number;
  readonly bytesAhead: number;
  readonly sentAt: Micros;
  /** When work on the bytes ahead began. A large batch may have been almost complete when this one was sent. */
  readonly since: Micros;
  readonly idleBefore: Micros;
  /** Null until the leader has responded. */
  lastIndex: Index | null;
  isInDoubt: boolean;
}

interface Round {
  readonly flight: Flight;
  readonly completedAt: Micros;
  /** Includes the batches that overlapped with this one, because quick and slow batches can alternate. */
  maxLatency: Micros;
}

export class AdmissionWindow {
  /** By request ID, oldest first. A batch stays here even if its callers time out, because it still occupies the links. */
  readonly #flights = new Map<number, Flight>();
  readonly #maxUnloaded: Micros;
  #newest: Flight | null = null;
  #bytes = 0;
  #commands = 0;
  #commandLimit = UNLIMITED;
  /** The lowest latency so far. Unlike `#unloaded`, a queue of small commands does not raise it. */
  #fastest: Micros = UNLIMITED;
  /** The last two batches of a busy period that were not in flight together, so that one stall cannot have delayed both. */
  #rounds: readonly Round[] = [];
  #busySince: Micros = 0;
  /** The running total of `idled` and `logged`. Only its differences matter. */
  #idle: Micros = 0;
  #size = MIN_BYTES;
  #measuredAt: Micros = 0;
  #unloaded: Micros;
  /** The size of a batch that suits the measured rate. */
  batchBytes = MIN_BATCH_BYTES;
  /** When a batch last completed. */
  completedAt: Micros = Number.NEGATIVE_INFINITY;

  /** An overload outlasts an election, so the window of the previous term can pass on its limit in commands. */
  constructor(electionMicros: Micros, previous?: AdmissionWindow) {
    // An election can take several terms, whose windows measure nothing.
    const wasInherited = previous?.completedAt === Number.NEGATIVE_INFINITY && previous.#commandLimit !== UNLIMITED;
    if (previous?.isBusy === true || wasInherited) {
      this.#commandLimit = previous.#commandLimit;
      this.#fastest = previous.#fastest;
    }
    // The load of other members looks like distance. Without a limit, busy members would keep lengthening each other's queues.
    this.#maxUnloaded = Math.max(0.8 * electionMicros, 2 * QUEUE_MICROS);
    this.#unloaded = this.#maxUnloaded;
  }

  get isEmpty(): boolean {
    return this.#flights.size === 0;
  }

  /** The bytes that may be sent now. If this is positive, one command of any size may be sent. */
  available(now: Micros): number {
    return (now - this.completedAt > VALID_MICROS ? MIN_BYTES : this.#size) - this.#bytes;
  }

  /** The number of commands that may be in flight. */
  commandLimit(now: Micros): number {
    if (this.#commandLimit !== UNLIMITED || this.#commands < MIN_QUEUED_COMMANDS) return this.#commandLimit;
    // By the time that a late batch completes, a flood would have added many times as much.
    const [oldest] = this.#flights.values();
    return oldest !== undefined && now - oldest.sentAt > this.#lateAfter + this.#excuse(oldest) ? this.#commands : UNLIMITED;
  }

  /**
   * The number of commands that the next batch may have. It gets half of the limit, because the commands of other members wait for
   * a versioned leader's current batch, and then share the next.
   */
  availableCommands(now: Micros): number {
    const limit = this.commandLimit(now);
    // The response to one more command shows whether the batches in doubt are lost.
    const probe = this.#newest?.isInDoubt === true ? 1 : 0;
    return Math.max(Math.min(limit - this.#commands, Math.ceil(limit / 2)), probe);
  }

  get #lateAfter(): Micros {
    return Math.min(2 * this.#fastest, this.#maxUnloaded) + QUEUE_MICROS;
  }

  /** The batches in flight have waited for disks or links, while this node had no command to run. */
  idled(micros: Micros): void {
    // Many bytes can be the cause of that wait.
    if (this.#bytes < MIN_BYTES / 2) this.#idle += micros;
  }

  /**
   * This process has logged entries, which may have kept a link busy, so they count against the idle time. They include those of
   * other members and groups, and a versioned machine's changes, which can be much larger than its commands.
   */
  logged(bytes: number): void {
    this.#idle -= bytes * SLOW_MICROS_PER_BYTE;
  }

  /** Capped, so that a long stall still starts a limit. */
  #idleOf({ idleBefore }: Flight): Micros {
    return Math.min(Math.max(0, this.#idle - idleBefore), 2 * this.#maxTarget);
  }

  /** A batch's idle time, beyond what `#lateAfter` already allows. */
  #excuse(flight: Flight): Micros {
    return Math.max(0, this.#idleOf(flight) - (this.#lateAfter - QUEUE_MICROS));
  }

  get #maxTarget(): Micros {
    return 2 * (this.#maxUnloaded + QUEUE_MICROS);
  }

  /** Whether batches have been late, or have left a backlog, for two rounds. */
  get isBusy(): boolean {
    return this.#rounds.length === 2;
  }

  /** Null unless the cluster is busy, and still completes commands. */
  pace(now: Micros): Pace | null {
    const rounds = this.#rounds;
    if (!this.isBusy || now - this.completedAt > this.#maxTarget) return null;
    const latencies = rounds.map(({ flight, completedAt }) => completedAt - flight.sentAt);
    const cost = (amount: (flight: Flight) => number): number =>
      Math.min(...rounds.map(({ flight, completedAt }) => (completedAt - flight.since) / Math.max(1, amount(flight))));
    return {
      minLatency: Math.min(...latencies),
      maxLatency: Math.max(...rounds.map(({ maxLatency }) => maxLatency)),
      microsPerCommand: cost(({ commands, commandsAhead }) => commands + commandsAhead),
      microsPerByte: cost(({ bytes, bytesAhead }) => bytes + bytesAhead),
    };
  }

  /** No command is waiting. If none is in flight either, the next ones may be entirely different, so the limit lapses. */
  rest(): void {
    if (this.isEmpty) this.#lapse();
  }

  #lapse(): void {
    this.#commandLimit = UNLIMITED;
    if (this.#rounds.length > 0) this.#rounds = [];
  }

  sent(id: number, { commands, bytes, leavesBacklog }: SentBatch, now: Micros): void {
    if (this.#flights.has(id)) invariant(false, "the admission window counts each batch once", `batch ${id} was sent twice`);
    if (this.isEmpty) this.#busySince = now;
    const since = Math.max(this.#busySince, this.completedAt);
    this.#newest = {
      commands,
      commandsAhead: this.#commands,
      leavesBacklog,
      bytes,
      bytesAhead: this.#bytes,
      sentAt: now,
      since,
      idleBefore: this.#idle,
      lastIndex: null,
      isInDoubt: false,
    };
    this.#flights.set(id, this.#newest);
    this.#commands += commands;
    this.#bytes += bytes;
  }

  placed(id: number, firstIndex: Index): void {
    const flight = this.#flights.get(id);
    if (flight !== undefined) flight.lastIndex = firstIndex + flight.commands - 1;
  }

  sentAt(id: number): Micros | undefined {
    return this.#flights.get(id)?.sentAt;
  }

  /** Forgets a batch without measuring it. */
  drop(id: number): void {
    const flight = this.#flights.get(id);
    if (flight === undefined) return;
    this.#flights.delete(id);
    if (flight === this.#newest) this.#newest = [...this.#flights.values()].at(-1) ?? null;
    if (!flight.isInDoubt) this.#bytes -= flight.bytes;
    this.#commands -= flight.commands;
    if (this.isEmpty && (this.#bytes !== 0 || this.#commands !== 0))
      invariant(false, "the admission window counts each batch once", `${this.#commands} commands, ${this.#bytes} bytes remain`);
  }

  /** Forgets the batches that were sent up to `time` and have had no response. Returns true if there were any. */
  dropUnanswered(time: Micros): boolean {
    const count = this.#flights.size;
    for (const [id, { sentAt, lastIndex }] of this.#flights) {
      if (sentAt > time) break;
      if (lastIndex === null) this.drop(id);
    }
    return this.#flights.size < count;
  }

  /**
   * Like `dropUnanswered`, but without proof of the loss. The bytes have left the link, but the commands still count, because a
   * versioned leader responds only once it has run them.
   */
  doubtUnanswered(time: Micros): boolean {
    let isNews = false;
    for (const flight of this.#flights.values()) {
      if (flight.sentAt > time) break;
      if (flight.lastIndex !== null || flight.isInDoubt) continue;
      flight.isInDoubt = true;
      this.#bytes -= flight.bytes;
      isNews = true;
    }
    return isNews;
  }

  /**
   * `missedTimeout` is the callers' typical timeout, if they are timing out. `pauseShare` is the share of the unloaded latency for
   * which the leader may pause between two batches.
   */
  applied(index: Index, now: Micros, missedTimeout: Micros = UNLIMITED, pauseShare = 0): void {
    for (const [id, flight] of this.#flights) {
      if (flight.lastIndex === null) continue;
      if (flight.lastIndex > index) return;
      this.drop(id);
      this.completedAt = now;
      if (!flight.isInDoubt) this.#measureBytes(flight, now);
      this.#measureCommands(flight, now, missedTimeout, pauseShare);
      this.#fastest = Math.min(this.#fastest, now - flight.sentAt);
    }
  }

  #measureCommands(flight: Flight, now: Micros, missedTimeout: Micros, pauseShare: number): void {
    const { leavesBacklog } = flight;
    const commands = flight.commandsAhead + flight.commands;
    const duration = Math.max(1, now - flight.since);
    const excuse = this.#excuse(flight);
    const target = this.#target(missedTimeout, pauseShare, excuse);
    const isLate = now - flight.sentAt > Math.min(this.#lateAfter + excuse, target);
    if (!isLate && !leavesBacklog && missedTimeout === UNLIMITED) return this.#lapse();
    this.#noteRound(flight, now);
    if (this.#commandLimit === UNLIMITED && !(isLate && commands >= MIN_QUEUED_COMMANDS)) return;
    // A batch that took only the round trip shows that the earlier delay was a stall, so the limit must get out of the way quickly.
    const mayLeap = duration < this.#maxUnloaded && missedTimeout === UNLIMITED;
    const leap = mayLeap ? Math.min(QUEUE_MICROS / Math.abs(duration - this.#fastest), MAX_COMMAND_GROWTH) : 0;
    // Until calls fail, assume that more commands would lengthen only the time that was not idle.
    const work = Math.max(duration - this.#idleOf(flight), QUEUE_MICROS);
    const headroom = missedTimeout === UNLIMITED ? this.#maxTarget / work : 0;
    const limit = Math.floor(commands * Math.max(target / duration, headroom, leap)) + EXTRA_COMMANDS;
    // While the limit is opening this fast, the rounds measure the limit, and not the cluster. Ordinary growth does not count:
    // on an overloaded leader, every batch that runs ahead of the forwarded commands is fairly quick.
    if (commands * leap + EXTRA_COMMANDS > 2 * this.#commandLimit) this.#rounds = [];
    // A batch has entries of one type, so it can be small despite a backlog. It then says little about the capacity.
    const isPartial =
      leavesBacklog && duration <= target && commands < this.#commandLimit / 4 && this.#commandLimit !== UNLIMITED;
    // A batch that happened to meet none of the other members' commands overstates this member's share.
    const ceiling = missedTimeout === UNLIMITED ? UNLIMITED : 2 * this.#commandLimit;
    if (limit > this.#commandLimit || !isPartial) this.#commandLimit = Math.min(limit, ceiling);
  }

  /** The latency at which the limit in commands aims. */
  #target(missedTimeout: Micros, pauseShare: number, excuse: Micros): Micros {
    // A member that has only ever seen a queue does not know the round trip.
    const pause = this.#fastest < this.#maxUnloaded ? pauseShare * this.#fastest : 0;
    const forPauses = Math.min(PAUSES_PER_TARGET * pause, missedTimeout / 4, 0.6 * this.#maxTarget);
    const target = Math.min(Math.max(TIMEOUT_SHARE * missedTimeout, this.#lateAfter - QUEUE_MICROS / 2), this.#maxTarget);
    // The path may have become slower than `#fastest`. A target below its latency would shrink the limit to a few commands, and
    // the resulting failures would keep it there.
    const forSlowPath = Math.min(target + excuse, MAX_TIMEOUT_SHARE * missedTimeout);
    return Math.max(target + forPauses, forSlowPath, Math.min(missedTimeout / 2, this.#maxUnloaded));
  }

  #noteRound(flight: Flight, completedAt: Micros): void {
    const last = this.#rounds.at(-1);
    const latency = completedAt - flight.sentAt;
    if (last === undefined || flight.sentAt >= last.completedAt) {
      this.#rounds = [...this.#rounds.slice(-1), { flight, completedAt, maxLatency: latency }];
      return;
    }
    last.maxLatency = Math.max(last.maxLatency, latency);
    // Of the batches that overlap, a later one that has more ahead of it measures the rate better.
    if (flight.since === last.flight.since) this.#rounds = this.#rounds.with(-1, { ...last, flight, completedAt });
  }

  #measureBytes({ bytes, bytesAhead, sentAt, since }: Flight, now: Micros): void {
    const latency = Math.max(1, now - sentAt);
    const isLate = latency > this.#unloaded + QUEUE_MICROS;
    // If a batch is late with so little ahead of it, the path itself has become slower.
    if (latency < this.#unloaded || (isLate && bytesAhead < MIN_BYTES)) this.#unloaded = Math.min(latency, this.#maxUnloaded);
    const rate = (bytesAhead + bytes) / Math.max(1, now - since);
    // On a long path, the rate alone would open the window slowly. Bytes ahead that caused little delay prove spare capacity.
    const delay = Math.max(1, now - since - this.#unloaded);
    const size = Math.max(
      rate * Math.min(this.#unloaded + QUEUE_MICROS, MAX_GROWTH * latency),
      bytesAhead * Math.min(QUEUE_MICROS / 2 / delay, MAX_GROWTH),
    );
    if (size < this.#size && !isLate && now - this.#measuredAt < VALID_MICROS) return;
    this.#size = Math.min(Math.max(size, MIN_BYTES), MAX_BYTES);
    this.batchBytes = Math.max(rate * BATCH_MICROS, MIN_BATCH_BYTES);
    this.#measuredAt = now;
  }
}
