/**
 * Handles membership changes for the API: by member name, on any node, and completing when the whole change is committed. The
 * core performs the steps (core/membership/membership.ts). This file tracks the waiting callers, and supplies two facts that the
 * core cannot know: the identity of a member that was added only by address, and whether this node was removed while it was down.
 */

import {
  type Configuration,
  isPlaceholder,
  type MemberRecord,
  NO_CONFIGURATION,
  UNHEARD,
} from "../../../core/membership/configuration.js";
import type { MembershipOutcome } from "../../../core/membership/membership.js";
import type { MembershipChange, MembershipRefusal } from "../../../core/membership/membership-change.js";
import { isJoint } from "../../../core/membership/quorum.js";
import type { ChangeResponse } from "../../../core/message.js";
import type { Raft } from "../../../core/raft.js";
import type { Index, MemberId, Micros, Term } from "../../../core/types.js";
import type { LeaderHint, RaftError } from "../../api/errors.js";
import type { MembershipProgress, MembershipResult, NewMember } from "../../api/node.js";
import { GROUP } from "../../log/group-log.js";
import { memberId, memberName } from "../../member-id.js";
import type { Timer } from "../../timers.js";
import type { Moved } from "../../wire/notes.js";
import type { GroupContext, GroupPeers } from "../context.js";
import type { Driver } from "../driver.js";
import type { GiveUp } from "../outcomes.js";
import { notExecuted, type Settle, settleNow, unknownOutcome } from "../outcomes.js";
import { conflictIn, type LocalView, nameClashIn, obstacleTo } from "./advice.js";
import { type GrowthGuard, joinRequired } from "./sole-initial-member.js";

/** A requested change, in terms of member names. Omitted lists are empty. */
export type WantedChange =
  | {
      readonly kind: "members";
      readonly add?: readonly NewMember[];
      readonly addLearners?: readonly NewMember[];
      readonly promote?: readonly string[];
      readonly demote?: readonly string[];
      readonly remove?: readonly string[];
    }
  | { readonly kind: "cancel" }
  | { readonly kind: "readdress"; readonly name: string; readonly address: string }
  | { readonly kind: "leases"; readonly on: boolean }
  /** Changes nothing, and waits for the change in progress to finish. */
  | { readonly kind: "wait" };

export interface SubmitChangeOptions {
  readonly expectedIndex: Index | null;
  readonly timeoutMs: number | undefined;
  readonly onProgress: ((progress: MembershipProgress) => void) | null;
  /** If true, the request completes once the change's first configuration is committed. */
  readonly untilCommitted: boolean;
  /** See `ChangeOptions`. */
  readonly force?: boolean | readonly string[];
}

interface Pending {
  readonly wanted: WantedChange;
  readonly settle: Settle<MembershipResult>;
  readonly onProgress: ((progress: MembershipProgress) => void) | null;
  /** If true, the request completes once the change's first configuration is committed. */
  readonly untilCommitted: boolean;
  readonly timer: Timer;
  /** The ID under which the change was forwarded to the leader, until it responds. */
  requestId: number | null;
  /** The leader and term that the change was sent to. */
  askedOf: string;
  /** The index of the change's entry, or 0 if unknown. */
  index: Index;
  term: Term;
  /** True once that exact entry is known to be committed. */
  isCommitted: boolean;
}

export interface MembershipParts {
  readonly group: Pick<
    GroupContext,
    "beforeChange" | "obstacle" | "obstacleToChange" | "leader" | "mayReturn" | "number" | "objectionTo" | "timers" | "warning"
  >;
  readonly raft: Raft;
  readonly growth: Pick<GrowthGuard, "announceForce" | "refuses">;
  readonly electionMicros: Micros;
  readonly driver: Pick<Driver, "leadership" | "newRequestId" | "feed">;
  readonly peers: Pick<GroupPeers, "connectedAs" | "handshakeAt" | "helloOf" | "reaches">;
  /** Members that are reachable at an address they announced, which differs from the one in the log. */
  readonly moved: () => readonly Moved[];
}

/** The default is long, because a new member may have a lot to catch up on. */
export const DEFAULT_CHANGE_TIMEOUT_MS = 60_000;
const PROGRESS_MICROS = 500_000;
/** The maximum number of peers whose reports are remembered. This is far above any cluster size. */
const MAX_PEERS = 64;

/** The placeholder ID of a member that has not connected yet. */
export function placeholderId(name: string): MemberId {
  return `${name}${UNHEARD}`;
}

/** How a node that knows no members refuses a change. */
export function refusalWithoutCore(wanted: WantedChange): RaftError {
  const change = wanted.kind === "wait" ? null : resolve(NO_CONFIGURATION, wanted);
  return refusalError(typeof change === "string" ? change : "notLeader", null);
}

export class MembershipWork {
  readonly #parts: MembershipParts;
  readonly #pending = new Set<Pending>();
  readonly #progressTimer: Timer;
  readonly #leaderTimer: Timer;
  /** Whether each peer last reported having been a member before, and where its log ended. */
  readonly #wereMembers = new Map<MemberId, { readonly wasMember: boolean; readonly lastIndex: Index }>();
  /** An array, because it is nearly always empty, and an empty set in each of thousands of groups takes much more memory. */
  readonly #warned: MemberId[] = [];
  /** The nodes that the core has refused as former members, although they did not report that themselves. */
  readonly #refusedAsFormer = new Set<MemberId>();

  constructor(parts: MembershipParts) {
    this.#parts = parts;
    this.#progressTimer = parts.group.timers.create();
    this.#leaderTimer = parts.group.timers.create();
  }

  /** Returns a function that stops waiting without cancelling the change, or null if the change was refused immediately. */
  submit(
    wanted: WantedChange,
    { expectedIndex, timeoutMs = DEFAULT_CHANGE_TIMEOUT_MS, onProgress, untilCommitted, force = false }: SubmitChangeOptions,
    settle: Settle<MembershipResult>,
  ): GiveUp | null {
    const { group, raft, growth } = this.#parts;
    const change = wanted.kind === "wait" ? null : resolve(raft.configuration, wanted);
    if (typeof change === "string") return settleNow(settle, refusalError(change, group.leader()));
    const clash = wanted.kind === "members" ? nameClashIn(this.#view, wanted.add ?? [], wanted.remove ?? []) : null;
    if (clash !== null) return settleNow(settle, refusalError("alreadyMember", group.leader(), clash));
    if (change !== null && force !== true && growth.refuses(change)) return settleNow(settle, joinRequired(raft.id));
    const timer = group.timers.after(Math.round(timeoutMs * 1000), () =>
      this.#finish(pending, timedOut(timeoutMs, this.#delays)),
    );
    const asked = { requestId: null, askedOf: "", index: 0, term: 0, isCommitted: false };
    const pending: Pending = { wanted, settle, onProgress, untilCommitted, timer, ...asked };
    this.#pending.add(pending);
    if (change !== null) this.#requestChange(pending, change, expectedIndex, force === true);
    if (this.#pending.has(pending)) this.consider();
    return (code) => this.#finish(pending, unknownOutcome(code, "the signal was aborted; the change is still in progress"));
  }

  #requestChange(pending: Pending, change: MembershipChange, expectedIndex: Index | null, force: boolean): void {
    const { driver, group, growth } = this.#parts;
    // The request counts as forwarded while it waits for its host, so that it is not taken for finished.
    const requestId = driver.newRequestId();
    Object.assign(pending, { requestId, askedOf: driver.leadership });
    const request: Parameters<Driver["feed"]>[0] = (raft, now) => {
      if (raft.role === "leader") return this.#placed(pending, raft.changeMembership(now, change, expectedIndex));
      pending.askedOf = driver.leadership;
      if (force) growth.announceForce(requestId);
      if (!raft.forwardChange(now, requestId, change, expectedIndex)) this.#placed(pending, { refusal: "notLeader" });
    };
    group.beforeChange(change, () => (this.#pending.has(pending) ? driver.feed(request) : undefined));
  }

  #placed(pending: Pending, outcome: MembershipOutcome): void {
    pending.requestId = null;
    if ("refusal" in outcome) {
      const { group, raft } = this.#parts;
      // A member that has moved may already have had its address updated.
      if (outcome.refusal !== "nothingToDo" || pending.wanted.kind !== "readdress")
        return this.#finish(
          pending,
          refusalError(outcome.refusal, group.leader(), this.#explain(outcome.refusal, pending.wanted)),
        );
      return this.#finish(pending, null, { configurationIndex: raft.configurationAt(raft.commitIndex).index });
    }
    pending.index = outcome.index;
    pending.term = outcome.term;
  }

  answered({ requestId, index, entryTerm, refusal }: ChangeResponse): void {
    for (const pending of this.#pending)
      if (pending.requestId === requestId) this.#placed(pending, refusal === null ? { index, term: entryTerm } : { refusal });
    this.consider();
  }

  refusedWithoutJoin(leader: MemberId, requestId: number): void {
    for (const pending of this.#pending) if (pending.requestId === requestId) this.#finish(pending, joinRequired(leader));
  }

  /** The request could not be sent. */
  notSent(requestId: number): void {
    for (const pending of this.#pending) if (pending.requestId === requestId) this.#placed(pending, { refusal: "notLeader" });
  }

  /** As with commands, a response is awaited a little longer, because a leader that has handed over is usually still running. */
  leaderLost(): void {
    if (this.#pending.size > 0) this.#leaderTimer.startIfIdle(this.#parts.electionMicros / 2, () => this.#failForwarded());
  }

  /** A change that was forwarded to a lost leader may or may not be in its log. */
  #failForwarded(): void {
    const { leadership } = this.#parts.driver;
    for (const pending of this.#pending)
      if (pending.requestId !== null && pending.askedOf !== leadership)
        this.#finish(pending, unknownOutcome("leadershipLost", LEADER_LOST, { leader: this.#parts.group.leader() }));
  }

  /** A peer reports that the committed configuration at this index excludes this node. */
  left(configurationIndex: Index): void {
    const { configuration, configurationIndex: newest } = this.#parts.raft;
    for (const pending of this.#pending)
      if (newest === configurationIndex && isDone(configuration, pending.wanted))
        this.#finish(pending, null, { configurationIndex });
  }

  /** Records a peer's report of whether it has been a member before. */
  recordPastMembership(id: MemberId, wasMember: boolean, lastIndex: Index = 0): void {
    this.#wereMembers.delete(id);
    this.#wereMembers.set(id, { wasMember, lastIndex });
    const [eldest] = this.#wereMembers.keys();
    if (this.#wereMembers.size > MAX_PEERS && eldest !== undefined) this.#wereMembers.delete(eldest);
    this.consider();
  }

  /** Called when the commit index advances. A leader cannot take a step until it has committed an entry in its term. */
  committed(): void {
    const { raft, moved } = this.#parts;
    if (raft.role !== "leader") return;
    if (raft.configuration.members.some(({ id }) => isPlaceholder(id)) || moved().length > 0) this.consider();
  }

  /** Re-evaluates pending changes after the configuration, a connection or the leader has changed. */
  consider(): void {
    // A peer's report from before it became a member is out of date.
    const { raft } = this.#parts;
    for (const { id } of raft.configurationAt(raft.commitIndex).configuration.members) this.#wereMembers.delete(id);
    this.#identify();
    this.#readdress();
    this.#reportProgress();
    for (const pending of this.#pending) this.#considerOne(pending);
    this.#setProgressTimer();
  }

  #considerOne(pending: Pending): void {
    if (pending.requestId !== null) return;
    const { raft } = this.#parts;
    const { configuration, configurationIndex, commitIndex } = raft;
    const { index, term } = pending;
    if (commitIndex < index) return;
    // Null if the index has been compacted. The snapshot may cover this entry or one that replaced it, unless the entry was seen
    // committed earlier.
    const termAtIndex = raft.termAt(index);
    if (index > 0 && termAtIndex !== null && termAtIndex !== term)
      return this.#finish(pending, notExecuted("notLeader", NOT_COMMITTED, { leader: this.#parts.group.leader() }));
    if (index > 0 && termAtIndex !== null) pending.isCommitted = true;
    if (pending.isCommitted && pending.untilCommitted) return this.#finish(pending, null, { configurationIndex: index });
    // Once no further step is pending, the current configuration is the change's outcome.
    if (commitIndex < configurationIndex || isJoint(configuration) || configuration.staged !== null) return;
    const doneAt = this.#doneAt(pending);
    if (doneAt !== null) return this.#finish(pending, null, { configurationIndex: doneAt });
    if (index > 0 && !pending.isCommitted)
      return this.#finish(
        pending,
        unknownOutcome(
          "resultUnavailable",
          `this node received index ${index} in a snapshot, so the outcome of this change is unknown; check the members before you retry`,
        ),
      );
    this.#finish(pending, notExecuted("changeCancelled", "the change was cancelled, or another change has undone it"));
  }

  /**
   * The latest configuration that fully reflects the change. It may not be the current one, because several can commit at once
   * and a later one may have undone this change.
   */
  #doneAt({ index, wanted }: Pending): Index | null {
    const { raft } = this.#parts;
    for (let at = raft.configurationAt(raft.commitIndex); ; at = raft.configurationAt(at.index - 1)) {
      const { configuration } = at;
      if (!isJoint(configuration) && configuration.staged === null && isDone(configuration, wanted)) return at.index;
      // If the change's entry has been compacted, the earlier configurations are no longer known.
      if (at.index <= index || raft.termAt(index) === null) return null;
    }
  }

  /**
   * On the leader, replaces the placeholder ID of a member that was added by name or address with the ID from its handshake. A
   * former member is not admitted (rule: a removed member returns as a new one). Having a log does not make a node a former
   * member, because a previous leader may have started admitting it and been deposed before that committed.
   */
  #identify(): void {
    const { group, raft, driver, peers } = this.#parts;
    this.#refusedAsFormer.clear();
    if (raft.role !== "leader") return;
    const { members } = raft.configuration;
    for (const member of members) {
      const { id, name, address } = member;
      if (!isPlaceholder(id)) continue;
      const found = peers.connectedAs(name) ?? peers.connectedAs(address);
      if (found === null || isPlaceholder(found)) continue;
      const realName = memberName(found);
      if (realName !== name && name !== address) continue;
      const isTaken = members.some((other) => other !== member && (other.id === found || other.name === realName));
      if (isTaken || group.objectionTo(peers.helloOf(found)) !== null) {
        this.#warnOnce(member, found);
        continue;
      }
      const wasMember = this.#wasMember(found);
      if (wasMember === undefined) continue;
      let isFormer = wasMember;
      if (!wasMember)
        driver.feed((core, now) => {
          const outcome = core.changeMembership(now, { kind: "identify", from: id, to: found, name: realName });
          isFormer = "refusal" in outcome && outcome.refusal === "formerMember";
        });
      if (!isFormer) return;
      if (!wasMember) this.#refusedAsFormer.add(found);
      this.#warnOnce(member, found);
    }
  }

  /**
   * Records moved members' addresses, one committed change at a time. A member waits if the log still assigns its new address to
   * another member.
   */
  #readdress(): void {
    const { raft, driver, moved } = this.#parts;
    if (raft.role !== "leader") return;
    for (const { id, address } of moved())
      driver.feed((core, now) => void core.changeMembership(now, { kind: "readdress", id, address }));
  }

  #wasMember(id: MemberId): boolean | undefined {
    const { group, raft } = this.#parts;
    if (group.mayReturn) return false;
    if (this.#refusedAsFormer.has(id)) return true;
    const report = this.#wereMembers.get(id);
    if (report === undefined) return undefined;
    // A follower may lack the entry that admitted the node, and must not mistake a current member for a former one.
    return report.wasMember && (raft.role === "leader" || report.lastIndex <= raft.configurationIndex);
  }

  // ---- Explanations ----

  get #view(): LocalView {
    const { group, raft, peers } = this.#parts;
    const { id, configuration } = raft;
    return {
      id,
      configuration,
      peers,
      isHostedGroup: group.number !== GROUP,
      wasMember: (node) => this.#wasMember(node),
      objectionTo: (node) => group.objectionTo(peers.helloOf(node)),
    };
  }

  /** Why the nodes that respond at the addresses of new members are not admitted, by the new member's name. */
  get obstacles(): ReadonlyMap<string, string> {
    const { leaderId, configuration } = this.#parts.raft;
    const obstacles = new Map<string, string>();
    // Without a leader, the configuration may be out of date, and no advice to change it can be followed.
    if (leaderId === null) return obstacles;
    for (const member of configuration.members) {
      const obstacle = isPlaceholder(member.id) ? obstacleTo(this.#view, member) : null;
      if (obstacle !== null) obstacles.set(member.name, obstacle);
    }
    return obstacles;
  }

  /** The known reasons why changes do not complete. */
  get #delays(): readonly string[] {
    const { group, raft } = this.#parts;
    const { obstacle, obstacleToChange } = group;
    if (obstacle !== null) return [obstacle];
    return [...progressOf(raft, this.obstacles).obstacles, ...(obstacleToChange === null ? [] : [obstacleToChange])];
  }

  #explain(refusal: MembershipRefusal, wanted: WantedChange): string {
    if (refusal === "notLeader" || refusal === "changePending") return [WHY[refusal], ...this.#delays].join("; ");
    if (refusal === "votersNotReady") return this.#parts.group.obstacleToChange ?? WHY[refusal];
    if (wanted.kind !== "members" || (refusal !== "alreadyMember" && refusal !== "addressTaken")) return WHY[refusal];
    const { add = [], addLearners = [], remove = [] } = wanted;
    return conflictIn(this.#view, [...add, ...addLearners], remove) ?? WHY[refusal];
  }

  #warnOnce(member: MemberRecord, about: MemberId): void {
    if (this.#warned.includes(about) || this.#warned.length >= MAX_PEERS) return;
    const message = obstacleTo(this.#view, member);
    if (message === null) return;
    this.#warned.push(about);
    this.#parts.group.warning(message);
  }

  // ---- Progress ----

  #setProgressTimer(): void {
    if (![...this.#pending].some(({ onProgress }) => onProgress !== null)) return;
    this.#progressTimer.startIfIdle(PROGRESS_MICROS, () => {
      this.#reportProgress();
      this.#setProgressTimer();
    });
  }

  #reportProgress(): void {
    if (this.#pending.size === 0) return;
    const progress = progressOf(this.#parts.raft, this.obstacles);
    for (const { onProgress } of this.#pending) onProgress?.(progress);
  }

  // ---- Stopping ----

  #finish(pending: Pending, error: RaftError | null, result: MembershipResult | null = null): void {
    if (!this.#pending.delete(pending)) return;
    pending.timer.cancel();
    pending.settle(error, result);
  }

  settleAll(error: () => RaftError): void {
    for (const pending of this.#pending) this.#finish(pending, error());
  }
}

/** The progress of the change in flight, as far as this node knows. */
function progressOf(raft: Raft, obstacles: ReadonlyMap<string, string>): MembershipProgress {
  const { configuration, configurationIndex, commitIndex, lastLogIndex } = raft;
  const promote = configuration.staged?.promote ?? [];
  // A learner that never started does not block anything.
  const waitingFor = configuration.members.filter(({ id }) => isPlaceholder(id) && promote.includes(id)).map(({ name }) => name);
  const catchingUp = promote.map((id) => ({
    name: memberName(id),
    matchIndex: raft.progress.get(id)?.matchIndex ?? null,
    lastLogIndex,
  }));
  return {
    configurationIndex,
    committed: configurationIndex <= commitIndex,
    joint: isJoint(configuration),
    waitingFor,
    obstacles: waitingFor.flatMap((name) => obstacles.get(name) ?? []),
    catchingUp,
  };
}

/** Resolves names to IDs, using this node's configuration. */
function resolve(
  { members }: Configuration,
  wanted: Exclude<WantedChange, { readonly kind: "wait" }>,
): MembershipChange | MembershipRefusal {
  const idOf = (name: string): MemberId | undefined => members.find((member) => member.name === name)?.id;
  switch (wanted.kind) {
    case "cancel":
    case "leases":
      return wanted;
    case "readdress": {
      const id = idOf(wanted.name);
      return id === undefined ? "unknownMember" : { kind: "readdress", id, address: wanted.address };
    }
    case "members": {
      const { add = [], addLearners = [], promote = [], demote = [], remove = [] } = wanted;
      const ids = (names: readonly string[]): readonly MemberId[] => names.map((name) => idOf(name) ?? name);
      if ([...promote, ...demote, ...remove].some((name) => idOf(name) === undefined)) return "unknownMember";
      return {
        kind: "members",
        add: add.map(recordOf),
        addLearners: addLearners.map(recordOf),
        promote: ids(promote),
        demote: ids(demote),
        remove: ids(remove),
      };
    }
  }
}

/** The record for a new member that has not connected yet. Without a name, it is identified by its address until it connects. */
function recordOf({ name, address, incarnation }: NewMember): MemberRecord {
  const known = name ?? address;
  const id = incarnation === undefined ? placeholderId(known) : memberId(known, BigInt(`0x${incarnation}`));
  return { id, name: known, address };
}

function isDone({ voters, learners, members, leases }: Configuration, wanted: WantedChange): boolean {
  const idOf = ({ name, address }: NewMember): MemberId =>
    members.find((member) => (name === undefined ? member.address === address : member.name === name))?.id ?? "";
  const byName = (name: string): MemberId => idOf({ name, address: "" });
  switch (wanted.kind) {
    case "wait":
    case "cancel":
      return true;
    case "leases":
      return leases === wanted.on;
    case "readdress":
      return members.some(({ name, address }) => name === wanted.name && address === wanted.address);
    case "members": {
      const { add = [], addLearners = [], promote = [], demote = [], remove = [] } = wanted;
      return (
        add.every((member) => voters.includes(idOf(member))) &&
        addLearners.every((member) => learners.includes(idOf(member))) &&
        promote.every((name) => voters.includes(byName(name))) &&
        demote.every((name) => learners.includes(byName(name))) &&
        remove.every((name) => !members.some((member) => member.name === name))
      );
    }
  }
}

const LEADER_LOST = "the leader was lost while this change was in flight; check the members before you retry";
const NOT_COMMITTED = "the leader was replaced before it could commit this change; it was not made";

const WHY: Readonly<Record<MembershipRefusal, string>> = {
  notLeader: "no leader could be reached",
  termNotCommitted: "the leader has not yet committed an entry in its term: try again shortly",
  changePending: "another membership change is in progress: wait for it (membership.wait) or cancel it (membership.cancel)",
  transferring: "a leadership transfer is in progress: try again shortly",
  configurationMoved: "the membership has changed since the expected configuration: check the members and try again",
  unknownMember: "no member has that name",
  alreadyMember: "a member with that name or ID already exists: check the members before you retry",
  formerMember:
    "that member was removed, and its data directory cannot be reused: start it with an empty directory and the join option, and add it again",
  addressTaken: "another member already has that address: check the members before you retry",
  votersNotReady:
    "not enough of the new voters are reachable and caught up: start them or wait for them, or first remove the voters that are permanently lost",
  memberTwice: "a member is named twice in one change",
  noVoterLeft: "the change would leave no voter",
  tooManyMembers: "a cluster can have at most 64 members",
  nothingToDo: "the change would have no effect",
};

export function refusalError(refusal: MembershipRefusal, leader: LeaderHint | null, message = WHY[refusal]): RaftError {
  return notExecuted(refusal, message, refusal === "notLeader" && leader !== null ? { leader, retry: "elsewhere" } : { leader });
}

function timedOut(timeoutMs: number, delays: readonly string[]): RaftError {
  const message = `the change was not finished within ${timeoutMs} ms; it is still in progress: wait for it with membership.wait, or cancel it with membership.cancel if it has not reached joint consensus`;
  return unknownOutcome("timeout", [message, ...delays].join("; "));
}
