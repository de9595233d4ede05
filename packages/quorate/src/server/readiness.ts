/** Decides whether a member is ready to serve, and explains what it is waiting for. */
import { setTimeout } from "node:timers/promises";
import type { NodeStatus, RaftNode } from "@quorate/raft";

const RETRY_MS = 50;

/** Resolves after the node's first linearizable read. Stays pending if the node stops first. */
export async function untilCaughtUp(node: RaftNode): Promise<void> {
  while (!hasStopped(node.status())) {
    try {
      return await node.read(() => undefined);
    } catch {
      await setTimeout(RETRY_MS, undefined, { ref: false });
    }
  }
  return new Promise(() => undefined);
}

function hasStopped({ state }: NodeStatus): boolean {
  return state === "closed" || state === "failed" || state === "removed";
}

/** Returns why the member is not ready, or null if it is. */
export function obstacleOf(status: NodeStatus, hasCaughtUp: boolean): string | null {
  const { state, failure, leader, obstacles, peers } = status;
  if (hasStopped(status)) return failure ?? "the member is closed";
  if (leader !== null) return hasCaughtUp ? null : "the member is catching up with the leader";
  if (obstacles.length > 0) return obstacles.join("; ");
  if (state === "joining") return "an existing member must add it with node.membership.add";
  const missing = peers.filter(({ connected }) => !connected).map(({ name, address }) => `${name} at ${address}`);
  return missing.length > 0 ? `no connection to ${missing.join(", ")}` : "no leader is known";
}
