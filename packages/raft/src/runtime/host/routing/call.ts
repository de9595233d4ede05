/**
 * One routed call. It finds its group's number once, and then makes attempts, one host at a time, until one ends it (rules.ts). When
 * no candidate is left, it asks the locator, pauses, and begins another round.
 *
 * A command has at most one attempt that may take effect, and the outcome of its error is that of this attempt.
 */
import type { MemberId, Micros } from "../../../core/types.js";
import { RaftError, type RaftErrorCode } from "../../api/errors.js";
import { shown } from "../../api/given-options.js";
import type { ProposeResult } from "../../api/node.js";
import type { ErrorReason } from "../../api/structured-error.js";
import { type GiveUp, groupRemoved, notExecuted, unexplained, unknownOutcome, WHO_IS_UP } from "../../group/outcomes.js";
import { submitRead } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { Timer, Timers } from "../../timers.js";
import type { RoutedError, RoutedReply, RoutedRequest, Seen } from "../../wire/routed-notes.js";
import type { GroupRecord } from "../group-files.js";
import type { GroupLocator } from "../group-locator.js";
import { electionTimeouts, isRemoved, listOf, ownIdOf, type Root } from "../host-view.js";
import type { Attempt, AttemptOwner, Attempts } from "./attempts.js";
import type { Candidates } from "./candidates.js";
import { routedErrorOf } from "./incoming-calls.js";
import { createServing, type LocalReplicas, type Serving } from "./local-replicas.js";
import { afterSilence, type CallKind, chooseHost, HOLD_TIMEOUTS, mayRetry, PATIENCE_TIMEOUTS, pauseAfter } from "./rules.js";

/** The serving host gets this much less time, at most, so that its own error arrives before the caller's deadline. */
const REPLY_MICROS = 100_000;
const NOBODY: ReadonlySet<MemberId> = new Set();
const WHY_NOT = { down: "it is down", closing: "it is closing", older: "it runs a release without routes: upgrade it" };

export interface CallParts {
  readonly root: Root;
  readonly timers: Timers;
  readonly locator: GroupLocator;
  readonly candidates: Candidates;
  readonly attempts: Attempts;
  readonly replicas: LocalReplicas;
  /** The group of this name, unless only a linearizable read of the list can tell. */
  readonly knownGroup: (name: string) => GroupRecord | null;
  /** Called once for each call. */
  readonly ended: (call: Call, error: RaftError | null, result: ProposeResult | null) => void;
}

export interface CallRequest {
  readonly name: string;
  readonly operation: RoutedRequest["operation"];
  readonly message: Uint8Array;
  readonly caller: string;
  readonly timeoutMs: number | undefined;
  /** For the queries of a watch: null for the first, and then what the previous one has found. */
  readonly watch?: { readonly record: GroupRecord; readonly seen: Seen } | null;
}

export class Call implements AttemptOwner {
  readonly request: CallRequest;
  readonly settle: (error: RaftError | null, result: ProposeResult | null, record: GroupRecord | null) => void;
  record: GroupRecord | null = null;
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
  /** The latest reason why each host, or the locator, could not help. */
  #obstacles: Map<string, string> | null = null;
  /** Most calls end on the local replica, which has its own timer. */
  #deadline: Timer | null = null;
  /** Ends a pause, or the patience with an attempt. */
  #step: Timer | null = null;
  #abandonLookup: (() => void) | null = null;

  constructor(parts: CallParts, request: CallRequest, expiresAt: Micros, settle: Call["settle"]) {
    this.#parts = parts;
    this.request = request;
    this.#kind = request.watch == null ? request.operation : "watch";
    this.#expiresAt = expiresAt;
    this.settle = settle;
  }

  start(now: Micros): void {
    const { root, knownGroup } = this.#parts;
    const { name, watch, timeoutMs } = this.request;
    this.record = watch?.record ?? knownGroup(name);
    if (this.record !== null) return this.#next(this.record, now);
    this.#startDeadline();
    this.#abandonLookup = submitRead(root, "linearizable", timeoutMs, (error) => {
      if (this.#isSettled) return;
      const list = listOf(root);
      this.record = error !== null || list === "notStarted" ? null : list.find(name);
      if (this.record !== null) this.#next(this.record, root.clock.now());
      else if (error?.code === "timeout") this.giveUp("timeout");
      else this.#finish(error ?? noSuchGroup(name), null);
    });
  }

  /** Ends the call, with the outcome that its current attempt has by now. */
  giveUp(code: Parameters<GiveUp>[0] | "timeout" | "closed"): void {
    if (this.#isSettled) return;
    const { attempts, replicas } = this.#parts;
    const cause = { aborted: "the signal was aborted", timeout: "timeoutMs elapsed", closed: "this host was closed" }[code];
    const hint = code === "timeout" ? `. ${this.#obstacle()}` : "";
    const refusal = notExecuted(code, `${cause} before a host had served the call; it was not executed${hint}`);
    const [local, remote] = [this.#local, this.#remote];
    this.#local = null;
    this.#remote = null;
    const wasSent = local !== null ? !replicas.giveBack(local, refusal) : remote !== null && attempts.withdraw(remote);
    const isUnknown = afterSilence(this.#kind, wasSent) === "unknown";
    const detail = { retry: code === "closed" ? "never" : "now" } as const;
    this.#finish(isUnknown ? unknownOutcome(code, `${cause}; the command may still be executed${hint}`, detail) : refusal, null);
  }

  // ---- Attempts ----

  #next(record: GroupRecord, now: Micros): void {
    const { root, candidates } = this.#parts;
    if (isRemoved(root, record.group)) return this.#finish(groupRemoved(record.name), null);
    if (now >= this.#expiresAt) return this.giveUp("timeout");
    const host = chooseHost(candidates.of(record, this.#located), this.#tried, candidates.stateOf);
    if (host === null) return this.#endRound(record);
    const { operation, message, caller, watch } = this.request;
    const request = { group: record.group, operation, message, caller, seen: watch?.seen ?? null };
    const left = this.#kind === "watch" ? electionTimeouts(root, HOLD_TIMEOUTS) : this.#expiresAt - now;
    const isLocal = host === ownIdOf(root);
    if (this.#kind !== "command" || !isLocal) this.#startDeadline();
    if (this.#kind !== "command") this.#limitPatience(host, left);
    if (isLocal) return this.#serveLocally(host, request, now, left);
    this.#remote = this.#parts.attempts.send(this, host, request, now, left - Math.min(REPLY_MICROS, Math.floor(left / 10)));
  }

  #serveLocally(own: MemberId, request: RoutedRequest, now: Micros, timeout: Micros): void {
    const serving = createServing(request, now, timeout, (error, result) => {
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
    const patience = electionTimeouts(this.#parts.root, PATIENCE_TIMEOUTS);
    this.#after(this.#kind === "watch" ? left + patience : patience * 2 ** (this.#overdue?.length ?? 0), () => {
      if (this.#remote !== null && this.#kind === "query") this.#overdue = [...(this.#overdue ?? []), this.#remote];
      else if (this.#remote !== null) this.#parts.attempts.withdraw(this.#remote);
      this.#remote = null;
      this.#dropLocal();
      this.#moveOn(host, "it has not responded");
    });
  }

  replied(attempt: Attempt, { error, result }: RoutedReply): void {
    // The result is a view of a network buffer, and becomes the caller's own.
    const own = result && { ...result, result: result.result.slice() };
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
    const error = given && errorOf(given, host, record.name);
    if (error !== null && mayRetry(this.#kind, error)) return this.#moveOn(host, error.message);
    if (error !== null) return this.#finish(error, null);
    if (result !== null || this.#kind !== "watch") return this.#finish(result === null ? unexplained() : null, result);
    this.#round = 0;
    this.#tried = NOBODY;
    this.#next(record, root.clock.now());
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
    this.#step?.cancel();
    locator.locate(record, true, (error, location) => {
      if (this.#isSettled) return;
      if (error?.code === "overloaded" && this.#kind !== "watch") return this.#finish(error, null);
      if (location === null) this.#note("", error?.message ?? "");
      else if (location.voters.length === 0) this.#note("", "all voters of the group have been removed from the cluster");
      else this.#obstacles?.delete("");
      this.#located = location?.voters ?? null;
      this.#tried = NOBODY;
      this.#round += 1;
      this.#after(pauseAfter(this.#kind, this.#round - 1, electionTimeouts(root, 1)), () => this.#next(record, root.clock.now()));
    });
  }

  // ---- Time and errors ----

  #after(delay: Micros, then: () => void): void {
    this.#step ??= this.#parts.timers.create();
    this.#step.start(delay, then);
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
    const known = [...(this.#obstacles ?? [])].filter(([name]) => name === "" || (this.#located?.includes(name) ?? true));
    const lines = known.map(([name, obstacle]) => (name === "" ? obstacle : `Host ${name}: ${obstacle.replace(/\.$/, "")}`));
    if (lines.length > 0) return lines.join(". ");
    if (this.#remote !== null) return `Host ${memberName(this.#remote.host)} has not responded`;
    return (this.#local?.node ?? root).blocker ?? root.hostProcess.cpu.warning ?? WHO_IS_UP;
  }

  #finish(error: RaftError | null, result: ProposeResult | null): void {
    if (this.#isSettled) return;
    this.#isSettled = true;
    this.#deadline?.cancel();
    this.#step?.cancel();
    this.#abandonLookup?.();
    this.#dropLocal();
    if (this.#remote !== null) this.#parts.attempts.withdraw(this.#remote);
    if (this.#overdue !== null) for (const attempt of this.#overdue) this.#parts.attempts.withdraw(attempt);
    this.#parts.ended(this, error, result);
  }

  /** Only a query leaves an attempt behind. */
  #dropLocal(): void {
    const local = this.#local;
    this.#local = null;
    if (local !== null) this.#parts.replicas.giveBack(local, notExecuted("aborted", "the query has moved on"));
  }
}

/** A route has no other place to send the program to, and a host that has stopped must not be mistaken for the caller's own. */
function errorOf({ code, reason, message, outcome, retry }: RoutedError, host: MemberId, name: string): RaftError {
  if (reason === "groupNotFound") return groupRemoved(name, outcome);
  if (outcome === "unknown" && (code === "closed" || code === "failed" || code === "removed")) return hostLost(host);
  const detail = { outcome, retry: retry === "elsewhere" ? "now" : retry, reason: (reason || undefined) as ErrorReason };
  return new RaftError(code as RaftErrorCode, message, detail);
}

function hostLost(host: MemberId): RaftError {
  const message = `the replica on ${memberName(host)} was lost while this command was in flight; it may still be executed`;
  return unknownOutcome("leadershipLost", message);
}

function noSuchGroup(name: string): RaftError {
  const detail = { reason: "groupNotFound", value: name } as const;
  return notExecuted("closed", `there is no group ${shown(name)}: create it with createGroup`, detail);
}
