/** The members as etcd's clients see them. */
import type { MessageInitShape } from "@bufbuild/protobuf";
import type { MemberStatus, NodeStatus } from "@quorate/raft";
import type { MemberSchema } from "../../protocol/gen/cluster_pb.js";
import type { KvMachine } from "../../store/index.js";
import type { Backend } from "../backend.js";
import { type Header, headerAt } from "../header.js";
import { idOf, isUnheard } from "./ids.js";
import { peerSchemeOf } from "./peer-url.js";

type Member = MessageInitShape<typeof MemberSchema>;

/** The name and the client URLs that each member has published, by member ID. */
export type Published = KvMachine["members"];

export function publishedIn({ members }: KvMachine): Published {
  return new Map(members);
}

/** Reads this member's own store. The result is empty if there is none: before bootstrap, or after the member was removed. */
export async function knownAttributes({ node }: Backend): Promise<Published> {
  try {
    return await node.read(publishedIn, { consistency: "stale" });
  } catch {
    return new Map();
  }
}

/** The fields that all responses of the Cluster service share. Their header has no revision. */
export interface MemberList {
  readonly header: Header;
  readonly members: Member[];
}

export function memberList(backend: Backend, node: NodeStatus, published: Published): MemberList {
  return {
    header: headerAt(backend, 0, node.currentTerm),
    members: node.members.map((member) => describeMember(backend, node, member, published)),
  };
}

/** As in etcd, a member that has not started has no name. The published name may be longer than the node's. */
export function describeMember({ peerTls }: Backend, node: NodeStatus, member: MemberStatus, published: Published): Member {
  const id = idOf(member);
  return {
    ID: id,
    name: isUnheard(member) ? "" : (published.get(id)?.name ?? member.name),
    peerURLs: [`${peerSchemeOf(peerTls)}://${member.address}`],
    clientURLs: [...(published.get(id)?.clientUrls ?? [])],
    isLearner: isPermanentLearner(node, member),
  };
}

/** A member that was added as a voter is a learner while it catches up, but etcd's clients expect to see a voter. */
export function isPermanentLearner({ configuration }: NodeStatus, { voter, name }: MemberStatus): boolean {
  return !voter && configuration.staged?.promote.includes(name) !== true;
}
