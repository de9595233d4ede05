/** The background tasks that a member starts once its node is open. */

import { setTimeout } from "node:timers/promises";
import type { RaftNode } from "@quorate/raft";
import { WITHOUT_COMMITS } from "@quorate/raft/internal";
import { RaftError } from "@quorate/raft/runtime";
import { type Backend, Lane } from "../api/index.js";
import { encodeAttributes, encodeCommand, type KvMachine } from "../store/index.js";
import type { LeaderWatch } from "./leader-watch.js";

const PUBLISH_RETRY_MS = 500;
const PUBLISH_CHECK_MS = 10_000;
const REPLAY_CHECK_MS = 500;

/**
 * Resolves when the node has replayed its log or has stopped, which is exactly what a stale read waits for. Watches do not wait
 * on their own: a watch created during replay would start at an old revision and report old writes as new.
 */
export async function untilReplayed(node: RaftNode<KvMachine>): Promise<void> {
  for (;;) {
    try {
      return await node.read(() => undefined, { consistency: "stale", timeoutMs: REPLAY_CHECK_MS });
    } catch (error) {
      if (!(error instanceof RaftError) || error.code !== "timeout") return;
    }
  }
}

/** Whether this member has applied its own record, and so has caught up with the cluster at least once. */
export function hasCaughtUpOnce({ node, memberId }: Pick<Backend, "node" | "memberId">): Promise<boolean> {
  return node.read((machine) => machine.members.get(memberId) !== undefined, { consistency: "stale" }).catch(() => false);
}

/** Keeps the term and the leader up to date. Resolves when the node fails or is removed. */
export function follow(backend: Backend, leaders: LeaderWatch): Promise<string> {
  const events = backend.node.events(WITHOUT_COMMITS);
  return new Promise((resolve) => {
    const loop = async (): Promise<void> => {
      for await (const event of events) {
        leaders.follow(event, () => backend.status());
        backend.behavior.strictCheck?.follow(event);
        if (event.type === "leaderChanged" || event.type === "dropped") backend.leases.deadlines.interrupt();
        if (event.type === "termChanged") backend.term = event.term;
        if (event.type === "dropped") backend.term = backend.status().currentTerm;
        if (event.type === "failed" || event.type === "removed") resolve(event.reason);
      }
    };
    loop().catch((error: unknown) => resolve(String(error)));
  });
}

/**
 * Keeps this member's name and client URLs published until the signal is aborted. The table of records evicts its oldest entry, so members
 * that come and go eventually displace the record of one that stays.
 */
export async function publish(
  { node, memberId }: Pick<Backend, "node" | "memberId">,
  name: string,
  clientUrls: readonly string[],
  signal: AbortSignal,
  checkEveryMs = PUBLISH_CHECK_MS,
): Promise<void> {
  const command = encodeCommand("attributes", encodeAttributes({ memberId, name, clientUrls }));
  const isPublished = (machine: KvMachine): boolean => {
    const published = machine.members.get(memberId);
    return published?.name === name && published.clientUrls.join() === clientUrls.join();
  };
  while (!signal.aborted) {
    try {
      if (!(await node.read(isPublished, { signal }))) await node.propose(command, { caller: Lane.system, signal });
      do await setTimeout(checkEveryMs, undefined, { signal, ref: false });
      while (await node.read(isPublished, { consistency: "stale", signal }));
    } catch {
      // Rejects when the signal is aborted, which ends the loop.
      await setTimeout(PUBLISH_RETRY_MS, undefined, { signal }).catch(() => {});
    }
  }
}
