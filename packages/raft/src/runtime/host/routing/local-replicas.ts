/**
 * Runs routed requests on this host's replicas, for its own callers and for other hosts alike, so that both get the same results
 * and errors. It never routes a request further. What a replica cannot serve is refused or given back as `not-executed`.
 */

import { invariant } from "../../../core/invariants.js";
import type { Micros } from "../../../core/types.js";
import { RaftError } from "../../api/errors.js";
import { missingCode, type NamedCalls, namedCallsOf, watchDigestOf } from "../../api/named-calls.js";
import type { ProposeResult } from "../../api/node.js";
import type { Stopwatch } from "../../api/time-limit.js";
import { bytesOf, type Command } from "../../api/typed-call.js";
import type { Group } from "../../group/group.js";
import { groupRemoved, notExecuted, unexplained } from "../../group/outcomes.js";
import type { Proposal, SettleProposal } from "../../group/proposals/proposal.js";
import { acceptProposal, asProposed, refuseProposal, submitQuery } from "../../group/requests.js";
import { type Linked, LinkedList } from "../../linked-list.js";
import { decodeBuiltInQuery, encodeBuiltInResult } from "../../wire/built-in-calls.js";
import { addressOf } from "../../wire/object-calls.js";
import type { RoutedRequest, Seen } from "../../wire/routed-notes.js";
import { electionTimeouts, type HostView, isRemoved, listOf } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupRecord } from "../list/group-record.js";
import { inspectGroup, isInspection } from "./inspection.js";
import { ObjectWatches } from "./object-watches.js";
import { mayServe } from "./rules.js";

/** Called once. With neither an error nor a result, the result of a held query has not changed. */
export type Reply = (error: RaftError | null, result: ProposeResult | null) => void;

/** A command of this host may not be encoded yet. */
export type ServedRequest = Omit<RoutedRequest, "message"> & { readonly message: Command };

/** A request in progress. It copies the request's fields, so that the request literal can die young (see `Proposal`). */
export class Serving implements Linked<Serving> {
  readonly group: number;
  readonly operation: RoutedRequest["operation"];
  readonly revealsIndex: boolean;
  readonly message: Command;
  readonly caller: string;
  readonly seen: Seen | null;
  readonly expiresAt: Micros;
  readonly reply: Reply;
  /** The last tick at which its replica was healthy. */
  healthyAt: Micros;
  /** Null until the replica has opened. */
  node: Group | null = null;
  /** Its command, or the barrier of its query. */
  proposal: Proposal | null = null;
  abandonRead: (() => void) | null = null;
  previous: Serving | null = null;
  next: Serving | null = null;

  constructor(request: ServedRequest, now: Micros, timeout: Micros, reply: Reply) {
    this.group = request.group;
    this.operation = request.operation;
    this.revealsIndex = request.hidesIndex !== true;
    this.message = request.message;
    this.caller = request.caller;
    this.seen = request.seen;
    this.expiresAt = now + timeout;
    this.reply = reply;
    this.healthyAt = now;
  }
}

/** Whether the request is a command that may be in a leader's log. */
export function hasReachedLeader({ operation, proposal }: Serving): boolean {
  return operation === "command" && proposal !== null && proposal.state !== "waiting";
}

export interface ReplicaView extends HostView {
  /** Whether this host has no replica of a listed group, and is not about to open one. */
  isForeign(record: GroupRecord): boolean;
}

export class LocalReplicas {
  readonly #host: ReplicaView;
  readonly #pending = new LinkedList<Serving>();
  /** The pending requests whose group has not opened here yet, by group. */
  readonly #early = new Map<number, Set<Serving>>();
  readonly #watches = new ObjectWatches();
  #isClosing = false;

  constructor(host: ReplicaView) {
    this.#host = host;
    host.root.whenStopped.add(() => this.close());
  }

  /** Refuses all requests that have not reached a replica. */
  close(): void {
    this.#isClosing = true;
    this.review(this.#host.root);
  }

  /** The reply can come before this returns. */
  serve(serving: Serving, now: Micros): void {
    this.#pending.add(serving);
    this.#begin(serving, now);
  }

  /** Ends a request with this error, unless it may have taken effect. */
  giveBack(serving: Serving, error: RaftError): void {
    const { node, proposal, abandonRead } = serving;
    if (hasReachedLeader(serving) || !this.#pending.remove(serving)) return;
    if (proposal !== null && proposal.state !== "settled") node?.proposals.abandon(proposal, "aborted");
    abandonRead?.();
    this.#forgetEarly(serving);
    serving.reply(error, null);
  }

  /** Called after each turn of a group. A turn of group 0 can change the list. */
  review(group: Group): void {
    this.#watches.review();
    if (this.#early.size === 0) return;
    const sets = group === this.#host.root ? [...this.#early.values()] : [this.#early.get(group.number) ?? []];
    for (const early of sets) for (const serving of early) this.#begin(serving, group.clock.now());
  }

  /**
   * Called once per heartbeat interval. A healthy replica keeps its requests, however long they wait: in an
   * overload, another host would only put them at the end of its own queue.
   */
  tick(now: Micros): void {
    this.#watches.tick(now);
    const patience = electionTimeouts(this.#host.root, TIMEOUTS.routePatience);
    for (const serving of this.#pending.remaining()) {
      const { node } = serving;
      if (node !== null && !isVoting(node)) this.giveBack(serving, notAVoter());
      else if (node !== null && isHealthy(node)) serving.healthyAt = now;
      else if (now - serving.healthyAt >= patience) this.giveBack(serving, node === null ? notOpen() : withoutLeader(node));
    }
  }

  #begin(serving: Serving, now: Micros): void {
    const { group, operation, message, seen, expiresAt } = serving;
    const node = this.#replicaFor(serving);
    if (node === "opening") return void this.#early.getOrInsertComputed(group, () => new Set()).add(serving);
    this.#forgetEarly(serving);
    if (node instanceof RaftError) return this.#finish(serving, node, null);
    invariant(serving.node === null, "a routed request reaches one replica, once", node.name ?? "");
    serving.node = node;
    if (operation === "command") this.#propose(serving, node, asProposed(node, message), expiresAt - now, this.#settleCommand);
    else if (isForHost(bytesOf(message))) this.#inspect(serving, node, expiresAt - now);
    else this.#query(serving, node, seen?.index ?? null, true);
  }

  #replicaFor({ group, operation, message }: Serving): Group | RaftError | "opening" {
    const host = this.#host;
    if (isRemoved(host.root, group)) return groupRemoved("");
    if (this.#isClosing) return notExecuted("closed", "it is closing");
    const node = host.nodeOf(group);
    if (node === undefined) return this.#withoutNode(group);
    if (node.hasStopped) return notExecuted("failed", `its replica has stopped: ${node.failure ?? "it was closed"}`);
    if (node.running === null) return "opening";
    if (!isVoting(node)) return notAVoter();
    const { machine, isDropped } = node.running.runner;
    if (isDropped) return notExecuted("notLeader", "its replica is restoring a snapshot");
    if (operation === "query" && isForHost(bytesOf(message))) return node;
    return missingCode(namedCallsOf(machine), operation, message) ?? node;
  }

  #withoutNode(group: number): RaftError | "opening" {
    const failure = this.#host.startFailureOf(group);
    if (failure !== null) return notExecuted("failed", `it cannot start its replica: ${failure}`);
    const list = listOf(this.#host.root);
    const record = list === "notStarted" ? undefined : list.get(group);
    return record !== undefined && this.#host.isForeign(record) ? notAVoter() : "opening";
  }

  #propose(serving: Serving, node: Group, command: Command, timeout: Micros, settle: SettleProposal): void {
    const { caller, revealsIndex } = serving;
    const timeoutMs = Math.max(1, timeout) / 1000;
    const refusal = refuseProposal(node, command, timeoutMs, caller);
    if (refusal !== null) this.#finish(serving, refusal, null);
    else
      serving.proposal = acceptProposal(node, {
        command,
        timeoutMs,
        settle,
        caller,
        waiter: serving,
        onlyInTerm: 0,
        revealsIndex,
      });
  }

  /** A versioned leader logs some refusals as results. As errors, they let the caller try again. */
  readonly #settleCommand: SettleProposal = (error, result, _reply, waiter) => {
    const serving = waiter as Serving;
    const refusal = result === null ? (error ?? unexplained()) : (serving.node?.proposals.refusalIn?.(result.result) ?? null);
    this.#finish(serving, refusal, refusal === null ? result : null);
  };

  #inspect(serving: Serving, node: Group, timeout: Micros): void {
    const run = (machine: object): ProposeResult => ({
      result: serveForHost(node, machine, bytesOf(serving.message)),
      index: 0,
      term: 0,
    });
    serving.abandonRead = submitQuery(node, "linearizable", Math.max(1, timeout) / 1000, run, (error, outcome) =>
      this.#finish(serving, error, outcome?.value ?? null),
    );
  }

  /** Runs a query once `atLeast` is applied, or linearizably. A held query runs again after every change. */
  #query(serving: Serving, node: Group, atLeast: number | null, mayNeedBarrier: boolean): void {
    const { seen } = serving;
    const message = bytesOf(serving.message);
    const { running } = node;
    const calls = running === null ? undefined : namedCallsOf(running.runner.machine);
    if (running === null || calls === undefined) return this.#finish(serving, notOpen(), null);
    let hasStarted = false;
    const run = (machine: object, stopwatch?: Stopwatch): ProposeResult | { readonly barrier: Uint8Array } => {
      hasStarted = true;
      const barrier = mayNeedBarrier ? calls.barrierOf(machine, message) : null;
      if (barrier !== null) return { barrier };
      const result = calls.query(machine, message, stopwatch, this.#host.root);
      return { result, index: running.raft.lastApplied, term: node.kind === undefined ? 0 : calls.idOf(machine, message) };
    };
    const settle = (error: RaftError | null, outcome: { readonly value: ReturnType<typeof run> } | null): void => {
      if (!this.#pending.has(serving)) return;
      if (outcome !== null) return this.#follow(serving, node, calls, outcome.value);
      // An overrun has the same code as the end of a hold.
      if (seen === null || hasStarted || error?.code !== "timeout") return this.#finish(serving, error ?? unexplained(), null);
      this.#finish(
        serving,
        running.raft.lastApplied < seen.index ? notExecuted("notLeader", "its replica is lagging") : null,
        null,
      );
    };
    const timeoutMs = Math.max(1, serving.expiresAt - node.clock.now()) / 1000;
    const consistency = atLeast === null ? "linearizable" : { atLeast };
    // A read that is settled at once may already have started the next one.
    const abandon = submitQuery(node, consistency, timeoutMs, run, settle, calls.timeLimitOf(message));
    if (abandon !== null) serving.abandonRead = abandon;
  }

  #follow(serving: Serving, node: Group, calls: NamedCalls, outcome: ProposeResult | { readonly barrier: Uint8Array }): void {
    const { seen } = serving;
    const left = serving.expiresAt - node.clock.now();
    if ("barrier" in outcome)
      return this.#propose(serving, node, outcome.barrier, left, (error, result) => {
        if (!this.#pending.has(serving)) return;
        const refusal = result === null ? (error ?? unexplained()) : (node.proposals.refusalIn?.(result.result) ?? null);
        if (refusal === null) this.#query(serving, node, result?.index ?? null, false);
        else this.#finish(serving, asFailedRead(refusal), null);
      });
    if (seen === null || watchDigestOf(calls, outcome.result, outcome.term) !== seen.digest) this.#finish(serving, null, outcome);
    else if (left <= 0) this.#finish(serving, null, null);
    else if (this.#holdForObject(serving, node, outcome.index)) return;
    // Held queries must leave room for the group's reads. A watch beyond that polls, after a pause.
    else if (2 * node.reads.count >= node.options.maxPendingReads) this.#finish(serving, tooManyHeld(), null);
    else this.#query(serving, node, outcome.index + 1, true);
  }

  /** Returns false unless the query is for an object in a shard, and has seen the latest state. */
  #holdForObject(serving: Serving, node: Group, index: number): boolean {
    const object = addressOf(serving.message)?.object;
    if (object === undefined || node.running?.raft.lastApplied !== index) return false;
    serving.abandonRead = this.#watches.hold(node, object, serving.expiresAt, (hasChanged) =>
      hasChanged ? this.#query(serving, node, index, true) : this.#finish(serving, null, null),
    );
    return serving.abandonRead !== null;
  }

  #finish(serving: Serving, error: RaftError | null, result: ProposeResult | null): void {
    if (this.#pending.remove(serving)) serving.reply(error, result);
  }

  #forgetEarly(serving: Serving): void {
    const early = this.#early.get(serving.group);
    if (early?.delete(serving) === true && early.size === 0) this.#early.delete(serving.group);
  }
}

/** The host serves these queries itself, so they work with every kind of state machine. */
function isForHost(message: Uint8Array): boolean {
  return decodeBuiltInQuery(message)?.kind === "pendingEvents" || isInspection(message);
}

function serveForHost(node: Group, machine: object, message: Uint8Array): Uint8Array {
  const query = decodeBuiltInQuery(message);
  if (query?.kind !== "pendingEvents") return inspectGroup(node, machine, message);
  const { executor } = node;
  return encodeBuiltInResult(executor === null ? [] : (executor.pendingEvents?.(query.keys) ?? query.keys));
}

function isVoting({ running }: Group): boolean {
  const raft = running?.raft;
  return raft !== undefined && !raft.isDismissed && !raft.isBehindTombstone && mayServe(raft.configuration, raft.id, raft.role);
}

/** Whether a replica can make progress: it is connected to a leader, and its disk responds. */
export function isHealthy({ running, hostProcess, health }: Group): boolean {
  const leader = running?.raft.leaderId ?? null;
  return leader !== null && (leader === running?.raft.id || !hostProcess.isDown(leader)) && health.stall === null;
}

/** The barrier changes nothing, so its outcome does not matter to the caller. */
function asFailedRead({ code, message, outcome, retry, reason }: RaftError): RaftError {
  const isUnknown = outcome === "unknown" && reason === undefined;
  return new RaftError(isUnknown ? "notLeader" : code, message, { outcome: "not-executed", retry, reason });
}

function notAVoter(): RaftError {
  return notExecuted("notLeader", "it is not a voter of the group, or is leaving it");
}

function tooManyHeld(): RaftError {
  return notExecuted("overloaded", "its replica holds too many watches (maxPendingReads)");
}

function notOpen(): RaftError {
  return notExecuted("notLeader", "it has not opened the group yet");
}

function withoutLeader({ obstacle }: Group): RaftError {
  return notExecuted("notLeader", obstacle ?? "its replica has no leader");
}
