/**
 * Sends a snapshot, one chunk at a time, to a follower that needs compacted entries (Raft section 7). Each response gives the
 * next offset, so a transfer can resume after a reconnect, or under a new leader with an identical snapshot.
 * `snapshotBytesPerSecond` limits the combined rate to all followers.
 */

import { invariant } from "../invariants.js";
import { type InstallSnapshotResponse, isSameContent } from "../message.js";
import { NO_RATE_LIMIT } from "../options.js";
import { send } from "../outbox.js";
import type { SnapshotPieceRead } from "../output.js";
import { advanceCommit } from "../replication/commit.js";
import { enterProgress, type Progress, type SnapshotTransfer } from "../replication/progress.js";
import { emit, ignore, type Leadership, type RaftState } from "../state.js";
import { EMPTY_BYTES, type Index, type MemberId, type Micros } from "../types.js";

/** An unacknowledged chunk is probed after one election timeout. The delay then doubles, up to this many election timeouts. */
const MAX_RESEND_TIMEOUTS = 4;
/** No follower expects this offset, so it ignores the chunk, and responds with the offset that it does expect. */
const PROBE_OFFSET = Number.MAX_SAFE_INTEGER;
/** Under a rate limit, chunks are sized so that at least this many fit into one second. */
const CHUNKS_PER_SECOND = 10;

/** Starts a transfer to a follower that needs compacted entries. */
export function startTransfer(state: RaftState, progress: Progress): void {
  const { lastIncludedIndex, lastIncludedTerm } = state.snapshot;
  invariant(lastIncludedIndex >= state.log.start.index, "purged <= snapshot", `${state.log.start.index} > ${lastIncludedIndex}`);
  enterProgress(state, progress, "snapshot", progress.nextIndex);
  const transfer: SnapshotTransfer = {
    lastIncludedIndex,
    lastIncludedTerm,
    content: null,
    offset: 0,
    waiting: "turn",
    since: state.now,
    patience: state.options.electionTimeoutMicros,
    interruptedAt: null,
  };
  progress.snapshot = transfer;
  emit(state, { type: "snapshotSending", peer: progress.id, lastIncludedIndex });
  requestChunk(state, transfer);
}

function requestChunk(state: RaftState, transfer: SnapshotTransfer): void {
  transfer.waiting = "turn";
  transfer.since = state.now;
  scheduleChunks(state);
}

/** Asks the driver to read the chunks that the rate limit allows. The follower that has waited longest goes first. */
export function scheduleChunks(state: RaftState): void {
  const { leadership, options } = state;
  if (leadership === null) return;
  const { snapshotBytesPerSecond: rate, snapshotChunkBytes } = options;
  const maxBytes = Math.min(snapshotChunkBytes, Math.ceil(rate / CHUNKS_PER_SECOND));
  while (Math.floor(leadership.snapshotsFrom) <= state.now) {
    const next = nextInTurn(leadership);
    if (next === null) return;
    const { id, transfer } = next;
    const { lastIncludedIndex, lastIncludedTerm, offset } = transfer;
    transfer.waiting = "read";
    transfer.since = state.now;
    if (rate < NO_RATE_LIMIT)
      leadership.snapshotsFrom = Math.max(leadership.snapshotsFrom, state.now) + (maxBytes * 1_000_000) / rate;
    state.output.snapshotReads.push({ to: id, lastIncludedIndex, lastIncludedTerm, offset, maxBytes });
  }
}

function nextInTurn({ progress }: Leadership): { readonly id: MemberId; readonly transfer: SnapshotTransfer } | null {
  let next: { readonly id: MemberId; readonly transfer: SnapshotTransfer } | null = null;
  for (const { id, snapshot: transfer } of progress.values())
    if (transfer?.waiting === "turn" && (next === null || transfer.since < next.transfer.since)) next = { id, transfer };
  return next;
}

/** When the rate limit will allow the next waiting chunk. Null if none is waiting. */
export function nextChunkAt(leadership: Leadership): Micros | null {
  return nextInTurn(leadership) === null ? null : Math.floor(leadership.snapshotsFrom);
}

/** Handles a chunk read by the driver. Null means that the file is missing or corrupt, and the transfer restarts later. */
export function chunkRead(
  state: RaftState,
  to: MemberId,
  lastIncludedIndex: Index,
  offset: number,
  chunk: SnapshotPieceRead | null,
): void {
  const progress = state.leadership?.progress.get(to);
  const transfer = progress?.snapshot;
  if (progress === undefined || transfer === undefined || transfer === null) return;
  if (transfer.lastIncludedIndex !== lastIncludedIndex || transfer.offset !== offset || transfer.waiting !== "read") return;
  if (chunk === null) {
    progress.snapshot = null;
    return;
  }
  const { data, done, content } = chunk;
  if (offset > 0 && !isSameContent(transfer.content, content)) {
    // The file was corrupt and has been replaced, so the follower's chunks belong to a different file.
    transfer.offset = 0;
    requestChunk(state, transfer);
    return;
  }
  transfer.content = content;
  transfer.waiting = "answer";
  transfer.isProbed = false;
  transfer.since = state.now;
  const { lastIncludedTerm } = transfer;
  const { currentTerm: term } = state;
  send(state, to, { type: "InstallSnapshot", term, lastIncludedIndex, lastIncludedTerm, content, offset, data, done });
}

/** The chunk in flight will not arrive, because the connection was lost or its send queue was full. */
export function interruptTransfer({ snapshot: transfer }: Progress): void {
  if (transfer?.waiting !== "answer") return;
  transfer.waiting = "connection";
  transfer.interruptedAt ??= transfer.offset;
}

/** Resumes the transfer immediately after a reconnect, at the follower's last known offset. */
export function reconnectTransfer(state: RaftState, progress: Progress): void {
  if (progress.snapshot?.waiting === "connection") resendOrRestart(state, progress, progress.snapshot);
}

/**
 * Switches to the latest snapshot only if the follower has received nothing yet. Always switching could keep a transfer from ever
 * finishing (ClickHouse/NuRaft #118).
 */
function resendOrRestart(state: RaftState, progress: Progress, transfer: SnapshotTransfer): void {
  const hasNewer = state.snapshot.lastIncludedIndex > transfer.lastIncludedIndex;
  if (transfer.offset === 0 && hasNewer) startTransfer(state, progress);
  else requestChunk(state, transfer);
}

/** Called when the follower is known to be alive. Restarts a refused transfer, or probes a stalled one. */
export function resumeTransfer(state: RaftState, progress: Progress): void {
  const { snapshot: transfer } = progress;
  if (transfer === null) startTransfer(state, progress);
  else if (transfer.waiting === "refused") {
    if (state.now - transfer.since >= state.options.electionTimeoutMicros) startTransfer(state, progress);
  } else if (transfer.waiting === "connection") resendOrRestart(state, progress, transfer);
  else if (transfer.waiting !== "turn" && state.now - transfer.since >= transfer.patience) {
    transfer.patience = Math.min(transfer.patience * 2, MAX_RESEND_TIMEOUTS * state.options.electionTimeoutMicros);
    if (transfer.waiting === "answer") probeTransfer(state, progress.id, transfer);
    else requestChunk(state, transfer);
  }
}

/**
 * Asks whether the chunk has arrived (rule: ask before sending again). The probe travels behind the chunk, so it finds the chunk
 * missing only if that was lost, however slow the link is.
 */
function probeTransfer(state: RaftState, to: MemberId, transfer: SnapshotTransfer): void {
  const { lastIncludedIndex, lastIncludedTerm, content } = transfer;
  transfer.isProbed = true;
  transfer.since = state.now;
  const empty = { offset: PROBE_OFFSET, data: EMPTY_BYTES, done: false };
  send(state, to, { type: "InstallSnapshot", term: state.currentTerm, lastIncludedIndex, lastIncludedTerm, content, ...empty });
}

export function handleInstallSnapshotResponse(state: RaftState, progress: Progress, message: InstallSnapshotResponse): void {
  const { status, lastIncludedIndex, lastIncludedTerm, offset } = message;
  if (status === "installed") return followerHas(state, progress, message);
  const transfer = progress.snapshot;
  if (transfer?.lastIncludedIndex !== lastIncludedIndex || transfer.lastIncludedTerm !== lastIncludedTerm)
    return ignore(state, progress.id, message, "staleResponse");
  if (status === "rejected") {
    // The follower's disk may be full. Wait, instead of resending the same chunk on every heartbeat.
    transfer.waiting = "refused";
    transfer.since = state.now;
    return;
  }
  // Detect a duplicate response to the previous chunk, or a response to a chunk that is not in flight.
  const isUnderWay = transfer.waiting === "answer" || transfer.waiting === "connection";
  const isDuplicate = offset === transfer.offset && transfer.isProbed !== true;
  if (!isUnderWay || isDuplicate) return ignore(state, progress.id, message, "staleResponse");
  const { interruptedAt } = transfer;
  if (interruptedAt !== null && interruptedAt > 0 && offset > interruptedAt)
    emit(state, { type: "snapshotResumed", peer: progress.id, lastIncludedIndex, offset: interruptedAt, after: "reconnect" });
  transfer.interruptedAt = null;
  transfer.offset = offset;
  // Offset 0 means that the follower lost its partial file.
  resendOrRestart(state, progress, transfer);
}

/** The follower's state is durable up to the snapshot's last index. This may have been true before the transfer began. */
function followerHas(state: RaftState, progress: Progress, message: InstallSnapshotResponse): void {
  const { lastIncludedIndex } = message;
  if (lastIncludedIndex > state.log.lastIndex) return ignore(state, progress.id, message, "malformed");
  const advanced = lastIncludedIndex > progress.matchIndex;
  if (advanced) progress.matchIndex = lastIncludedIndex;
  progress.nextIndex = Math.max(progress.nextIndex, progress.matchIndex + 1);
  if (progress.state === "snapshot" && progress.matchIndex >= state.log.start.index) {
    emit(state, { type: "snapshotSent", peer: progress.id, lastIncludedIndex });
    enterProgress(state, progress, "replicate", progress.matchIndex + 1);
  } else if (progress.state === "snapshot") {
    // If the log was compacted further in the meantime, the next heartbeat response starts a transfer of the newer snapshot.
    progress.snapshot = null;
  }
  if (advanced) advanceCommit(state);
  state.mustReplicate = true;
}
