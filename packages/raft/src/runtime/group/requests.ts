/**
 * The callback-style request layer: availability checks, limits, deadlines and routing. The node API (node-api.ts) and the
 * simulator's clients both use it, so the limits and outcomes that the simulator tests are the ones that programs get.
 *
 * Every `settle` is called exactly once: synchronously on a refusal, by the driver, at the deadline, or when the node closes or
 * fails. Each `submit` function returns a way to abandon the request, or null if it was settled synchronously.
 */
import type { Micros, Term } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import { type Executor, migrationFailed, migrationPending } from "../api/executor.js";
import { invalid, invalidValue, shown } from "../api/given-options.js";
import type { Consistency, MembershipResult, NodeStatus, ReadOptions } from "../api/node.js";
import { CALLER, type Standing, standingOf, TIMEOUT, WHILE_STANDING } from "../api/node-call-options.js";
import { checkAddress, checkName } from "../api/options.js";
import { checkReachable } from "../api/reachable-address.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Stopwatch } from "../api/time-limit.js";
import { bytesOf, type Command, surelyFits, TypedCall } from "../api/typed-call.js";
import { memberName } from "../member-id.js";
import type { GroupContext } from "./context.js";
import { type PendingTransfer, type Transfers, transferRefused } from "./leadership/transfers.js";
import { refusalWithoutCore, type SubmitChangeOptions, type WantedChange } from "./membership/membership.js";
import {
  type GiveUp,
  NO_REPLICA,
  notExecuted,
  readTimedOut,
  type Settle,
  settleNow,
  unexplained,
  withoutReplica,
} from "./outcomes.js";
import { expiryOf, isUrgent, type Moment, Proposal, type SettleProposal } from "./proposals/proposal.js";
import type { Proposals } from "./proposals/proposals.js";
import type { LimitedQuery, Read, Reads } from "./reads.js";
import { sliceLimitOf } from "./shared/time-slices.js";
import type { StartedGroup } from "./start-group.js";

const DEFAULT_TIMEOUT_MS = 5000;
/** Urgent commands are accepted beyond the limits on pending commands, up to this size for each of their two callers. */
const URGENT_BYTES = 64 * 1024;

/** What a request needs of the group that serves it. */
export interface RequestTarget<Machine extends StateMachine = StateMachine>
  extends Pick<GroupContext, "obstacle" | "refusal" | "clock" | "isNonMember" | "leader" | "options" | "timers"> {
  readonly running: StartedGroup<Machine> | null;
  readonly executor: Executor | null;
  readonly proposals: Proposals;
  readonly reads: Reads;
  readonly transfers: Transfers;
  readonly whenStopped: Set<() => void>;
  readonly isUp: boolean;
  readonly isHostClosing: boolean;
  readonly removal: RaftError | null;
  readonly state: NodeStatus["state"];
  readonly failure: string | null;
  readonly failureCause: unknown;
}

export function submitProposal(
  node: RequestTarget,
  command: Command,
  timeoutMs: number | undefined,
  settle: SettleProposal,
  caller = "",
  onlyInTerm: Term = 0,
  revealsIndex = true,
): GiveUp | null {
  const refusal = refuseProposal(node, command, timeoutMs, caller);
  if (refusal !== null) return settleNow(settle, refusal);
  const proposal = acceptProposal(node, { command, timeoutMs, settle, caller, onlyInTerm, revealsIndex });
  return (code) => node.proposals.abandon(proposal, code);
}

/** Only a leader can run a call that is not encoded, and the encoding of a large one might exceed `maxEntryBytes`. */
export function asProposed({ running, options }: RequestTarget, command: Command): Command {
  const isLeader = running?.raft.role === "leader" && running.execution !== null;
  return isLeader && surelyFits(command, options.maxEntryBytes) ? command : bytesOf(command);
}

/** The reason to refuse a command, or null if it can be accepted. */
export function refuseProposal(
  node: RequestTarget,
  command: Command,
  timeoutMs: number | undefined,
  caller: string,
): RaftError | null {
  return recordRefusal(
    node,
    refuseIfStopped(node) ??
      refuseIfOutdated(node) ??
      checkTimeout(timeoutMs) ??
      checkCaller(caller) ??
      refuseSize(node, command) ??
      refuseOverload(node, command, caller),
  );
}

interface CommandRequest extends Pick<Proposal, "caller" | "command" | "onlyInTerm" | "revealsIndex" | "settle"> {
  readonly timeoutMs: number | undefined;
  /** Passed to `settle`, so that many proposals can share that function. */
  readonly waiter?: unknown;
}

/**
 * Accepts a command that passed `refuseProposal`. The command is copied, because it stays in the log and may be sent to a slow
 * follower long after the caller has reused its buffer. The copy is a plain Uint8Array, not a Buffer, so that state machines see
 * the same type on every node.
 */
export function acceptProposal(
  node: RequestTarget,
  { command, timeoutMs, settle, caller, waiter, onlyInTerm, revealsIndex }: CommandRequest,
): Proposal {
  const since = node.running?.driver.proposalMoment ?? { time: node.clock.now() };
  const copy = command instanceof Uint8Array ? node.proposals.copy(command) : command;
  return add(
    node,
    new Proposal({
      entryType: "command",
      caller,
      command: copy,
      since,
      timeout: micros(timeoutMs),
      settle,
      waiter,
      onlyInTerm,
      revealsIndex,
    }),
  );
}

/** Submits a session request. The session has already checked its size and deadline. */
export function submitSessionRequest(
  node: RequestTarget,
  request: Command,
  expiry: Moment,
  settle: SettleProposal,
  caller: string,
  revealsIndex = true,
): GiveUp | null {
  const refusal = recordRefusal(node, refuseIfStopped(node) ?? refuseIfOutdated(node) ?? refuseOverload(node, request, caller));
  if (refusal !== null) return settleNow(settle, refusal);
  const proposal = add(
    node,
    new Proposal({ entryType: "session", caller, command: request, since: expiry, timeout: 0, settle, revealsIndex }),
  );
  return (code) => node.proposals.abandon(proposal, code);
}

/** Records a refusal in the metrics. */
export function recordRefusal({ proposals }: RequestTarget, refusal: RaftError | null): RaftError | null {
  if (refusal !== null) proposals.meters.failed(refusal);
  return refusal;
}

function add(node: RequestTarget, proposal: Proposal): Proposal {
  node.proposals.add(proposal);
  if (node.running !== null) node.running.driver.schedule();
  else expireWithoutDriver(node, node.isNonMember && proposal.onlyInTerm !== 0 ? node.clock.now() : expiryOf(proposal));
  return proposal;
}

/** Settles with the state machine, at a moment when it satisfies the requested consistency. */
export function submitRead<Machine extends StateMachine>(
  node: RequestTarget<Machine>,
  consistency: Exclude<Consistency, "lease">,
  timeoutMs: number | undefined,
  settle: Settle<Machine>,
  query?: LimitedQuery,
): (() => void) | null {
  const { running, reads, options } = node;
  const isStale = consistency === "stale";
  const wanted = isStale ? 0 : consistency === "linearizable" ? null : consistency.atLeast;
  const refusal = refuseIfStopped(node) ?? checkTimeout(timeoutMs);
  if (refusal !== null) return settleNow(settle, refusal);
  if (isStale && running === null && !node.isNonMember) return settleNow(settle, notBootstrapped(node));
  const standing =
    typeof consistency === "string" ? undefined : (consistency as { readonly [WHILE_STANDING]?: Standing })[WHILE_STANDING];
  const needsNoEntry = wanted !== null && standing === undefined && wanted <= (running?.raft.lastApplied ?? 0);
  // This state is empty or frozen. Other reads wait, because the host may be about to be added.
  if (needsNoEntry && node.isNonMember) return settleNow(settle, withoutReplica(notExecuted("notLeader", NO_REPLICA)));
  // With a full disk a sole voter cannot persist its vote, and so cannot commit its log. What it has applied stays readable.
  const replayIndex = running === null || running.driver.outOfSpace !== null ? 0 : running.replayIndex;
  const atLeast = wanted === null ? null : Math.max(wanted, replayIndex);
  // While a batch is partly applied, the state is inconsistent, so all reads wait for the batch to finish. A query with a
  // time limit always waits for the next turn, in which concurrent queries share a slice.
  const canReadNow = running !== null && !running.runner.isBusy && query === undefined;
  if (canReadNow && atLeast !== null && atLeast <= running.raft.lastApplied)
    return settleNow(settle, null, running.runner.machine);
  if (reads.count >= options.maxPendingReads)
    return settleNow(
      settle,
      notExecuted("overloaded", `${reads.count} reads are already pending (maxPendingReads): try again shortly`),
    );
  let cancelTimer: (() => void) | undefined;
  const read: Read = {
    since: running?.driver.proposalMoment ?? { time: node.clock.now() },
    timeout: micros(timeoutMs),
    settled: false,
    query,
    isDue: standing === undefined ? undefined : () => read.settled || currentStanding(node) !== standing,
    settle(error) {
      cancelTimer?.();
      const started = node.running;
      if (error?.code === "timeout" && node.isNonMember) settle(withoutReplica(error), null);
      else if (error !== null || started === null) settle(error ?? unexplained(), null);
      else settle(null, started.runner.machine);
    },
  };
  reads.add(read, atLeast);
  if (running === null) cancelTimer = expireWithoutDriver(node, expiryOf(read));
  else running.driver.schedule();
  return () => reads.settle(read, notExecuted("aborted", "the signal was aborted before the read was confirmed"));
}

function currentStanding({ state, running }: RequestTarget): Standing {
  return standingOf({ state, role: running?.raft.role ?? "follower", currentTerm: running?.raft.currentTerm ?? 0 });
}

/** The result of a query. */
export interface QueryResult<T> {
  readonly value: T;
}

export type Query<Machine, T> = (machine: Machine, stopwatch?: Stopwatch) => T;

/**
 * Runs a query against the state machine. A lease read needs no round trip, but checks the lease both before and after the query.
 * If the lease has expired by then, the read is repeated with ReadIndex.
 */
export function submitQuery<Machine extends StateMachine, T>(
  node: RequestTarget<Machine>,
  consistency: Consistency,
  timeoutMs: number | undefined,
  query: Query<Machine, T>,
  settle: Settle<QueryResult<T>>,
  timeLimit?: ReadOptions["timeLimit"],
): (() => void) | null {
  if (consistency !== "lease") return readAndQuery(node, consistency, timeoutMs, query, settle, timeLimit);
  // A replica adopts the cluster ID of a restored directory, so only its own option proves that its peers have the same timeouts.
  const mayLease = node.options.leases || node.options.discovered === undefined;
  const index = mayLease ? (node.running?.driver.readByLease() ?? null) : null;
  if (index === null) return readAndQuery(node, "linearizable", timeoutMs, query, settle, timeLimit);
  let giveUp: (() => void) | null = null;
  const startedAt = node.clock.now();
  let isOver = false;
  const checkLease: Settle<QueryResult<T>> = (error, result) => {
    isOver = true;
    if (result === null || node.running?.driver.leaseHolds() === true) return settle(error, result);
    const leftMs = (timeoutMs ?? DEFAULT_TIMEOUT_MS) - (node.clock.now() - startedAt) / 1000;
    giveUp = readAndQuery(node, "linearizable", Math.max(1, leftMs), query, settle, timeLimit);
  };
  const waiting = readAndQuery(node, { atLeast: index }, timeoutMs, query, checkLease, timeLimit);
  if (!isOver) giveUp = waiting;
  return giveUp === null ? null : () => giveUp?.();
}

function readAndQuery<Machine extends StateMachine, T>(
  node: RequestTarget<Machine>,
  consistency: Exclude<Consistency, "lease">,
  timeoutMs: number | undefined,
  query: Query<Machine, T>,
  settle: Settle<QueryResult<T>>,
  timeLimit: ReadOptions["timeLimit"],
): (() => void) | null {
  let result: QueryResult<T> | RaftError | null = null;
  const finish: Settle<Machine> = (error, machine) => {
    const outcome = error ?? refuseIfOutdated(node) ?? result ?? runQuery(node, query, machine as Machine);
    if (outcome instanceof RaftError) settle(outcome, null);
    else settle(null, outcome);
  };
  const limit = timeLimit === undefined ? null : sliceLimitOf(timeLimit, node.running?.raft, node.options);
  if (timeLimit === undefined || limit === null || limit.ms === Number.POSITIVE_INFINITY)
    return submitRead(node, consistency, timeoutMs, finish);
  return submitRead(node, consistency, timeoutMs, finish, {
    limit,
    name: () => timeLimit.name(),
    run(stopwatch) {
      if (node.running !== null && refuseIfOutdated(node) === null)
        result = runQuery(node, query, node.running.runner.machine, stopwatch);
    },
  });
}

/** Discards the outcome of a query that has touched what a pending migration may change. */
function runQuery<Machine extends StateMachine, T>(
  { executor, running }: RequestTarget<Machine>,
  query: Query<Machine, T>,
  machine: Machine,
  stopwatch?: Stopwatch,
): QueryResult<T> | RaftError {
  if (executor === null) return { value: query(machine, stopwatch) };
  const { refusedReads } = executor;
  try {
    const value = query(machine, stopwatch);
    if (executor.refusedReads === refusedReads) return { value };
  } catch (error) {
    if (executor.refusedReads === refusedReads) throw error;
  }
  const failure = running?.versions?.migrationFailure ?? null;
  return failure === null ? migrationPending(executor.nextMigration) : migrationFailed(failure);
}

const MAX_TRANSFERS = 64;

/** Requests a leadership transfer to the named member, or to the best voter. The result is the new leader's name. */
export function submitTransfer(
  node: RequestTarget,
  to: string | null,
  timeoutMs: number | undefined,
  settle: Settle<string>,
): (() => void) | null {
  const { running, transfers } = node;
  const refusal = refuseIfStopped(node);
  const target = running?.raft.configuration.members.find(({ name }) => name === to)?.id ?? null;
  if (refusal !== null) return settleNow(settle, refusal);
  if (running === null || running.raft.leaderId === null)
    return settleNow(settle, redirected(node, transferRefused("notLeader")));
  if (to !== null && target === null) return settleNow(settle, transferRefused("unknownTarget"));
  if (to !== null && target === running.raft.leaderId) return settleNow(settle, null, to);
  if (transfers.count >= MAX_TRANSFERS) return settleNow(settle, transferRefused("transferInProgress"));
  const request: PendingTransfer = {
    to: target,
    expiresAt: deadline(node, timeoutMs),
    settle: (error, leader) => settle(error, leader === null ? null : memberName(leader)),
  };
  running.driver.transfer(request);
  return () => transfers.abandon(request);
}

/** `submitChange` for one node. */
export type SubmitChange = (
  wanted: WantedChange,
  options: SubmitChangeOptions,
  settle: Settle<MembershipResult>,
) => GiveUp | null;

/** Requests a membership change. Abandoning the request stops the wait, but not the change. */
export function submitChange(
  node: RequestTarget,
  wanted: WantedChange,
  options: SubmitChangeOptions,
  settle: Settle<MembershipResult>,
): GiveUp | null {
  const membership = node.running?.membership ?? null;
  const refusal = refuseIfStopped(node) ?? checkChange(wanted);
  if (refusal !== null) return settleNow(settle, refusal);
  if (membership === null)
    return settleNow(settle, redirected(node, node.isNonMember ? refusalWithoutCore(wanted) : notBootstrapped(node)));
  const finish: typeof settle = (error, result) => settle(error && redirected(node, error), result);
  return membership.submit(wanted, options, finish);
}

/** A host without a replica knows neither the leader nor the members, so those refusals would mislead. */
function redirected({ isNonMember }: RequestTarget, error: RaftError): RaftError {
  const { code, outcome } = error;
  return isNonMember && (code === "notLeader" || code === "unknownMember")
    ? withoutReplica({ code, outcome, message: NO_REPLICA })
    : error;
}

function notBootstrapped({ obstacle }: RequestTarget): RaftError {
  return notExecuted("notLeader", `the cluster is not bootstrapped yet: ${obstacle ?? "start all initial members"}`);
}

/** Validates the names, addresses and incarnations in a change. */
function checkChange(wanted: WantedChange): RaftError | null {
  try {
    if (wanted.kind === "readdress") {
      checkAddress("address", wanted.address);
      checkReachable("address", wanted.address);
    }
    if (wanted.kind !== "members") return null;
    for (const { name, address, incarnation } of [...(wanted.add ?? []), ...(wanted.addLearners ?? [])]) {
      if (name !== undefined) checkName("name", name);
      checkAddress("address", address, `of ${name ?? "the new member"}`);
      checkReachable("address", address, `of ${name ?? "the new member"}`);
      if (name === undefined) checkName("name", address);
      if (incarnation !== undefined && !(typeof incarnation === "string" && /^[0-9a-f]{16}$/.test(incarnation)))
        return invalid(`incarnation is ${shown(incarnation)}: it must be 16 hexadecimal digits, as shown by status()`);
    }
    return null;
  } catch (error) {
    if (error instanceof RaftError) return error;
    throw error;
  }
}

/** Enforces a deadline while there is no driver: during bootstrap, or in a group that a host has not opened. Returns its cancellation. */
function expireWithoutDriver(node: RequestTarget, at: Micros): () => void {
  const { clock, proposals, reads, timers } = node;
  const timer = timers.create();
  timer.startAt(at, () => {
    const now = clock.now();
    if (node.running === null && node.isNonMember) proposals.refuseOtherTerms(0);
    proposals.expire(now);
    reads.expire(now, () => readTimedOut(node.obstacle));
  });
  return () => timer.cancel();
}

/** Enforces the deadlines of the calls that a driver has left behind, until they have ended, or the node has a driver again. */
export function expireLeftovers(node: RequestTarget): void {
  const { proposals, reads, timers } = node;
  if (node.running !== null || proposals.count + reads.count === 0) return;
  const at = Math.min(proposals.nextExpiry, reads.nextExpiry);
  expireWithoutDriver(node, at);
  timers.create().startAt(at + 1, () => expireLeftovers(node));
}

/** Why this node cannot accept requests, or null if it can. */
export function refuseIfStopped(node: RequestTarget): RaftError | null {
  if (node.isUp && !node.isHostClosing) return null;
  if (node.removal !== null) return node.removal;
  const { state } = node;
  if (state === "closed" || node.isHostClosing) return notExecuted("closed", "the node is closed");
  if (state === "removed") return notExecuted("removed", node.failure ?? "this member was removed", { leader: node.leader() });
  if (state === "failed")
    return notExecuted("failed", `the node has failed: ${node.failure ?? "unknown reason"}`, {
      leader: node.leader(),
      cause: node.failureCause,
    });
  return null;
}

/** Code that was not written for the state would misread it, and misinterpret the results of commands. */
function refuseIfOutdated(node: RequestTarget): RaftError | null {
  const { refusal } = node;
  return refusal === null ? null : notExecuted("outdated", refusal);
}

export function refuseSize({ options }: Pick<GroupContext, "options">, command: Command): RaftError | null {
  if (!(command instanceof Uint8Array || command instanceof TypedCall))
    return invalid(`the command is ${shown(command)}: it must be a Uint8Array, like new TextEncoder().encode("text")`);
  if (command.length > options.maxEntryBytes) {
    return notExecuted(
      "tooLarge",
      `the command has ${command.length} bytes, more than maxEntryBytes (${options.maxEntryBytes}): split it, or raise maxEntryBytes on every node`,
    );
  }
  return null;
}

function refuseOverload({ options, proposals, running }: RequestTarget, command: Command, caller: string): RaftError | null {
  const lag = running?.driver.applyLag ?? 0;
  if (lag > options.maxApplyLag) {
    const message = `the state machine is ${lag} commands behind the commit index (maxApplyLag): try again shortly`;
    return notExecuted("overloaded", message, { reason: "applyLag" });
  }
  if (isUrgent(caller) && command.length > 0 && proposals.heldBy(caller).bytes + command.length <= URGENT_BYTES) return null;
  if (proposals.count >= options.maxPendingProposals)
    return notExecuted("overloaded", `${proposals.count} commands are already pending (maxPendingProposals): try again shortly`);
  if (proposals.count > 0 && proposals.bytes + command.length > options.maxPendingBytes)
    return notExecuted(
      "overloaded",
      `${proposals.bytes} bytes of commands are already pending (maxPendingBytes): try again shortly`,
    );
  if (caller === "") return null;
  // A named caller may use only as much capacity as is still free, so one that floods the node leaves space for the others.
  const { count, bytes } = proposals.heldBy(caller);
  const leavesCapacity =
    count <= options.maxPendingProposals - proposals.count && bytes <= options.maxPendingBytes - proposals.bytes;
  if (count === 0 || leavesCapacity) return null;
  return notExecuted(
    "overloaded",
    `${count} commands (${bytes} bytes) of this caller are already pending, which is its share of the capacity: try again shortly`,
  );
}

/** The caller and the timeout of a routed call come from another host, so `optionsOf` has not seen them. */
function checkCaller(caller: string): RaftError | null {
  return CALLER.accepts(caller) ? null : invalidValue("caller", caller, `it must be ${CALLER.values}`);
}

function checkTimeout(timeoutMs: number | undefined): RaftError | null {
  if (timeoutMs === undefined || TIMEOUT.accepts(timeoutMs)) return null;
  return invalidValue("timeoutMs", timeoutMs, `it must be ${TIMEOUT.values}`);
}

export function deadline({ clock }: Pick<GroupContext, "clock">, timeoutMs: number | undefined): number {
  return clock.now() + micros(timeoutMs);
}

export function micros(timeoutMs: number | undefined): Micros {
  return Math.round((timeoutMs ?? DEFAULT_TIMEOUT_MS) * 1000);
}
