/**
 * Both sides of AppendEntries (Raft section 5.3). A follower with a conflicting log rejects the request and hints where the logs
 * may match (`refuse`). The leader then moves nextIndex back by whole terms instead of single entries (`refused`).
 */

import { abandonLostEntries, recordLeaderMatch, takeCopies } from "../damaged-log/repair.js";
import { noteLeaderContact } from "../election/role.js";
import { endTransfer, sendTimeoutNow } from "../election/transfer.js";
import { invariant } from "../invariants.js";
import { decodeConfiguration } from "../membership/configuration-codec.js";
import type { AppendEntries, AppendEntriesResponse } from "../message.js";
import { send } from "../outbox.js";
import { promiseLease, usesLeases } from "../reads/lease.js";
import { interruptTransfer, resumeTransfer, startTransfer } from "../snapshot/sending.js";
import { emit, ignore, type RaftState } from "../state.js";
import type { Entry, Index, MemberId } from "../types.js";
import { advanceCommit, followCommit } from "./commit.js";
import { extendLog, truncateLog } from "./log-append.js";
import { enterProgress, type Progress, recordAcknowledged, recordSent } from "./progress.js";
import { resetIdle, staysQuiescent } from "./quiescence.js";

/** A probe may be refused, or overtaken by its repetition, so it risks only this many bytes of entries. */
const PROBE_BYTES = 64 * 1024;

/** Sends each follower as much as its window allows. Called once per turn, so that the turn's proposals are batched. */
export function replicate(state: RaftState): void {
  for (const progress of state.leadership?.progress.values() ?? []) replicateTo(state, progress);
}

export function replicateTo(state: RaftState, progress: Progress): void {
  if (progress.state === "snapshot" || !progress.knowsForgotten) return;
  if (progress.state === "probe") {
    // The first probe includes entries, because the first guess is usually right.
    if (progress.probeSentAt === null) probe(state, progress, state.log.bytesAt(progress.nextIndex) <= PROBE_BYTES);
    return;
  }
  while (hasCapacity(state, progress) && progress.nextIndex <= state.log.lastIndex) {
    const entries = sendAppend(state, progress);
    if (entries === null) return;
    recordSent(progress, entries, state.now);
  }
  // No entries are left to carry the commit index. It is sent alone, so that followers apply without waiting for a heartbeat.
  if (progress.nextIndex > state.log.lastIndex && progress.sentCommit < Math.min(state.commitIndex, progress.nextIndex - 1))
    sendAppend(state, progress, 0);
}

function probe(state: RaftState, progress: Progress, withEntries: boolean): void {
  if (progress.matchIndex >= state.log.lastIndex && progress.sentCommit >= state.commitIndex) return;
  const { maxEntriesPerMessage, maxBytesPerMessage } = state.options;
  progress.probeSentAt = state.now;
  sendAppend(state, progress, withEntries ? maxEntriesPerMessage : 0, Math.min(PROBE_BYTES, maxBytesPerMessage));
}

function hasCapacity(state: RaftState, progress: Progress): boolean {
  if (progress.nextIndex <= state.commitIndex && progress.inflightBytes >= progress.backlogWindow) return false;
  return progress.inflight.length < state.options.maxInflightMessages && progress.inflightBytes < state.options.maxInflightBytes;
}

/**
 * Sends one AppendEntries with as many entries as fit. Returns null, and starts a snapshot transfer, if the entries have been
 * compacted.
 */
function sendAppend(
  state: RaftState,
  progress: Progress,
  maxEntries = state.options.maxEntriesPerMessage,
  maxBytes = state.options.maxBytesPerMessage,
): readonly Entry[] | null {
  const { log, commitIndex } = state;
  const prevLogIndex = progress.nextIndex - 1;
  const prevLogTerm = log.termAt(prevLogIndex);
  if (prevLogTerm === null) {
    startTransfer(state, progress);
    return null;
  }
  const entries = log.slice(progress.nextIndex, maxBytes, maxEntries);
  progress.sentCommit = Math.min(commitIndex, prevLogIndex + entries.length);
  send(state, progress.id, {
    type: "AppendEntries",
    term: state.currentTerm,
    prevLogIndex,
    prevLogTerm,
    entries,
    leaderCommit: commitIndex,
    leases: usesLeases(state),
  });
  return entries;
}

/** Retries unacknowledged work after a heartbeat response has shown that the follower is reachable. */
export function probeAgain(state: RaftState, progress: Progress): void {
  if (progress.state === "snapshot") {
    resumeTransfer(state, progress);
  } else if (progress.state === "probe") {
    if (progress.probeSentAt === null) replicateTo(state, progress);
    // The probe may be lost or only late, so its entries are not repeated (rule: ask before sending again).
    else if (state.now - progress.probeSentAt >= state.options.heartbeatIntervalMicros) probe(state, progress, false);
  } else if (progress.matchIndex < state.log.lastIndex && progress.inflight.length > 0 && !progress.ackedSinceHeartbeat) {
    // Nothing was acknowledged since the last heartbeat. If the entries were lost, the follower refuses this append.
    sendAppend(state, progress, 0);
  }
  progress.ackedSinceHeartbeat = false;
}

/**
 * Whether a correct leader could have sent these entries: contiguous indexes, non-decreasing terms no higher than its own, and
 * valid configurations.
 */
function isWellFormed(message: AppendEntries): boolean {
  if (message.prevLogTerm > message.term) return false;
  let index = message.prevLogIndex;
  let term = message.prevLogTerm;
  for (const entry of message.entries) {
    if (entry.index !== index + 1 || entry.term < term || entry.term > message.term) return false;
    if (entry.type === "configuration" && decodeConfiguration(entry.data) === null) return false;
    index = entry.index;
    term = entry.term;
  }
  return true;
}

/** Steps 2 to 5 of AppendEntries in Raft Figure 2. handlers.ts has performed step 1, so the sender is the current leader. */
export function handleAppendEntries(state: RaftState, from: MemberId, message: AppendEntries): void {
  if (!staysQuiescent(state, from, message)) {
    noteLeaderContact(state, from);
    promiseLease(state, from, message.leases);
  }
  if (!isWellFormed(message)) return ignore(state, from, message, "malformed");
  if (state.repair !== null) takeCopies(state, state.repair, from, message.entries);
  const { log } = state;
  const { prevLogIndex, prevLogTerm } = message;
  // Entries before the start of this log are committed, so they match every leader's log.
  if (prevLogIndex >= log.start.index && !log.matches(prevLogIndex, prevLogTerm)) {
    invariant(
      prevLogIndex > state.commitIndex,
      "leader completeness",
      () => `the leader of term ${message.term} has term ${prevLogTerm} at committed index ${prevLogIndex}`,
    );
    refuse(state, from, message);
    return;
  }
  const changed = takeEntries(state, message);
  const matchIndex = prevLogIndex + message.entries.length;
  if (changed) abandonLostEntries(state);
  recordLeaderMatch(state, matchIndex);
  followCommit(state, message.leaderCommit, matchIndex);
  send(
    state,
    from,
    {
      type: "AppendEntriesResponse",
      term: state.currentTerm,
      success: true,
      prevLogIndex,
      matchIndex,
      hintIndex: 0,
      hintTerm: 0,
    },
    // Hold the acknowledgement until the last of these entries is durable. An earlier batch may already contain it.
    log.ticketOf(Math.min(matchIndex, log.lastIndex)),
  );
}

/** Steps 3 and 4: truncate only at a real conflict, and append only missing entries. Returns true if the log changed. */
function takeEntries(state: RaftState, message: AppendEntries): boolean {
  const { log } = state;
  const position = message.entries.findIndex(({ index, term }) => index > log.start.index && !log.matches(index, term));
  const first = message.entries[position];
  if (first === undefined) return false;
  if (first.index <= log.lastIndex) {
    invariant(
      first.index > state.commitIndex,
      "leader completeness",
      () => `the leader of term ${message.term} has term ${first.term} at committed index ${first.index}`,
    );
    truncateLog(state, first.index);
  }
  extendLog(state, message.entries.slice(position));
  return true;
}

/** Rejects a request whose previous entry is missing, with a hint that skips whole terms (end of section 5.3). */
function refuse(state: RaftState, from: MemberId, { prevLogIndex, prevLogTerm }: AppendEntries): void {
  const { log } = state;
  const hintIndex = log.lastIndexWithTermAtMost(prevLogIndex - 1, prevLogTerm);
  const hintTerm = log.termAt(hintIndex) ?? 0;
  emit(state, { type: "appendRefused", peer: from, prevLogIndex, hintIndex, hintTerm });
  refuseEntries(state, from, prevLogIndex, hintIndex, hintTerm);
}

export function refuseEntries(state: RaftState, to: MemberId, prevLogIndex: Index, hintIndex = 0, hintTerm = 0): void {
  const { currentTerm: term } = state;
  send(state, to, { type: "AppendEntriesResponse", term, success: false, prevLogIndex, matchIndex: 0, hintIndex, hintTerm });
}

/** Handles a follower's response in the current term. */
export function handleAppendEntriesResponse(state: RaftState, progress: Progress, message: AppendEntriesResponse): void {
  if (message.success) accepted(state, progress, message);
  else refused(state, progress, message);
}

function accepted(state: RaftState, progress: Progress, message: AppendEntriesResponse): void {
  if (message.matchIndex > state.log.lastIndex) return ignore(state, progress.id, message, "malformed");
  progress.ackedSinceHeartbeat = true;
  const advanced = message.matchIndex > progress.matchIndex;
  if (advanced) {
    progress.matchIndex = message.matchIndex;
    progress.nextIndex = Math.max(progress.nextIndex, progress.matchIndex + 1);
  }
  recordAcknowledged(state, progress, message.matchIndex);
  if (progress.state === "probe" || (progress.state === "snapshot" && progress.matchIndex >= state.log.start.index)) {
    enterProgress(state, progress, "replicate", progress.matchIndex + 1);
  }
  if (advanced) advanceCommit(state);
  sendTimeoutNow(state);
  // There is usually nothing to send, because another follower's acknowledgement already triggered it.
  if (progress.nextIndex <= state.log.lastIndex || progress.sentCommit < state.commitIndex) state.mustReplicate = true;
}

/** Moves nextIndex back, past every term that the follower can't have, but never below what is known to match. */
function refused(state: RaftState, progress: Progress, message: AppendEntriesResponse): void {
  const { log } = state;
  const stale =
    progress.state === "snapshot" ||
    message.prevLogIndex <= progress.matchIndex ||
    message.hintIndex >= message.prevLogIndex ||
    (progress.state === "probe" && message.prevLogIndex !== progress.nextIndex - 1);
  if (stale) return ignore(state, progress.id, message, "staleResponse");
  const agreed = log.lastIndexWithTermAtMost(message.hintIndex, message.hintTerm);
  // If the hint is before the start of the log, the follower needs a snapshot. The next send detects that from nextIndex.
  const nextIndex = message.hintIndex < log.start.index ? message.hintIndex + 1 : agreed + 1;
  enterProgress(state, progress, "probe", Math.min(nextIndex, message.prevLogIndex));
  replicateTo(state, progress);
}

/** The transport lost the messages in flight to this member. */
export function peerLost(state: RaftState, id: MemberId): void {
  const progress = state.leadership?.progress.get(id);
  if (progress === undefined) return;
  // The loss may be brief, so the leader tries a few rounds before it quiesces without this member.
  if (!progress.unreachable && state.leadership?.quiescent === false) resetIdle(state);
  progress.unreachable = true;
  if (state.leadership?.transfer?.target === id) endTransfer(state, "targetLost");
  if (progress.state === "snapshot") return interruptTransfer(progress);
  enterProgress(state, progress, "probe", progress.matchIndex + 1);
  state.mustReplicate = true;
}
