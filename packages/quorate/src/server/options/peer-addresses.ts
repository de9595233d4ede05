/** Brings the peer addresses in the server's options into the form that the Raft node takes. */
import { type Founder, invalidOption, parseCluster } from "@quorate/raft/internal";
import { schemeMismatch, splitPeerUrl } from "../../api/cluster/peer-url.js";
import type { ServerOptions } from "./table.js";

/** Reduces peer URLs to host:port. Throws if a scheme contradicts `peerTls`. Malformed values are left for the node to report. */
export function withoutPeerSchemes(options: ServerOptions): ServerOptions & { readonly cluster?: readonly Founder[] } {
  const { cluster: given, ...rest } = options;
  const { peerAddress, listenPeer, peerTls = options.peerAutoTls === true ? {} : undefined } = options;
  const cluster = typeof given === "string" ? parseCluster(given) : given;
  const bare = (option: string, text: string): string => {
    if (typeof text !== "string") return text;
    if (schemeMismatch(text, peerTls, "") !== null)
      throw invalidOption(option, text, (name) => `: ${schemeMismatch(text, peerTls, name("peerTls"))}`);
    return splitPeerUrl(text).address;
  };
  const bareMember = (member: Founder): Founder =>
    typeof member?.address === "string" ? { ...member, address: bare("cluster", member.address) } : member;
  return {
    ...rest,
    ...(cluster !== undefined && { cluster: Array.isArray(cluster) ? cluster.map(bareMember) : cluster }),
    ...(peerAddress !== undefined && { peerAddress: bare("peerAddress", peerAddress) }),
    ...(listenPeer !== undefined && { listenPeer: bare("listenPeer", listenPeer) }),
  };
}
