/**
 * Checks that the remaining voters still form a quorum after some leave, judging by this node's connections. A change that no
 * majority can commit stays pending and blocks the cluster, so it should not be requested by mistake. A member that is down may
 * always leave, because no quorum depends on it.
 */
import type { NodeStatus, PeerStatus } from "@quorate/raft";

export type Connections = Pick<NodeStatus, "id" | "voters"> & {
  readonly peers: readonly Pick<PeerStatus, "name" | "address" | "connected">[];
};

export interface Shortage {
  readonly staying: readonly string[];
  readonly up: readonly string[];
  /** How many of the remaining members are needed. */
  readonly needed: number;
}

/** Returns null if a quorum remains. `coming` lists new voters, which count as up because they must catch up first. */
export function shortageAfter(node: NodeStatus, leaving: readonly string[], coming: readonly string[] = []): Shortage | null {
  if (!leaving.some((name) => node.voters.includes(name) && isUp(node, name))) return null;
  const old = node.voters.filter((name) => !leaving.includes(name));
  const staying = [...old, ...coming];
  const up = [...old.filter((name) => isUp(node, name)), ...coming];
  const needed = quorumOf(staying.length);
  return up.length >= needed ? null : { staying, up, needed };
}

/** Whether the member is this node, or connected to it. */
export function isUp({ id, peers }: Connections, name: string): boolean {
  return name === id || peers.some((peer) => peer.name === name && peer.connected);
}

export function quorumOf(voters: number): number {
  return Math.floor(voters / 2) + 1;
}
