/**
 * Log compaction and snapshot installation (Raft section 7; dissertation chapter 5). The driver handles the bytes, and the core
 * validates each chunk's leader, term, snapshot and offset. A partial snapshot outlives the term, so that a new leader with an
 * identical snapshot can resume the transfer.
 */

import { abandonLostEntries, askLeader, recordLeaderMatch } from "../damaged-log/repair.js";
import { noteLeaderContact } from "../election/role.js";
import { invariant } from "../invariants.js";
import { type InstallSnapshot, type InstallSnapshotResponse, isSameContent } from "../message.js";
import { send } from "../outbox.js";
import type { SnapshotMetadata } from "../output.js";
import { announceConfiguration } from "../replication/log-append.js";
import {
  type ConfigurationAt,
  emit,
  ignore,
  isListed,
  latestConfiguration,
  lists,
  type RaftState,
  type Receiving,
} from "../state.js";
import type { Index, MemberId, Term } from "../types.js";

/** The configuration in force at `index`: what a snapshot at that index must carry. */
export function configurationAt(state: RaftState, index: Index): ConfigurationAt {
  const found = state.configurations.findLast((each) => each.index <= index);
  invariant(found !== undefined, "every index has a configuration", `index ${index}`);
  return found;
}

/** A snapshot of this node is durable. The log may now be compacted up to it. */
export function snapshotTaken(state: RaftState, metadata: SnapshotMetadata): void {
  invariant(
    metadata.lastIncludedIndex <= state.lastApplied,
    "snapshot <= applied",
    `${metadata.lastIncludedIndex} > ${state.lastApplied}`,
  );
  if (metadata.lastIncludedIndex > state.snapshot.lastIncludedIndex) state.snapshot = metadata;
}

/** Forgets the entries up to `index`, or up to the snapshot if that is lower. Returns the new start of the log. */
export function compact(state: RaftState, index: Index): Index {
  const upTo = Math.min(index, state.snapshot.lastIncludedIndex);
  if (upTo <= state.log.start.index) return state.log.start.index;
  state.log.compactTo(upTo);
  forgetConfigurations(state);
  emit(state, { type: "logCompacted", purgedIndex: upTo });
  return upTo;
}

/** Drops compacted configurations, except for the latest one, which remains as the fallback after a truncation. */
function forgetConfigurations(state: RaftState): void {
  const base = state.configurations.findLastIndex((each) => each.index <= state.log.start.index);
  if (base > 0) state.configurations.splice(0, base);
}

// ---- The follower's side ----

/** Handles a chunk from the current leader. Each chunk resets the election timer. */
export function handleInstallSnapshot(state: RaftState, from: MemberId, message: InstallSnapshot): void {
  noteLeaderContact(state, from);
  askLeader(state, from);
  const { lastIncludedIndex, lastIncludedTerm } = message;
  if (lastIncludedTerm > message.term || lastIncludedIndex === 0) return ignore(state, from, message, "malformed");
  if (lastIncludedIndex <= state.commitIndex) {
    const known = state.log.termAt(lastIncludedIndex);
    invariant(
      known === null || known === lastIncludedTerm,
      "leader completeness",
      () => `a snapshot has term ${lastIncludedTerm} at committed index ${lastIncludedIndex}, but this log has term ${known}`,
    );
    respondToChunk(state, from, message, "installed", 0, state.log.ticketOf(lastIncludedIndex));
    return;
  }
  const receiving = receivingFor(state, from, message);
  if (receiving === null || receiving.offset !== message.offset) {
    if (receiving === null || !isBusy(receiving)) respondToChunk(state, from, message, "continue", receiving?.offset ?? 0);
    return;
  }
  if (isBusy(receiving)) return;
  const { data, done, offset, content } = message;
  if (receiving.inherited) emit(state, { type: "snapshotResumed", peer: from, lastIncludedIndex, offset, after: "newLeader" });
  receiving.inherited = false;
  receiving.writing += 1;
  receiving.offset += data.length;
  receiving.finishing = done;
  state.output.snapshotWrites.push({ lastIncludedIndex, lastIncludedTerm, content, offset, data, done });
  if (!isBusy(receiving)) respondToChunk(state, from, message, "continue", receiving.offset);
}

/** The maximum number of chunks held by the driver. There are several, so that the transfer continues while the file is synced. */
const MAX_WRITING = 8;

/** True if the request for the next chunk must wait for the driver. */
function isBusy({ writing, finishing }: Receiving): boolean {
  return finishing || writing >= MAX_WRITING;
}

/**
 * The transfer that this chunk belongs to. A first chunk starts a new transfer. Null for a later chunk of an unknown transfer.
 */
function receivingFor(state: RaftState, from: MemberId, message: InstallSnapshot): Receiving | null {
  const { lastIncludedIndex, lastIncludedTerm, content, term } = message;
  const known = state.receiving;
  if (known !== null && isReceiving(known, lastIncludedIndex, lastIncludedTerm) && isSameContent(known.content, content)) {
    if (known.from === from && known.term === term) return known;
    // Resume a transfer from another term only if the hashes match. The position is not enough, because each server writes its
    // own snapshot and the same state can be serialized in different ways.
    if (content !== null) {
      known.inherited = known.offset > 0;
      known.from = from;
      known.term = term;
      return known;
    }
  }
  if (message.offset !== 0) return null;
  state.receiving = {
    from,
    term,
    lastIncludedIndex,
    lastIncludedTerm,
    content,
    offset: 0,
    writing: 0,
    finishing: false,
    inherited: false,
  };
  return state.receiving;
}

function isReceiving(receiving: Receiving, lastIncludedIndex: Index, lastIncludedTerm: Term): boolean {
  return receiving.lastIncludedIndex === lastIncludedIndex && receiving.lastIncludedTerm === lastIncludedTerm;
}

/** Drops a partial snapshot that is no longer needed, or that no later leader could resume. */
export function dropPartial(state: RaftState): void {
  const { receiving } = state;
  if (receiving === null || receiving.finishing) return;
  const isWanted = state.role !== "leader" && receiving.lastIncludedIndex > state.commitIndex;
  if (isWanted && (receiving.content !== null || receiving.term === state.currentTerm)) return;
  state.receiving = null;
  state.output.snapshotWrites = [];
  emit(state, { type: "snapshotDropped", lastIncludedIndex: receiving.lastIncludedIndex, offset: receiving.offset });
}

export function respondToChunk(
  state: RaftState,
  to: MemberId,
  about: { readonly lastIncludedIndex: Index; readonly lastIncludedTerm: Term },
  status: InstallSnapshotResponse["status"],
  offset: number,
  ticket = 0,
): void {
  const { lastIncludedIndex, lastIncludedTerm } = about;
  send(
    state,
    to,
    { type: "InstallSnapshotResponse", term: state.currentTerm, lastIncludedIndex, lastIncludedTerm, offset, status },
    ticket,
  );
}

/** The driver has written a chunk. Requests the next chunk if that was deferred. */
export function chunkWritten(state: RaftState, lastIncludedIndex: Index, lastIncludedTerm: Term): void {
  const { receiving } = state;
  if (receiving === null || !isReceiving(receiving, lastIncludedIndex, lastIncludedTerm) || receiving.writing === 0) return;
  const owesResponse = isBusy(receiving);
  receiving.writing -= 1;
  if (owesResponse && !isBusy(receiving)) respondToSender(state, receiving, "continue", receiving.offset);
}

/**
 * Repeats the last response after reconnecting to the sender. If the sender reconnected first, its chunk arrived but the response
 * was lost.
 */
export function repeatResponse(state: RaftState, to: MemberId): void {
  const { receiving } = state;
  if (receiving?.from === to && receiving.offset > 0 && !isBusy(receiving))
    respondToSender(state, receiving, "continue", receiving.offset);
}

/** The snapshot was invalid or could not be written. The server's state is unchanged. */
export function snapshotRejected(state: RaftState, lastIncludedIndex: Index, lastIncludedTerm: Term): void {
  const { receiving } = state;
  if (receiving === null || !isReceiving(receiving, lastIncludedIndex, lastIncludedTerm)) return;
  state.receiving = null;
  respondToSender(state, receiving, "rejected", 0);
}

/** Once the term has changed, the sender is no longer the leader and gets no response. */
function respondToSender(
  state: RaftState,
  receiving: Receiving,
  status: InstallSnapshotResponse["status"],
  offset: number,
  ticket = 0,
): void {
  if (receiving.term === state.currentTerm) respondToChunk(state, receiving.from, receiving, status, offset, ticket);
}

/**
 * Installs a received snapshot that is valid and durable, keeping any entries that follow it (section 7). Returns true if the
 * driver must restore the state machine from it, or false if this server is already further ahead.
 */
export function snapshotInstalled(state: RaftState, metadata: SnapshotMetadata): boolean {
  const { lastIncludedIndex, lastIncludedTerm } = metadata;
  const { receiving, log } = state;
  // Another transfer may have started while this one was being finished. If it ends at the same entry, its leader is told of this
  // installation, and `dropPartial` cleans it up.
  const received = receiving !== null && isReceiving(receiving, lastIncludedIndex, lastIncludedTerm) ? receiving : null;
  if (received?.finishing === true) state.receiving = null;
  if (lastIncludedIndex <= state.commitIndex || state.role === "leader") return false;
  invariant(
    lastIncludedTerm <= state.currentTerm,
    "no entry has a term above currentTerm",
    `${lastIncludedTerm} > ${state.currentTerm}`,
  );

  const position = { index: lastIncludedIndex, term: lastIncludedTerm };
  const keepSuffix = log.matches(lastIncludedIndex, lastIncludedTerm);
  abandonLostEntries(state, keepSuffix);
  log.restart(position, keepSuffix);
  // Until these entries are in a batch, the disk has different ones at those indexes, so the suffix on disk does not follow the
  // snapshot.
  const isThereOnDisk = keepSuffix && state.persistence.unsavedFrom > lastIncludedIndex;
  state.persistence.logStart = { position, keepSuffix: isThereOnDisk };
  state.persistence.unsavedFrom = keepSuffix
    ? Math.max(state.persistence.unsavedFrom, lastIncludedIndex + 1)
    : lastIncludedIndex + 1;
  // A log that matches the snapshot is committed up to that point, even if no leader has said so.
  const committedHere = keepSuffix ? lastIncludedIndex : state.commitIndex;
  state.snapshot = metadata;
  state.commitIndex = lastIncludedIndex;
  state.lastApplied = lastIncludedIndex;
  state.deliveredIndex = lastIncludedIndex;
  state.unappliedBytes = 0;
  emit(state, { type: "snapshotInstalled", lastIncludedIndex, lastIncludedTerm, keptSuffix: keepSuffix });
  adoptSnapshotConfiguration(state, metadata, keepSuffix, committedHere);
  emit(state, { type: "commitAdvanced", commitIndex: lastIncludedIndex, term: state.currentTerm });
  // Committed entries are in the log of every current and future leader.
  recordLeaderMatch(state, lastIncludedIndex);
  if (received !== null) respondToSender(state, received, "installed", 0, state.persistence.nextTicket);
  return true;
}

/** Makes the snapshot's configuration the base, and keeps only the configurations in the retained suffix. */
function adoptSnapshotConfiguration(
  state: RaftState,
  metadata: SnapshotMetadata,
  keepSuffix: boolean,
  committedHere: Index,
): void {
  const before = latestConfiguration(state);
  const wasListed = state.configurations.filter((each) => lists(each, state.id));
  // This server's membership may have been committed in the current turn, and the driver is notified only at the end of the turn.
  state.forgottenMemberAt = wasListed.findLast(({ index }) => index <= committedHere)?.index ?? state.forgottenMemberAt;
  const above = keepSuffix ? state.configurations.filter((each) => each.index > metadata.lastIncludedIndex) : [];
  state.configurations = [{ index: metadata.configurationIndex, configuration: metadata.configuration }, ...above];
  // This server will never see the entry that removed it, so the snapshot is its only evidence (membership.ts).
  if (!isListed(state) && wasListed.some((each) => hasLeft(state, each, metadata))) state.removedAt = metadata.configurationIndex;
  if (latestConfiguration(state).index !== before.index || latestConfiguration(state).configuration !== before.configuration)
    announceConfiguration(state);
}

/**
 * Whether this member has been removed, given that the snapshot does not list it. If it was listed only by an uncommitted
 * configuration, and the snapshot still has its name or the address under which it was added, then it is waiting to be admitted.
 */
function hasLeft(state: RaftState, { index, configuration }: ConfigurationAt, snapshot: SnapshotMetadata): boolean {
  if (index <= (state.forgottenMemberAt ?? 0)) return true;
  // The snapshot's configuration is older, or is a different one at the same index, so this configuration was never committed.
  if (index >= snapshot.configurationIndex) return false;
  const own = configuration.members.find(({ id }) => id === state.id);
  return !snapshot.configuration.members.some(({ name }) => name === own?.name || name === own?.address);
}
