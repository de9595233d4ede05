/**
 * Explains why a node cannot be added, and what to do. Every member dials a new member's address, so a follower can explain it too.
 *
 * An unreachable member may still have its data, and a node with its name may only have a copy of its options. Removing a member
 * is therefore always advised together with its condition.
 */
import { type Configuration, isPlaceholder, type MemberRecord } from "../../../core/membership/configuration.js";
import type { MemberId } from "../../../core/types.js";
import type { NewMember } from "../../api/node.js";
import { memberName, memberOf } from "../../member-id.js";
import { printable } from "../../printable.js";
import type { GroupPeers } from "../context.js";

/** What one member knows. */
export interface LocalView {
  readonly id: MemberId;
  readonly configuration: Configuration;
  readonly peers: Pick<GroupPeers, "handshakeAt" | "reaches">;
  /** True for a host's group. Without `--group`, a command would change the hosts instead. */
  readonly isHostedGroup: boolean;
  /** Whether a node has been a member before, or undefined if it has not reported that. */
  readonly wasMember: (id: MemberId) => boolean | undefined;
  /** Why the release of a connected node is too old, or null. */
  readonly objectionTo?: (id: MemberId) => string | null;
}

function command({ isHostedGroup }: LocalView, verb: string): string {
  return `quorate member ${verb}${isHostedGroup ? " --group NAME" : ""} or membership.${verb}`;
}

function howToReplace(view: LocalView, name: string): string {
  return `remove ${name} first (${command(view, "remove")}), and add the node in a second change`;
}

/** Unlike the command, `membership.cancel` keeps the placeholder as a learner. */
function howToUndo(view: LocalView, { id, name }: MemberRecord): string {
  return view.configuration.staged?.promote.includes(id) === true
    ? `cancel the change (${command(view, "cancel")}; a program must also remove the learner ${name})`
    : `remove the learner ${name} (${command(view, "remove")})`;
}

/** Why the node at a placeholder's address is not admitted. Null if no node responds there, or no obstacle is known. */
export function obstacleTo(view: LocalView, member: MemberRecord): string | null {
  const { name, address } = member;
  const handshake = view.peers.handshakeAt(address);
  if (handshake === null) return null;
  const undo = howToUndo(view, member);
  if ("rejection" in handshake)
    return `the node at ${address} cannot join, because the handshake failed: ${handshake.rejection}. Correct that node's options and restart it, or ${undo}`;
  const found = memberOf(handshake);
  const subject = `${printable(handshake.name)} at ${address} cannot join`;
  if (handshake.name !== name && name !== address)
    return `${subject}: it was added as ${name}. Start a node with that name there, or ${undo}`;
  const namesake = view.configuration.members.find((other) => other !== member && other.name === handshake.name);
  if (namesake?.id === found) return `${subject}: it is already a member. Unless a new node will take over that address, ${undo}`;
  if (namesake !== undefined)
    return `${subject}: a member with another data directory has that name. If that member has lost its data, ${undo}; then ${howToReplace(view, namesake.name)}. Otherwise restart the new node with a different name and an empty directory`;
  const objection = view.objectionTo?.(found) ?? null;
  if (objection !== null) return `${subject}: ${objection}, or ${undo}`;
  const wasMember = view.wasMember(found);
  if (wasMember === true)
    return `${subject}: its directory holds the log of a former member; move the directory aside, and restart the node with the join option`;
  // A node that waits to bootstrap lists initial members in its handshake, and reports nothing about its log.
  if (wasMember === undefined && handshake.founders.length > 0)
    return `${subject}: it is waiting to bootstrap a cluster; restart it with the join option`;
  return null;
}

/**
 * Names are unique within a configuration, and a voter leaves only after its successor has caught up. One change therefore cannot
 * replace a voter with a node of the same name. Returns the refusal if such a node already responds at an added address.
 */
export function nameClashIn(view: LocalView, add: readonly NewMember[], remove: readonly string[]): string | null {
  const { members, voters } = view.configuration;
  for (const { name, address } of add) {
    const handshake = view.peers.handshakeAt(address);
    if (name !== undefined || handshake === null || "rejection" in handshake || !remove.includes(handshake.name)) continue;
    const old = members.find((member) => member.name === handshake.name);
    if (old !== undefined && voters.includes(old.id) && old.id !== memberOf(handshake)) return sameName(view, old.name);
  }
  return null;
}

function sameName(view: LocalView, name: string): string {
  return `${name} is already a member, and one change cannot replace it with a node of the same name: ${howToReplace(view, name)}`;
}

/** Describes the member that already has the name or the address of an added one. Null if this node knows of none. */
export function conflictIn(view: LocalView, added: readonly NewMember[], remove: readonly string[]): string | null {
  const { members } = view.configuration;
  for (const wanted of added) {
    const member =
      members.find(({ name }) => name === (wanted.name ?? wanted.address)) ??
      members.find(({ name, address }) => address === wanted.address && !remove.includes(name));
    if (member === undefined) continue;
    if (remove.includes(member.name)) return sameName(view, member.name);
    const rest = added.length + remove.length > 1 ? ". No part of the change was made" : "";
    return describeConflict(view, member, wanted) + rest;
  }
  return null;
}

function describeConflict(view: LocalView, member: MemberRecord, wanted: NewMember): string {
  const { id, name, address } = member;
  if (isPlaceholder(id))
    return `${name} was already added, but has not joined. To add it again, ${howToUndo(view, member)} first`;
  const subject = `${name} at ${address} is already a member`;
  if (id !== view.id && !view.peers.reaches(id))
    return `${subject}, but ${memberName(view.id)} has no connection to it. If it has lost its data, ${howToReplace(view, name)}`;
  if (wanted.address !== address || (wanted.name ?? name) !== name)
    return `${subject}, and is running: give the new node its own name and address`;
  return view.configuration.learners.includes(id)
    ? `${subject}, as a learner: to make it a voter, use ${command(view, "promote")}`
    : `${subject} and votes, so it need not be added`;
}
