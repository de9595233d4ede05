/** The steps of a scrub (scrub.ts) for one running replica. */

import type { Index, Micros } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Group } from "../../group/group.js";
import { submitRead } from "../../group/requests.js";
import { retryUntilKnown } from "../../group/sessions/retry-until-known.js";
import type { StartedGroup } from "../../group/start-group.js";
import { call, perform, type Task } from "../../task.js";
import type { AbortableCall, Listeners } from "../abortable-call.js";
import { notify } from "../abortable-call.js";

/** In election timeouts. */
const LEADER_TIMEOUTS = 5;
const BUSY_TIMEOUTS = 10;
/** Two steps suffice, and one more may fail in a clash with other work on the snapshots. */
const MAX_STEPS = 3;
/** No session has this ID. */
const NO_SESSION = 0;

const STOPPED = "the replica stopped during the purge. Purge again";

export function hasSessionResults({ running }: Group): boolean {
  for (const { keptBytes } of running?.runner.sessions.sessions.values() ?? []) if (keptBytes > 0) return true;
  return false;
}

function mayHaveExpired(node: Group): boolean {
  return !node.isNonMember && hasSessionResults(node);
}

export function mayHaveSuperseded(node: Group): boolean {
  const { running } = node;
  if (running === null) return false;
  return running.snapshots.compaction.keepsDataBefore(running.raft.lastApplied) || mayHaveExpired(node);
}

/** Returns whether the replica has applied every command that was acknowledged before the call. */
export function catchUp(node: Group): Task<boolean> {
  const timeoutMs = LEADER_TIMEOUTS * node.options.electionTimeoutMs;
  return call((done) => submitRead(node, "linearizable", timeoutMs, (error) => done(null, error === null)));
}

/**
 * Sessions expire only through the log, so an idle group needs an entry. This one only advances their clock.
 */
export function* expireResults(node: Group): Task<void> {
  if (!mayHaveExpired(node)) return;
  const timeoutMs = LEADER_TIMEOUTS * node.options.electionTimeoutMs;
  yield* perform((done) => retryUntilKnown(node, { kind: "keepAlive", session: NO_SESSION }, timeoutMs, () => done(null)));
}

/** Replaces the replica's snapshots and applied entries with its current state. Returns null, or why it could not. */
export function* dropSuperseded(scrub: AbortableCall, node: Group): Task<string | null> {
  const { running, clock, options } = node;
  if (running === null) return STOPPED;
  const { raft, snapshots } = running;
  const position = { index: raft.lastApplied, term: raft.termAt(raft.lastApplied) ?? 0 };
  const patience: Micros = BUSY_TIMEOUTS * options.electionTimeoutMs * 1000;
  let deadline = clock.now() + patience;
  let steps = 0;
  if (snapshots.compaction.keepsDataBefore(position.index) && !(yield* hasSpace(running)))
    return "the volume has no space for a new snapshot. Free some space, and purge again";
  while (snapshots.compaction.keepsDataBefore(position.index)) {
    if (snapshots.isStopped) return STOPPED;
    if (steps === MAX_STEPS) return "a new snapshot could not be written. See the member's warnings, and purge again";
    if (clock.now() > deadline)
      return "the replica is being repaired, migrated, backed up or copied to another member. Purge again when that has finished";
    yield* awaitFollowers(scrub, node, running, position.index);
    if (snapshots.isStopped) return STOPPED;
    const outcome = yield* step(scrub, running, (done) => snapshots.compaction.purge(position, done));
    if (outcome !== "blocked") steps += 1;
    if (outcome !== "blocked" || snapshots.isWriting()) deadline = clock.now() + patience;
    if (outcome !== "advanced") yield* scrub.pause();
  }
  return null;
}

/** A follower that lacks a dropped entry needs the whole state, so the leader waits for as long as its followers gain on `index`. */
function* awaitFollowers(
  scrub: AbortableCall,
  { clock, options }: Group,
  { snapshots }: StartedGroup<StateMachine>,
  index: Index,
): Task<void> {
  let least = Number.POSITIVE_INFINITY;
  let deadline: Micros = 0;
  while (!snapshots.isStopped) {
    const lacking = snapshots.compaction.followersLack(index);
    if (lacking < least) [least, deadline] = [lacking, clock.now() + options.electionTimeoutMs * 1000];
    if (lacking === 0 || clock.now() > deadline) return;
    yield* scrub.pause();
  }
}

function* hasSpace({ runner, snapshots }: StartedGroup<StateMachine>): Task<boolean> {
  if (runner.durable !== null) return true;
  return yield* call((done) =>
    snapshots.parts.files.freeBytes((free) => done(null, free === null || free >= snapshots.neededBytes)),
  );
}

type Outcome = "advanced" | "blocked" | "failed";

/** The work of a replica that stops never calls back. */
function* step(
  scrub: AbortableCall,
  { snapshots }: StartedGroup<StateMachine>,
  start: (done: (outcome: Outcome) => void) => void,
): Task<Outcome> {
  let outcome = null as Outcome | null;
  const ended: Listeners = new Set();
  start((result) => {
    outcome ??= result;
    notify(ended);
  });
  while (outcome === null && !snapshots.isStopped) yield* scrub.pause({ endsEarly: ended });
  // The replica's own callbacks must finish before it gets more work.
  yield* scrub.pause({ duration: 0 });
  return outcome ?? "blocked";
}
