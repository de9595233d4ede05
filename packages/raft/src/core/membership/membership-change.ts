/** Membership changes, as pure functions from one configuration to the next. membership.ts decides when to apply them. */

import type { MemberId } from "../types.js";
import type { Configuration, MemberRecord, StagedChange } from "./configuration.js";
import { isPossibleMember, MAX_MEMBERS } from "./configuration-codec.js";

/** A requested membership change. Once staged, it proceeds until it completes or is cancelled. */
export type MembershipChange =
  | {
      readonly kind: "members";
      /** New voters. They join as learners until they have caught up. */
      readonly add: readonly MemberRecord[];
      /** New learners that stay learners. */
      readonly addLearners: readonly MemberRecord[];
      /** Learners to promote to voters. */
      readonly promote: readonly MemberId[];
      /** Voters to demote to learners. */
      readonly demote: readonly MemberId[];
      readonly remove: readonly MemberId[];
    }
  /** Cancels the staged change. Members that were added for it remain as learners. */
  | { readonly kind: "cancel" }
  /** Replaces a placeholder learner's ID and name with the real ones, once it has connected. */
  | { readonly kind: "identify"; readonly from: MemberId; readonly to: MemberId; readonly name: string }
  | { readonly kind: "readdress"; readonly id: MemberId; readonly address: string }
  /** Whether leaders may answer reads from a lease. */
  | { readonly kind: "leases"; readonly on: boolean };

/** `abandon` cancels the staged change, and removes its learners in the same entry. It cannot be forwarded. */
export type LeaderChange = MembershipChange | { readonly kind: "abandon" };

/** Why a membership change was refused. */
export type MembershipRefusal =
  | "notLeader"
  /**
   * The leader has not committed an entry in its term yet, so it cannot know which configuration is committed (the 2015 bug in
   * the dissertation).
   */
  | "termNotCommitted"
  /** The previous change is uncommitted, joint, or still waiting for its new voters. */
  | "changePending"
  /** A leadership transfer is in progress. */
  | "transferring"
  /** The latest configuration is no longer at `expectedIndex`. */
  | "configurationMoved"
  | "unknownMember"
  /** A member with that name or ID already exists. */
  | "alreadyMember"
  /**
   * A member with this ID was removed. To rejoin, it needs an empty data directory, which gives it a new ID (dissertation section
   * 3.8).
   */
  | "formerMember"
  /** Another member uses that address, and is not removed by the same change. */
  | "addressTaken"
  /**
   * Too few of the current or new voters are reachable and caught up. After the change, nothing could commit, not even a
   * rollback.
   */
  | "votersNotReady"
  /** A member is named twice in one change. */
  | "memberTwice"
  | "noVoterLeft"
  | "tooManyMembers"
  | "nothingToDo";

/** Whether every member in the change is valid. A configuration that cannot be encoded must never reach the log. */
export function isPossibleChange(change: MembershipChange): boolean {
  switch (change.kind) {
    case "members":
      return [...change.add, ...change.addLearners].every(isPossibleMember);
    case "identify":
      return isPossibleMember({ id: change.to, name: change.name, address: "" });
    case "readdress":
      return isPossibleMember({ id: change.id, name: "-", address: change.address });
    default:
      return true;
  }
}

/** The first configuration of a change: staged, joint, or already final if the voters do not change. */
export function changed(now: Configuration, change: LeaderChange, addressesMayRepeat = false): Configuration | MembershipRefusal {
  switch (change.kind) {
    case "members":
      return now.staged === null ? withMembers(now, change, addressesMayRepeat) : "changePending";
    case "cancel":
      return now.staged === null ? "nothingToDo" : { ...now, staged: null };
    case "abandon": {
      if (now.staged === null) return "nothingToDo";
      const { promote } = now.staged;
      const members = now.members.filter(({ id }) => !promote.includes(id));
      return { ...now, staged: null, learners: without(now.learners, promote), members };
    }
    case "identify":
      return identified(now, change.from, change.to, change.name);
    case "readdress": {
      const member = now.members.find(({ id }) => id === change.id);
      if (member === undefined) return "unknownMember";
      if (member.address === change.address) return "nothingToDo";
      if (!addressesMayRepeat && now.members.some(({ address }) => address === change.address)) return "addressTaken";
      const members = now.members.map((each) => (each === member ? { ...each, address: change.address } : each));
      return { ...now, members };
    }
    case "leases":
      return now.leases === change.on ? "nothingToDo" : { ...now, leases: change.on };
  }
}

type MembersChange = Extract<MembershipChange, { readonly kind: "members" }>;

function withMembers(now: Configuration, change: MembersChange, addressesMayRepeat: boolean): Configuration | MembershipRefusal {
  const { add, addLearners, promote, demote, remove } = change;
  const added = [...add, ...addLearners];
  const named = [...added.map(({ id }) => id), ...promote, ...demote, ...remove];
  if (named.length === 0) return "nothingToDo";
  if (new Set(named).size < named.length) return "memberTwice";
  const names = new Set(now.members.map(({ name }) => name));
  for (const { id, name } of added) {
    if (names.has(name) || now.members.some((member) => member.id === id)) return "alreadyMember";
    names.add(name);
  }
  for (const id of [...promote, ...demote, ...remove])
    if (!now.members.some((member) => member.id === id)) return "unknownMember";
  // A member that replaces a dead one may use its address.
  const addresses = new Set(now.members.filter(({ id }) => !remove.includes(id)).map(({ address }) => address));
  for (const { address } of added) {
    if (!addressesMayRepeat && addresses.has(address)) return "addressTaken";
    addresses.add(address);
  }
  if (promote.some((id) => now.voters.includes(id)) || demote.some((id) => !now.voters.includes(id))) return "nothingToDo";

  const leaving = remove.filter((id) => now.voters.includes(id));
  const learnersGone = remove.filter((id) => !now.voters.includes(id));
  const learners = sorted([...without(now.learners, learnersGone), ...added.map(({ id }) => id)]);
  const members = sortedMembers([...now.members.filter(({ id }) => !learnersGone.includes(id)), ...added]);
  if (members.length > MAX_MEMBERS) return "tooManyMembers";
  const toPromote = sorted([...promote, ...add.map(({ id }) => id)]);
  if (now.voters.length + toPromote.length <= leaving.length + demote.length) return "noVoterLeft";
  const staged: StagedChange = { promote: toPromote, remove: sorted(leaving), demote: sorted(demote) };
  const base = { ...now, learners, members, staged: null };
  if (toPromote.length > 0) return { ...base, staged };
  return leaving.length + demote.length > 0 ? joint(base, staged) : base;
}

function identified(now: Configuration, from: MemberId, to: MemberId, name: string): Configuration | MembershipRefusal {
  const member = now.members.find(({ id }) => id === from);
  if (member === undefined || !now.learners.includes(from)) return "unknownMember";
  if (now.members.some((each) => each !== member && (each.id === to || each.name === name))) return "alreadyMember";
  const renamed = (ids: readonly MemberId[]): readonly MemberId[] => sorted(ids.map((id) => (id === from ? to : id)));
  return {
    ...now,
    learners: renamed(now.learners),
    members: sortedMembers(now.members.map((each) => (each === member ? { ...each, id: to, name } : each))),
    staged: now.staged === null ? null : { ...now.staged, promote: renamed(now.staged.promote) },
  };
}

/** Builds C_old,new from the new voters and all the old ones (Raft section 6). Removed voters remain members until C_new. */
export function joint(now: Configuration, { promote, remove, demote }: StagedChange): Configuration {
  return {
    ...now,
    voters: sorted([...without(now.voters, [...remove, ...demote]), ...promote]),
    votersOutgoing: now.voters,
    learners: sorted([...without(now.learners, promote), ...demote]),
    staged: null,
  };
}

/** Builds C_new. The old voters no longer count, and servers that are neither voters nor learners are removed. */
export function leftJoint(now: Configuration): Configuration {
  const stay = new Set([...now.voters, ...now.learners]);
  return { ...now, votersOutgoing: [], members: now.members.filter(({ id }) => stay.has(id)) };
}

const sorted = (ids: readonly MemberId[]): readonly MemberId[] => [...ids].sort();
const without = (ids: readonly MemberId[], gone: readonly MemberId[]): readonly MemberId[] =>
  ids.filter((id) => !gone.includes(id));
const sortedMembers = (members: readonly MemberRecord[]): readonly MemberRecord[] =>
  [...members].sort((a, b) => (a.id < b.id ? -1 : 1));
