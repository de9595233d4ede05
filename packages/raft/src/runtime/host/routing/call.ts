/**
 * One routed call. It finds its group's number once, and then makes attempts, one host at a time, until one ends it (rules.ts). When
 * no candidate is left, it asks the locator, pauses, and begins another round.
 *
 * A command has at most one attempt that may take effect, and the outcome of its error is that of this attempt.
 */

import { invariant } from "../../../core/invariants.js";
import type { MemberId, Micros } from "../../../core/types.js";
import { RaftError, type RaftErrorCode } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import type { ProposeResult } from "../../api/node.js";
import type { KindHooks } from "../../api/object-kinds.js";
import type { ErrorReason } from "../../api/structured-error.js";
import { bytesOf, type Command } from "../../api/typed-call.js";
import {
  type GiveUp,
  groupRemoved,
  notExecuted,
  type Settle,
  unexplained,
  unknownOutcome,
  WHO_IS_UP,
} from "../../group/outcomes.js";
import { submitRead } from "../../group/requests.js";
import type { Linked } from "../../linked-list.js";
import { memberName } from "../../member-id.js";
import type { AbortableCall } from "../../process/abortable-call.js";
import { startCall } from "../../process/abortable-call.js";
import type { Task } from "../../task.js";
import type { Timer, Timers } from "../../timers.js";
import { decodeBuiltInCommand } from "../../wire/built-in-calls.js";
import { addressed, MISSING } from "../../wire/object-calls.js";
import type { RoutedError, RoutedReply, RoutedRequest, Seen } from "../../wire/routed-notes.js";
import { electionTimeouts, isRemoved, listOf, ownIdOf, type Root, started } from "../common/host-view.js";
import { awaitRestore } from "../common/restore-waits.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupName, GroupRecord } from "../list/group-record.js";
import { nameOfObject, noSuchObject, type ObjectName, objectNamed } from "../list/object-names.js";
import type { GroupLocator } from "../locating/group-locator.js";
import { type Found, listedHomeOf } from "../objects/object-finder.js";
import type { Attempt, AttemptOwner, Attempts } from "./attempts.js";
import type { Candidates } from "./candidates.js";
import { routedErrorOf } from "./incoming-calls.js";
import { hasReachedLeader, type LocalReplicas, type ServedRequest, Serving } from "./local-replicas.js";
import { afterSilence, type CallKind, chooseHost, mayRetry, pauseAfter } from "./rules.js";

/** The serving host gets this much less time, at most, so that its own error arrives before the caller's deadline. */
const REPLY_MICROS = 100_000;
const NOBODY: ReadonlySet<MemberId> = new Set();
const NO_VOTERS = "all voters of the group have been removed from the cluster";
const CAUSES = {
  aborted: "the signal was aborted",
  timeout: "timeoutMs elapsed",
  closed: "this host was closed",
  failed: "this host has failed",
  removed: "this host was removed",
};
const WHY_NOT = { down: "it is down", closing: "it is closing" };

export interface CallParts {
  readonly root: Root;
  readonly timers: Timers;
  readonly locator: GroupLocator;
  readonly candidates: Candidates;
  readonly attempts: Attempts;
  readonly replicas: LocalReplicas;
  readonly kinds: ReadonlyMap<string, Pick<KindHooks, "rejectionIn">>;
  /** The group of a call, or the shard of its object, unless only a linearizable read of the list can tell. */
  readonly knownHome: (target: GroupName) => GroupRecord | null;
  /** Finds an object that is not known, and creates it for a command (../objects/object-finder.ts). */
  readonly findObject: (object: ObjectName, command: Uint8Array | null, expiresAt: Micros, settle: Settle<Found>) => GiveUp;
  /** Called once for each call. */
  readonly ended: (call: Call, error: RaftError | null, result: ProposeResult | null) => void;
}

export interface CallRequest {
  readonly name: string;
  /** Present for a call through `host.objects`. */
  readonly kind?: string | undefined;
  readonly operation: RoutedRequest["operation"];
  readonly hidesIndex?: boolean;
  readonly message: Command;
  readonly caller: string;
  readonly timeoutMs: number | undefined;
  /** True for a call of the host's own, which says nothing about the program's. */
  readonly isInternal?: boolean;
  /** True for every query of a watch. */
  readonly isOfWatch?: boolean;
  /** What the previous query of the watch has found. With it, the call is held until the result differs, and has no deadline. */
  readonly previous?: Previous | undefined;
}

export interface Previous {
  readonly record: GroupRecord;
  /** The ID of the object, or 0. */
  readonly id: number;
  readonly seen: Seen;
  /** Identifies the query and its arguments (shared-watches.ts). */
  readonly queryDigest: string;
}

export class Call implements AttemptOwner, Linked<Call> {
  readonly request: CallRequest;
  readonly settle: (error: RaftError | null, result: ProposeResult | null, record: GroupRecord | null) => void;
  /** The group that has been asked last, or is asked first. */
  record: GroupRecord | null;
  /** Whose quota it counts toward. The objects of a shard share one, because they share a quorum. */
  readonly holder: string;
  previous: Call | null = null;
  next: Call | null = null;
  readonly #parts: CallParts;
  readonly #kind: CallKind;
  readonly #expiresAt: Micros;
  #isSettled = false;
  #local: Serving | null = null;
  #remote: Attempt | null = null;
  /** The attempts that a query has moved on from. They may only be slow, so their results still count. */
  #overdue: Attempt[] | null = null;
  #tried = NOBODY;
  #located: readonly string[] | null = null;
  #round = 0;
  #expiredWaits = 0;
  /** The latest reason why each host has not served the call, by name. */
  #obstacles: Map<string, string> | null = null;
  /** Why the locator has found no voter. */
  #notLocated: string | null = null;
  /** Most commands never need this timer: the local replica has its own timer, and another host replies long before the deadline. */
  #deadline: Timer | null = null;
  /** Ends a pause, or the patience with an attempt. */
  #stepTimer: Timer | null = null;
  #abandonLookup: (() => void) | null = null;

  constructor(parts: CallParts, request: CallRequest, record: GroupRecord | null, expiresAt: Micros, settle: Call["settle"]) {
    this.record = record;
    this.holder = record?.name ?? request.name;
    this.#parts = parts;
    this.request = request;
    this.#kind = request.previous === undefined ? request.operation : "watch";
    this.#expiresAt = expiresAt;
    this.settle = settle;
  }

  start(now: Micros): void {
    const { name, kind } = this.request;
    if (this.record !== null) this.#next(this.record, now);
    else if (kind !== undefined) this.#findObject({ name, kind });
    else this.#findGroup(true);
  }

  /** The name of an object in a shard leads to that shard, unless a group has it. */
  #findGroup(mayBeObject: boolean): void {
    const { root } = this.#parts;
    const { name } = this.request;
    this.#lookUp((group) => {
      [this.#tried, this.#located] = [NOBODY, null];
      const [list, object] = [listOf(started(root)), mayBeObject ? objectNamed(name) : null];
      this.record = group ?? (object && listedHomeOf(list, object));
      if (this.record === null) this.#finish(noSuchGroup(name), null);
      else this.#next(this.record, root.clock.now());
    });
  }

  /** The search ends by the deadline, and its own error says best what it was waiting for. */
  #findObject(object: ObjectName): void {
    const { root, findObject } = this.#parts;
    const { operation, message } = this.request;
    this.#deadline?.cancel();
    this.#deadline = null;
    this.#tried = NOBODY;
    this.#located = null;
    let isOver = false;
    const giveUp = findObject(object, operation === "command" ? ifCreating(message) : null, this.#expiresAt, (error, found) => {
      isOver = true;
      this.#abandonLookup = null;
      if (this.#isSettled) return;
      if (found === null || "result" in found) return this.#finish(error, found);
      this.record = found;
      this.#next(found, root.clock.now());
    });
    if (!isOver) this.#abandonLookup = () => giveUp("aborted");
  }

  /** Reads the group list linearizably. */
  #lookUp(then: (record: GroupRecord | null) => void): void {
    const { root } = this.#parts;
    this.#startDeadline();
    this.#abandonLookup = submitRead(root, "linearizable", this.request.timeoutMs, (error, list) => {
      if (this.#isSettled) return;
      if (list?.awaitsRestore(this.request.name) === true) this.#awaitRestore(then);
      else if (list !== null) then(list.find(this.request.name));
      else if (error?.code === "timeout") this.giveUp("timeout");
      else this.#finish(error ?? unexplained(), null);
    });
  }

  /** The wait ends by the deadline, and its own error says what it was waiting for. */
  #awaitRestore(then: (record: GroupRecord | null) => void): void {
    const { root } = this.#parts;
    const { name } = this.request;
    this.#deadline?.cancel();
    this.#deadline = null;
    const wait = (call: AbortableCall): Task<void> => awaitRestore(call, root, name);
    const giveUp = startCall(root, { expiresAt: this.#expiresAt }, wait, (error) => {
      if (this.#isSettled) return;
      if (error === null) then(listOf(started(root)).find(name));
      else this.#finish(error, null);
    });
    this.#abandonLookup = () => giveUp("aborted");
  }

  /**
   * The call has not run, and its group is gone. It passes to a replacement, but to no other successor, which may belong to somebody else.
   * This host's list may have lagged, however, so only a majority of the hosts can say that there is no such group. An object is
   * identified by its name alone, so its call starts over.
   */
  #groupIsRemoved(): void {
    const { name, kind } = this.request;
    if (this.#kind === "watch") return this.#finish(groupRemoved(name), null);
    this.#stepTimer?.cancel();
    // A watch would wait for the successor to reach the index of a late result.
    for (const attempt of this.#overdue?.splice(0) ?? []) this.#parts.attempts.withdraw(attempt);
    if (kind !== undefined) return this.#findObject({ name, kind });
    if (this.record?.name !== name) return this.#findGroup(true);
    const { root } = this.#parts;
    this.#lookUp((successor) => {
      if (successor === null) return this.#finish(groupRemoved(name), null);
      if (listOf(started(root)).reservations.predecessors.get(successor) !== this.record?.group)
        return this.#finish(replaced(name), null);
      this.record = successor;
      this.#tried = NOBODY;
      this.#located = null;
      this.#next(successor, root.clock.now());
    });
  }

  /** Ends the call, with the outcome that its current attempt has by now. */
  giveUp(code: "aborted" | "timeout" | "closed" | "failed" | "removed", failure: string | null = null): void {
    if (this.#isSettled) return;
    const cause = failure === null ? CAUSES[code] : `${CAUSES[code]} (${failure})`;
    const hint = code === "timeout" ? `. ${this.#obstacle()}` : "";
    const remote = this.#remote;
    this.#remote = null;
    const wasSent =
      remote === null ? this.#local !== null && hasReachedLeader(this.#local) : this.#parts.attempts.withdraw(remote);
    const detail = { retry: code === "aborted" || code === "timeout" ? "now" : "never" } as const;
    if (afterSilence(this.#kind, wasSent) === "unknown")
      this.#finish(unknownOutcome(code, `${cause}; the command may still be executed${hint}`, detail), null);
    else this.#finish(notExecuted(code, `${cause} before any host served the call; it was not executed${hint}`, detail), null);
  }

  // ---- Attempts ----

  #next(record: GroupRecord, now: Micros): void {
    const { root, candidates } = this.#parts;
    if (isRemoved(root, record.group)) return this.#groupIsRemoved();
    if (now >= this.#expiresAt) return this.giveUp("timeout");
    const host = chooseHost(candidates.of(record, this.#located), this.#tried, candidates.stateOf);
    if (host === null) return this.#endRound(record);
    const isIdle = this.#local === null && this.#remote === null && !this.#isSettled;
    invariant(isIdle || this.#kind !== "command", "a routed command has one live attempt", record.name);
    const { name, kind, operation, hidesIndex, previous } = this.request;
    let { message, caller } = this.request;
    if (name !== record.name) {
      const object = nameOfObject(this.request);
      message = addressed(object, kind !== undefined, message);
      // A flood of calls to one object then waits in its own lane.
      caller ||= object;
    }
    const { group } = record;
    const seen = previous?.seen ?? null;
    const left = this.#kind === "watch" ? electionTimeouts(root, TIMEOUTS.watchHold) : this.#expiresAt - now;
    if (this.#kind !== "command") {
      this.#startDeadline();
      this.#limitPatience(host, left);
    }
    if (host === ownIdOf(root))
      return this.#serveLocally(host, { group, operation, hidesIndex, message, caller, seen }, now, left);
    const request = { group, operation, hidesIndex, message: bytesOf(message), caller, seen };
    this.#remote = this.#parts.attempts.send(this, host, request, now, left - Math.min(REPLY_MICROS, Math.floor(left / 10)));
    this.watchDeadline(now);
  }

  #serveLocally(own: MemberId, request: ServedRequest, now: Micros, timeout: Micros): void {
    const serving = new Serving(request, now, timeout, (error, result) => {
      if (this.#local !== serving) return;
      this.#local = null;
      this.#ended(own, error && routedErrorOf(error), result);
    });
    this.#local = serving;
    this.#parts.replicas.serve(serving, now);
    if (serving.node === null) this.#startDeadline();
  }

  /** A message can be lost with its connection, and a replica can lag. The wait doubles, so that a slow query does not pile up. */
  #limitPatience(host: MemberId, left: Micros): void {
    const patience = electionTimeouts(this.#parts.root, TIMEOUTS.routePatience);
    this.#after(this.#kind === "watch" ? left + patience : patience * 2 ** this.#expiredWaits, () => {
      this.#expiredWaits += 1;
      if (this.#remote !== null && this.#kind === "query") this.#overdue = [...(this.#overdue ?? []), this.#remote];
      else if (this.#remote !== null) this.#parts.attempts.withdraw(this.#remote);
      this.#remote = null;
      this.#dropLocal();
      this.#moveOn(host, "it has not responded");
    });
  }

  replied(attempt: Attempt, { error, result }: RoutedReply): void {
    // The result is a view of a network buffer, and becomes the caller's own.
    const own = result && { index: result.index, term: result.term, result: result.result.slice() };
    if (attempt === this.#remote) {
      this.#remote = null;
      this.#ended(attempt.host, error, own);
    } else if (error === null && own !== null) {
      this.#finish(null, own);
    }
  }

  lost(attempt: Attempt, wasSent: boolean): void {
    if (attempt !== this.#remote) return;
    this.#remote = null;
    if (afterSilence(this.#kind, wasSent) === "retry") this.#moveOn(attempt.host, "it stopped responding");
    else this.#finish(hostLost(attempt.host), null);
  }

  #ended(host: MemberId, given: RoutedError | null, result: ProposeResult | null): void {
    const { root } = this.#parts;
    const record = this.record as GroupRecord;
    const error = given && errorOf(given, host, this.request.name);
    if (error !== null && mayRetry(this.#kind, error)) return this.#moveOn(host, error.message);
    if (error?.reason === "groupNotFound" && error.outcome === "not-executed") return this.#groupIsRemoved();
    if (error !== null) return this.#finish(error, null);
    if (result?.result[0] === MISSING && record.kind !== undefined) return this.#objectIsMissing(record.kind, result.result);
    if (result !== null || this.#kind !== "watch") return this.#finish(result === null ? unexplained() : null, result);
    // The hold has ended without a change.
    this.#round = 0;
    this.#tried = NOBODY;
    this.#next(record, root.clock.now());
  }

  #objectIsMissing(kind: string, result: Uint8Array): void {
    const { request } = this;
    // This host's list may lack a group without a kind that has the same name.
    if (request.kind === undefined && request.name !== this.record?.name && this.#kind !== "watch") {
      this.#stepTimer?.cancel();
      return this.#findGroup(false);
    }
    const rejection = this.#parts.kinds.get(kind)?.rejectionIn(result.subarray(1));
    this.#finish(noSuchObject({ name: request.name, kind }, rejection ?? undefined), null);
  }

  #moveOn(host: MemberId, obstacle: string): void {
    this.#note(memberName(host), obstacle);
    this.#tried = new Set(this.#tried).add(host);
    this.#next(this.record as GroupRecord, this.#parts.root.clock.now());
  }

  #endRound(record: GroupRecord): void {
    const { root, candidates, locator } = this.#parts;
    for (const host of candidates.of(record, this.#located)) {
      const state = candidates.stateOf(host);
      if (state !== "up") this.#note(memberName(host), WHY_NOT[state]);
    }
    this.#startDeadline();
    this.#stepTimer?.cancel();
    locator.locate(record, true, (error, location) => {
      if (this.#isSettled) return;
      if (error?.code === "overloaded" && this.#kind !== "watch") return this.#finish(error, null);
      this.#notLocated = location?.voters.length === 0 ? NO_VOTERS : (error?.message ?? null);
      this.#located = location?.voters ?? null;
      this.#tried = NOBODY;
      this.#round += 1;
      this.#after(pauseAfter(this.#kind, this.#round - 1, electionTimeouts(root, 1)), () => this.#next(record, root.clock.now()));
    });
  }

  // ---- Time and errors ----

  #after(delay: Micros, then: () => void): void {
    this.#stepTimer ??= this.#parts.timers.create();
    this.#stepTimer.start(delay, then);
  }

  /** Called after each send and once per heartbeat interval. Starts a remote command's timer once its deadline is at most two intervals away. */
  watchDeadline(now: Micros): void {
    const lead = 2 * this.#parts.root.options.heartbeatIntervalMs * 1000;
    if (this.#remote !== null && this.#expiresAt - now <= lead) this.#startDeadline();
  }

  #startDeadline(): void {
    if (this.#deadline !== null || this.#kind === "watch" || this.#isSettled) return;
    this.#deadline = this.#parts.timers.create();
    this.#deadline.startAt(this.#expiresAt, () => this.giveUp("timeout"));
  }

  #note(subject: string, obstacle: string): void {
    this.#obstacles ??= new Map();
    this.#obstacles.set(subject, obstacle);
  }

  /** Why the call has not been served. A host that turned out not to be a voter does not matter. */
  #obstacle(): string {
    const { root } = this.#parts;
    const lines = this.#notLocated === null ? [] : [this.#notLocated];
    for (const [name, obstacle] of this.#obstacles ?? [])
      if (this.#located?.includes(name) !== false) lines.push(`Host ${name}: ${obstacle.replace(/\.$/, "")}`);
    if (lines.length > 0) return lines.join(". ");
    if (this.#remote !== null) return `Host ${memberName(this.#remote.host)} has not responded`;
    return (this.#local?.node ?? root).obstacle ?? root.hostProcess.cpu.warning ?? WHO_IS_UP;
  }

  #finish(error: RaftError | null, result: ProposeResult | null): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#deadline?.cancel();
    this.#stepTimer?.cancel();
    this.#abandonLookup?.();
    this.#dropLocal();
    if (this.#remote !== null) this.#parts.attempts.withdraw(this.#remote);
    if (this.#overdue !== null) for (const attempt of this.#overdue) this.#parts.attempts.withdraw(attempt);
    this.#parts.ended(this, error, result);
  }

  /** A command that has reached a leader continues, but nobody waits for its outcome. */
  #dropLocal(): void {
    const local = this.#local;
    this.#local = null;
    if (local !== null)
      this.#parts.replicas.giveBack(local, notExecuted("aborted", "the call has ended, or was retried on another host"));
  }
}

/** Removing an object, or one of its timers or events, creates neither the object nor its shard. */
function ifCreating(command: Command): Uint8Array | null {
  const bytes = bytesOf(command);
  const kind = decodeBuiltInCommand(bytes)?.kind;
  return kind === "discard" || kind === "remove" ? null : bytes;
}

/** A route has no other place to send the program to, and a host that has stopped must not be mistaken for the caller's own. */
function errorOf({ code, reason, message, outcome, retry }: RoutedError, host: MemberId, name: string): RaftError {
  if (reason === "groupNotFound") return groupRemoved(name, outcome);
  const hasLeft = code === "closed" || code === "failed" || code === "removed" || reason === "noReplica";
  if (outcome === "unknown" && hasLeft) return hostLost(host);
  const detail = { outcome, retry: retry === "elsewhere" ? "now" : retry, reason: (reason || undefined) as ErrorReason };
  return new RaftError(code as RaftErrorCode, message, detail);
}

function hostLost(host: MemberId): RaftError {
  const message = `the replica on ${memberName(host)} was lost while this command was in flight; it may still be executed`;
  return unknownOutcome("leadershipLost", message);
}

function replaced(name: string): RaftError {
  return notExecuted(
    "notLeader",
    `the group ${shown(name)} was removed and created again; the call was not executed: retry it to call the new group`,
  );
}

function noSuchGroup(name: string): RaftError {
  const detail = { reason: "groupNotFound", value: name } as const;
  return notExecuted("closed", `there is no group ${shown(name)}: create it with createGroup`, detail);
}
