/**
 * Checks that the remaining voters still form a quorum after some leave, judging by this node's connections. A change that no
 * majority can commit stays pending and blocks the cluster, so it should not be requested by mistake. A member that is down may
 * always leave, because no quorum depends on it.
 */
import type { NodeStatus } from "@quorate/raft";

export interface Shortage {
  readonly staying: readonly string[];
  readonly up: readonly string[];
  /** How many of the remaining members are needed. */
  readonly needed: number;
}

/** Returns null if a quorum remains. `coming` lists new voters, which count as up because they must catch up first. */
export function shortageAfter(
  { voters, peers, id }: NodeStatus,
  leaving: readonly string[],
  coming: readonly string[] = [],
): Shortage | null {
  const isUp = (name: string): boolean => name === id || peers.some((peer) => peer.name === name && peer.connected);
  if (!leaving.some((name) => voters.includes(name) && isUp(name))) return null;
  const old = voters.filter((name) => !leaving.includes(name));
  const staying = [...old, ...coming];
  const up = [...old.filter(isUp), ...coming];
  const needed = Math.floor(staying.length / 2) + 1;
  return up.length >= needed ? null : { staying, up, needed };
}
