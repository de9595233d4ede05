/**
 * One *scrub* removes from a member's directory everything that was superseded before the scrub began:
 *
 * 1. If `purge` has asked for it, or the member has just started, every replica catches up with its leader. Any other scrub
 *    leaves late commands to the next one.
 * 2. Sessions and idempotency keys whose time is up expire, with their results.
 * 3. A host waits briefly for the groups that are starting, or whose data is about to be deleted.
 * 4. The log seals its segment.
 * 5. A few replicas at a time store their state twice, so that repair still has two snapshots. They then delete their older snapshots,
 *    and drop the entries before the new ones, even those that a follower needs, unless it is catching up.
 * 6. The log moves what is left in the sealed segments to its end, and deletes them, including one that it has kept for recycling.
 * 7. A host empties its removal fence, which has the name of a removed group.
 *
 * Each step is one that a member also takes for other reasons, so a crash needs no recovery of its own, and no format is new.
 */

import type { Group } from "../../group/group.js";
import type { LogPurge } from "../../log/log-purge.js";
import { type Task, together } from "../../task.js";
import type { AbortableCall } from "../abortable-call.js";
import type { HostPurge, IdleData } from "../many-groups.js";
import type { RunningGroups } from "../running-groups.js";
import { type Findings, subjectOf } from "./findings.js";
import { catchUp, dropSuperseded, expireResults, hasSessionResults } from "./replica.js";

/** Each of these may wake an idle group, or wait for a leader. */
const MAX_CATCHING_UP = 128;
/** Snapshots compete with the log for the disk. */
const MAX_WRITING = 4;

export interface ScrubParts {
  readonly root: Group;
  /** It is aborted when the member stops. */
  readonly scrub: AbortableCall;
  readonly groups: RunningGroups;
  readonly log: LogPurge;
  /** Null for a process with a single group. */
  readonly host: HostPurge | null;
}

/** Returns the log's `changes` that the scrub has covered. Throws if it has to give up. */
export function* runScrub(parts: ScrubParts, catchesUp: boolean, findings: Findings): Task<number> {
  const { root, scrub, groups, log, host } = parts;
  const behind = new Set<Group>();
  const prepare = function* (node: Group): Task<void> {
    if (node.running === null || node.isNonMember) return;
    if (catchesUp && !(yield* catchUp(node))) behind.add(node);
    else yield* expireResults(node);
  };
  // The list comes first, because it says which of the other groups were removed.
  yield* prepare(root);
  const others = (): readonly Group[] => groups.all.filter((node) => node !== root);
  const prepared = new Set(others());
  yield* forEach([...prepared], prepare, MAX_CATCHING_UP);
  if (host !== null) yield* settle(parts, host);
  const started = others().filter((node) => !prepared.has(node));
  yield* forEach(started, prepare, MAX_CATCHING_UP);

  const { changes } = log;
  const nodes = groups.all;
  const idle = host?.idleData() ?? [];
  for (const { subject, text, change } of idle) {
    findings.add("replica", subject, text);
    findings.isIncomplete ||= change === "starts";
  }
  const sealed = yield* log.seal();
  const purge = function* (node: Group): Task<void> {
    if (node.running === null || node.removal !== null) return;
    const subject = subjectOf(node);
    if (behind.has(node))
      findings.add("replica", subject, "no leader has confirmed that the replica is up to date. Purge again once there is one");
    if (node.running.runner.durable !== null)
      findings.add("database", subject, "the state machine has its own storage, which it must erase itself");
    if (hasSessionResults(node))
      findings.add("session", subject, "an open session keeps its latest results until its next command, or until it ends");
    const keysMs = node.executor?.keysExpireInMs ?? null;
    if (keysMs !== null) findings.add("session", subject, keysText(keysMs));
    const failure = yield* dropSuperseded(scrub, node);
    if (failure === null || node.removal !== null) return;
    findings.add("replica", subject, failure);
    findings.isIncomplete = true;
  };
  yield* forEach(nodes, purge, MAX_WRITING);
  // A replica whose removal has begun during the scrub may have been skipped, and keeps its files until the removal has finished.
  const skipped = new Set(nodes.filter(({ removal }) => removal !== null).map(({ number }) => number));
  for (const { group } of idle) skipped.delete(group);
  if (host !== null && skipped.size > 0) {
    yield* settle(parts, host);
    for (const { group, subject, text } of host.idleData()) if (skipped.has(group)) findings.add("replica", subject, text);
  }
  yield* log.removeThrough(sealed);
  yield* host?.eraseNames() ?? [];
  return changes;
}

/** Groups with the same text share a finding, so the time is rounded up. */
function keysText(expireInMs: number): string {
  const minutes = Math.ceil(expireInMs / 900_000) * 15 || 15;
  return `calls with a key have stored their results, which expire within ${minutes} minutes of running, or once their events are handled. Purge again after that`;
}

function* forEach(nodes: readonly Group[], body: (node: Group) => Task<void>, max: number): Task<void> {
  yield* together(
    nodes.map((node) => () => body(node)),
    max,
  );
}

/** Groups that begin to change later do not prolong the wait. Progress does, because a host may be opening thousands of groups. */
function* settle({ root, scrub }: ScrubParts, host: HostPurge): Task<void> {
  const changing = (): readonly IdleData[] => host.idleData().filter(({ change }) => change !== "none");
  const awaited = new Set(changing().map(({ group }) => group));
  for (let least = Number.POSITIVE_INFINITY, deadline = 0; ; yield* scrub.pause()) {
    const left = changing().filter(({ group }) => awaited.has(group)).length;
    if (left < least) [least, deadline] = [left, root.clock.now() + host.settleTimeouts * root.options.electionTimeoutMs * 1000];
    if (left === 0 || root.clock.now() >= deadline) return;
  }
}
