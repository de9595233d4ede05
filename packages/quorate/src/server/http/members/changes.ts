/** Translates between protocol.ts and a node. A server does this for its clients, and `quorate member` for a node's local socket. */
import type { ChangeOptions, Membership, MembershipProgress, MembershipResult, NewMember, NodeStatus } from "@quorate/raft";
import { IF_QUORUM_LOST } from "@quorate/raft/internal";
import { idOf, isUnheard } from "../../../api/cluster/ids.js";
import { peerSchemeOf, schemeMismatch } from "../../../api/cluster/peer-url.js";
import { shortageAfter } from "../../../api/cluster/safety.js";
import type { ChangeProgress, MembersView, MemberView, WantedMemberChange } from "./protocol.js";

type PeerTls = { readonly optional?: boolean } | undefined;

// ---- Members ----

/** `urls` returns the client URLs of a member. */
export function viewOf(node: NodeStatus, peerTls: PeerTls, urls = (_id: bigint): readonly string[] => []): MembersView {
  const led = node.members.find(({ name }) => name === node.leader?.name);
  return {
    clusterId: node.clusterId.slice(0, 16),
    answeredBy: node.id,
    state: node.state,
    recovering: node.recovering,
    leader: node.leader === null ? null : { name: node.leader.name, clientUrls: led === undefined ? [] : urls(idOf(led)) },
    lastLogIndex: node.lastLogIndex,
    members: node.members.map((member) => ({
      name: member.name,
      id: idOf(member).toString(16),
      address: member.address,
      peerUrl: `${peerSchemeOf(peerTls)}://${member.address}`,
      clientUrls: urls(idOf(member)),
      started: !isUnheard(member),
      ...(member.obstacle !== undefined && { obstacle: member.obstacle }),
      voter: member.voter,
      leader: member.name === node.leader?.name,
      ...linkTo(node, member.name),
    })),
    configuration: node.configuration,
  };
}

function linkTo(node: NodeStatus, name: string): Pick<MemberView, "connected" | "dialFailure" | "matchIndex"> {
  if (name === node.id) return { connected: true, matchIndex: node.role === "leader" ? node.lastLogIndex : null };
  const peer = node.peers.find((each) => each.name === name);
  return {
    connected: peer?.connected ?? false,
    ...(peer?.dialFailure !== undefined && { dialFailure: peer.dialFailure }),
    matchIndex: node.role === "leader" ? (peer?.matchIndex ?? null) : null,
  };
}

// ---- Changes ----

export function makeChange(
  membership: Membership,
  wanted: WantedMemberChange,
  options: ChangeOptions,
): Promise<MembershipResult> {
  switch (wanted.kind) {
    case "add":
      return membership.add(wanted.members.map(asNewMember), { ...options, learner: wanted.learner });
    case "remove":
      return membership.remove(wanted.names, options);
    case "replace":
      return membership.replace({ remove: wanted.remove, add: wanted.add.map(asNewMember) }, options);
    case "promote":
      return membership.promote(wanted.names, options);
    case "demote":
      return membership.demote(wanted.names, options);
    case "cancel":
      return membership.cancel(options);
    case "wait":
      return membership.wait(options);
  }
}

function asNewMember({ name, address }: { readonly name?: string | undefined; readonly address: string }): NewMember {
  return name === undefined ? { address } : { name, address };
}

export function withSnapshots(
  { waitingFor, obstacles, catchingUp, ...progress }: MembershipProgress,
  peers: NodeStatus["peers"],
): ChangeProgress {
  return {
    ...progress,
    waitingFor,
    obstacles,
    catchingUp: catchingUp
      .filter(({ name }) => !waitingFor.includes(name))
      .map((each) => ({
        ...each,
        receivesSnapshot: peers.some(({ name, state }) => name === each.name && state === "snapshot"),
      })),
  };
}

/** Why the change must not be requested, or null. `tlsOptions` names the options for peer TLS as the user does. */
export function refusalOf(wanted: WantedMemberChange, node: NodeStatus, peerTls: PeerTls, tlsOptions: string): string | null {
  return schemeRefusal(wanted, peerTls, tlsOptions) ?? quorumRefusal(node, wanted);
}

function schemeRefusal(wanted: WantedMemberChange, peerTls: PeerTls, tlsOptions: string): string | null {
  const added = wanted.kind === "add" ? wanted.members : wanted.kind === "replace" ? wanted.add : [];
  const urls = added.flatMap(({ scheme, address }) => (scheme === undefined ? [] : [`${scheme}://${address}`]));
  return urls.map((url) => schemeMismatch(url, peerTls, tlsOptions)).find((mismatch) => mismatch !== null) ?? null;
}

function quorumRefusal(node: NodeStatus, wanted: WantedMemberChange): string | null {
  const leaving =
    wanted.kind === "remove" || wanted.kind === "demote" ? wanted.names : wanted.kind === "replace" ? wanted.remove : [];
  const coming = wanted.kind === "replace" ? wanted.add.map(({ name, address }) => name ?? address) : [];
  const shortage = shortageAfter(node, leaving, coming);
  if (shortage === null || shortage.staying.length === 0) return null;
  const { staying, up, needed } = shortage;
  // Without a leader, no member can be removed.
  const otherwise = node.leader === null ? `. ${IF_QUORUM_LOST}` : ", or first remove those that are permanently down";
  return `${leaving.join(", ")} can't leave now: a quorum of the remaining voters (${staying.join(", ")}) is ${needed}, but ${node.id} is connected to ${up.length === 0 ? "none" : `only ${up.join(", ")}`}: start the others${otherwise}`;
}
