/**
 * Decides whether calls through this node succeed now. The proof is a linearizable read, which needs a leader with a quorum, working
 * connections in both directions, and a state machine that has caught up. A read does not use the disk, so a stalled log is
 * checked separately.
 *
 * Each read costs the leader a round of heartbeats, so a healthy node reads rarely. It watches for signs of trouble instead, and
 * after any sign, it keeps reading until a read succeeds. It remains ready meanwhile for as long as an election can take, because
 * calls wait for the new leader and then succeed.
 */
import type { Index, Micros } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { Timer } from "../../timers.js";
import type { GroupContext } from "../context.js";
import { dialFailures } from "../leadership/leader-search.js";
import { IF_QUORUM_LOST, NO_REPLICA } from "../outcomes.js";
import { submitQuery } from "../requests.js";
import type { Health } from "./health.js";
import { peersOf, type StatusSource } from "./status.js";

/** The following durations are in election timeouts. An election starts at most two timeouts after the leader's last message. */
const GRACE_TIMEOUTS = 3;
/** As long as a call waits by default, so that a node whose reads are slow but succeed can become ready. */
const READ_TIMEOUTS = 5;
/** The interval between reads without a sign of trouble. In a large cluster, it is one timeout per member. */
const ROUTINE_TIMEOUTS = 5;

const JUST_STARTED = "the readiness check has just started, and its first read has not completed yet";

type Context = StatusSource & Pick<GroupContext, "warning"> & { readonly health: Health };

export class Readiness {
  readonly #group: Context;
  readonly #electionMicros: Micros;
  readonly #startedAt: Micros;
  /** When a read last succeeded, or null if none has. */
  #readAt: Micros | null = null;
  /** When the node last showed no sign of trouble. */
  #healthyAt: Micros;
  #isInDoubt = true;
  #isReading = false;
  /** What was known to be committed at the previous tick, and should have been applied by the next. */
  #dueIndex: Index = 0;
  /** The number of consecutive ticks at which the log was stalled. */
  #stalledTicks = 0;
  readonly #timer: Timer;
  #hasEnded = false;

  constructor(group: Context) {
    this.#group = group;
    this.#electionMicros = group.options.electionTimeoutMs * 1000;
    this.#startedAt = group.clock.now();
    this.#healthyAt = this.#startedAt;
    this.#timer = group.timers.create();
    this.#tick();
  }

  /** Ends the check of a node that has not stopped. */
  end(): void {
    this.#hasEnded = true;
    this.#timer.cancel();
  }

  /** True once the node has applied everything that was committed when this check started. */
  get hasServed(): boolean {
    return this.#readAt !== null;
  }

  get isReady(): boolean {
    this.#check();
    const isOverdue = this.#group.clock.now() - this.#healthyAt > GRACE_TIMEOUTS * this.#electionMicros;
    return canServe(this.#group) && this.hasServed && !isOverdue;
  }

  /** Why a node that is not ready cannot serve. */
  get obstacle(): string {
    // A read that is still young is no evidence of overload or lag.
    const isNew = !this.hasServed && this.#isReading && this.#group.clock.now() - this.#startedAt < this.#electionMicros;
    return mainObstacleOf(this.#group, isNew ? JUST_STARTED : undefined);
  }

  #tick(): void {
    const { running, state } = this.#group;
    if (state === "closed" || state === "failed" || state === "removed") return;
    this.#timer.start(this.#electionMicros, () => this.#tick());
    if (running !== null) {
      const { raft, catchUp } = running;
      if (raft.lastApplied < this.#dueIndex) this.#isInDoubt = true;
      this.#dueIndex = Math.max(raft.commitIndex, catchUp.leaderCommit);
    }
    this.#warnOfStall();
    this.#check();
    this.#read();
  }

  /** Warns once, at the second tick. After a pause of the process, the first can come before the disk's response is read. */
  #warnOfStall(): void {
    const { health, running } = this.#group;
    const { stall } = health;
    this.#stalledTicks = stall === null ? 0 : this.#stalledTicks + 1;
    // The driver reports a full disk itself.
    if (stall !== null && this.#stalledTicks === 2 && running?.driver.outOfSpace === null) this.#group.warning(stall);
  }

  #check(): void {
    this.#isInDoubt ||= this.#seemsUnhealthy();
    if (!this.#isInDoubt) this.#healthyAt = this.#group.clock.now();
  }

  #seemsUnhealthy(): boolean {
    const { running, clock, hostProcess } = this.#group;
    if (running === null) return true;
    const { role, leaderId, leaderHeardAt, quiescent, configuration } = running.raft;
    if (leaderId === null) return true;
    if (role === "leader" && configuration.voters.length === 1) return false;
    const now = clock.now();
    // After a long pause of this process, the latest message from the leader can be an old one.
    if (now - this.#healthyAt > GRACE_TIMEOUTS * this.#electionMicros) return true;
    if (!quiescent && now - (leaderHeardAt ?? 0) > this.#electionMicros) return true;
    return role !== "leader" && !hostProcess.peers.reaches(leaderId);
  }

  #read(): void {
    const group = this.#group;
    const { clock, options, running } = group;
    const interval = Math.max(ROUTINE_TIMEOUTS, running?.raft.configuration.members.length ?? 0) * this.#electionMicros;
    if (this.#isReading || (!this.#isInDoubt && clock.now() - (this.#readAt ?? 0) < interval)) return;
    this.#isReading = true;
    this.#isInDoubt = true;
    const settle = (error: RaftError | null): void => {
      this.#isReading = false;
      // Other errors can be immediate, so the next tick retries after them.
      if (error !== null) {
        if (error.code === "timeout" && !this.#hasEnded) this.#read();
        return;
      }
      this.#isInDoubt = false;
      this.#readAt = clock.now();
      this.#healthyAt = this.#readAt;
    };
    submitQuery(group, "linearizable", READ_TIMEOUTS * options.electionTimeoutMs, () => null, settle);
  }
}

/** Checks with a single read, and leaves nothing running. `done` receives why the node is not ready, or null if it is. */
export function probeReadiness(group: Context, timeoutMs: number, done: (reason: string | null) => void): void {
  const settle = (error: RaftError | null): void => done(error === null && canServe(group) ? null : mainObstacleOf(group));
  submitQuery(group, "linearizable", timeoutMs, () => null, settle);
}

/** The conditions that a successful read does not prove. */
function canServe(group: Context): boolean {
  return group.isUp && (group.executor?.refusal ?? null) === null && group.health.stall === null;
}

/** Returns `guess` if no reason is known. */
function mainObstacleOf(group: Context, guess = whyReadsAreSlow(group)): string {
  const { state, failure, health } = group;
  if (state === "closed" || failure !== null) return group.removal?.message ?? failure ?? "the member is closed";
  return health.stall ?? knownObstacleOf(group) ?? guess;
}

function whyReadsAreSlow({ running }: Context): string {
  return running?.raft.role === "leader"
    ? "the member leads, but its reads do not complete: it is overloaded, is applying its log, or has no quorum"
    : "the member is catching up with the leader";
}

/** The reason that both `readiness()` and the errors of requests give. Null for a sound member that reaches its leader. */
export function knownObstacleOf(group: Context): string | null {
  const { running, hostProcess } = group;
  const { fault } = group.health;
  if (group.isNonMember) return NO_REPLICA;
  const leader = group.leader();
  if (leader === null || running === null) return whyNoLeader(group);
  const { role, leaderId } = running.raft;
  if (fault !== null || role === "leader" || hostProcess.peers.reaches(leaderId ?? "")) return fault;
  // A joining member hears from the leader before it has a configuration with the leader's address.
  return `no connection to the leader, ${leader.name}${leader.address === "" ? "" : ` at ${leader.address}`}${dialFailures(hostProcess.peers, [leader])}`;
}

function whyNoLeader(group: Context): string {
  const { state, running } = group;
  const { fault, obstacles } = group.health;
  const reasons = new Set(fault === null ? obstacles : [...obstacles, fault]);
  if (state === "joining")
    reasons.add("this node is not a member yet: an existing member must add it with node.membership.add or quorate member add");
  if (reasons.size > 0) return [...reasons].join("; ");
  const missing = peersOf(group, running?.raft ?? null).filter(({ connected }) => !connected);
  const { warning } = group.hostProcess.cpu;
  if (missing.length === 0) return warning === null ? "no leader is known" : `no leader is known, and ${warning}`;
  const reason = `no connection to ${missing.map(({ name, address }) => `${name} at ${address}`).join(", ")}${dialFailures(group.hostProcess.peers, missing)}`;
  if (running === null)
    return `${reason}. A new cluster bootstraps only when you start all initial members. If the cluster already exists, restart this node with the join option, and add it`;
  return running.search.lacksQuorum ? `${reason}. Start the missing members, or repair the network. ${IF_QUORUM_LOST}` : reason;
}
