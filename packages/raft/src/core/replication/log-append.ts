/** How entries get into the log: a leader appends its own (Figure 3, Leader Append-Only), a follower takes its leader's. */

import { SESSION_HEADER_BYTES, stamped } from "../cluster-time.js";
import { isTransferring } from "../election/transfer.js";
import { invariant } from "../invariants.js";
import type { ProposeRequest } from "../message.js";
import { send } from "../outbox.js";
import { forgetPromises } from "../reads/lease.js";
import { configurationIn, emit, latestConfiguration, type RaftState } from "../state.js";
import type { Entry, EntryType, Index, MemberId, ProposedType, Term } from "../types.js";
import { newTargets } from "./progress.js";
import { MAX_QUIET_BYTES, resetIdle } from "./quiescence.js";

/** Appends in the current term; they are persisted and sent with the next `take`. Returns the first one's index. */
export function appendAsLeader(state: RaftState, type: EntryType, payloads: readonly Uint8Array[]): Index {
  invariant(state.role === "leader" && state.leadership !== null, "only a leader appends new entries", state.role);
  const first = state.log.lastIndex + 1;
  const term = state.currentTerm;
  const entries = payloads.map((data, offset): Entry => ({ index: first + offset, term, type, data, checksum: undefined }));
  let bytes = 0;
  for (const { data } of entries) bytes += data.length;
  state.leadership.uncommittedBytes += bytes;
  if (bytes > MAX_QUIET_BYTES) resetIdle(state);
  extendLog(state, entries);
  return first;
}

/**
 * Appends entries and applies their side effects, such as configuration changes. Restored entries come from
 * damaged-log/repair.ts.
 */
export function extendLog(
  state: RaftState,
  entries: readonly Entry[],
  type: "entriesAppended" | "entriesRestored" = "entriesAppended",
): void {
  const first = entries[0];
  if (first === undefined) return;
  state.log.append(entries, state.persistence.nextTicket);
  state.mustReplicate = true;
  emit(state, { type, first: first.index, last: state.log.lastIndex, term: state.currentTerm });
  for (const entry of entries) {
    if (entry.type !== "configuration") continue;
    state.configurations.push(configurationIn(entry));
    announceConfiguration(state);
    resetIdle(state);
  }
}

/** Removes a conflicting tail. Never reaches a committed entry (Figure 3, State Machine Safety rests on it). */
export function truncateLog(state: RaftState, from: Index): void {
  invariant(
    from > state.commitIndex,
    "committed entries never change",
    () => `truncate from ${from}, committed ${state.commitIndex}`,
  );
  emit(state, { type: "logTruncated", from, previousLast: state.log.lastIndex });
  state.log.truncateFrom(from);
  state.persistence.unsavedFrom = Math.min(state.persistence.unsavedFrom, from);
  // A configuration that is truncated away was never committed: the one before it is in force again.
  let changed = false;
  while (latestConfiguration(state).index >= from) {
    state.configurations.pop();
    changed = true;
  }
  if (changed) announceConfiguration(state);
}

/**
 * Reacts to a new configuration. The leader replicates to all its members, and briefly to removed members so that they learn of
 * their removal. It also recounts majorities, because the quorum may have shrunk.
 */
export function announceConfiguration(state: RaftState): void {
  const { index, configuration } = latestConfiguration(state);
  const { voters, votersOutgoing, learners } = configuration;
  emit(state, { type: "configurationChanged", index, voters, votersOutgoing, learners });
  const { leadership } = state;
  if (leadership === null) return;
  leadership.recount = true;
  const targets = newTargets(state);
  for (const [id, progress] of leadership.progress) {
    if (configuration.staged?.promote.includes(id) !== true) progress.catchUp = null;
    if (!targets.has(id)) {
      progress.removalNotice ??= { index, since: state.now, toldAt: null };
      targets.set(id, progress);
    } else if (progress.removalNotice === null) {
      targets.set(id, progress);
    }
    // A removed member that rejoins starts with fresh progress, because its old acknowledgements must not count.
  }
  leadership.progress = new Map([...targets].sort(([a], [b]) => (a < b ? -1 : 1)));
  if (!configuration.leases) forgetPromises(leadership);
}

/** Why a proposal was refused. After `transferring`, retry once the leadership transfer has completed or failed. */
export type ProposeRefusal = "notLeader" | "overloaded" | "tooLarge" | "transferring";

/** Where the first of the proposed commands was appended, or why none was. */
export type ProposeOutcome =
  { readonly firstIndex: Index; readonly term: Term; readonly counts?: readonly number[] } | { readonly refusal: ProposeRefusal };

/** Appends the commands if this server leads and has capacity for all of them. Otherwise appends nothing. */
export function proposeCommands(
  state: RaftState,
  commands: readonly Uint8Array[],
  type: ProposedType = "command",
): ProposeOutcome {
  const { leadership, options } = state;
  if (state.role !== "leader" || leadership === null) return { refusal: "notLeader" };
  if (isTransferring(state)) return { refusal: "transferring" };
  const max = options.maxEntryBytes + (type === "session" ? SESSION_HEADER_BYTES : 0);
  let bytes = 0;
  for (const command of commands) {
    if (command.length > max) return { refusal: "tooLarge" };
    bytes += command.length;
  }
  if (state.commitIndex - state.lastApplied > options.maxApplyLag) return { refusal: "overloaded" };
  // A command larger than the whole limit is still accepted if nothing else is pending.
  if (leadership.uncommittedBytes > 0 && leadership.uncommittedBytes + bytes > options.maxUncommittedBytes)
    return { refusal: "overloaded" };
  const payloads = type === "session" ? stamped(state, leadership, commands) : commands;
  const firstIndex = appendAsLeader(state, type, payloads);
  return { firstIndex, term: state.currentTerm };
}

/** Handles commands forwarded by another member. */
export function handleProposeRequest(state: RaftState, from: MemberId, request: ProposeRequest): void {
  if (wouldMissOutcome(state, from)) respondToProposal(state, from, request.requestId, { refusal: "notLeader" });
  else if (state.options.defersProposals === 1 && state.role === "leader") state.output.proposeRequests.push({ from, request });
  else respondToProposal(state, from, request.requestId, proposeCommands(state, request.commands, request.entryType));
}

/**
 * A leader stops sending to a member that it has removed. If that member keeps running in order to return, its callers would wait for
 * outcomes that it never learns.
 */
function wouldMissOutcome(state: RaftState, member: MemberId): boolean {
  const { voters, learners } = latestConfiguration(state).configuration;
  return state.options.formerMembersReturn === 1 && !voters.includes(member) && !learners.includes(member);
}

export function respondToProposal(state: RaftState, to: MemberId, requestId: number, outcome: ProposeOutcome): void {
  const { term: entryTerm, ...placement } = { firstIndex: 0, term: 0, refusal: null, ...outcome };
  send(state, to, { type: "ProposeResponse", term: state.currentTerm, requestId, entryTerm, ...placement });
}
