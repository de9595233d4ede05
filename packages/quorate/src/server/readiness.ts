/** Waits until a member of a static cluster is ready to serve. */
import { setTimeout } from "node:timers/promises";
import type { NodeStatus, RaftNode } from "@quorate/raft";

const RETRY_MS = 50;

/** Stays pending if the node stops first. */
export async function untilReady(node: RaftNode): Promise<void> {
  while (!node.readiness().ready) {
    if (hasStopped(node.status())) return new Promise(() => undefined);
    // The node's own check is a read that was submitted earlier, so it normally completes no later than this one.
    await node.read(() => undefined).catch(() => undefined);
    if (!node.readiness().ready) await setTimeout(RETRY_MS, undefined, { ref: false });
  }
}

function hasStopped({ state }: NodeStatus): boolean {
  return state === "closed" || state === "failed" || state === "removed";
}
