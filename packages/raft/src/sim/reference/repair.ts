/**
 * Rules for recovering from a disk that lost durable data (Alagappan et al., "Protocol-Aware Recovery for Consensus-Based
 * Storage", FAST 2018). The Raft paper assumes that disks lose nothing. Its rules imply that a server must not help to elect a
 * leader while it cannot tell what it has helped to commit.
 */
import type { Index, MemberId, Term } from "../../core/index.js";
import { isQuorum } from "./quorum.js";
import { refuse } from "./rules.js";
import { type Cluster, configurationOf, currentLeadershipOf, type MessageCheck, type Server, show } from "./state.js";
import type { TermLog } from "./term-log.js";
import { checkCaughtUp } from "./tombstone.js";
import type { TracedEvent } from "./trace.js";

/** What was durable on a server's disk when a process ended. Some of it was lost later. */
export interface EarlierLog {
  readonly log: TermLog;
  readonly durableIndex: Index;
}

/** What a recovering server must restore, and the responses that it has received. */
export interface Repair {
  /** One for each process since the log was last complete. */
  readonly earlierLogs: readonly EarlierLog[];
  /** Before this start, the server has acknowledged nothing in a later term than this. */
  readonly termAtRestart: Term;
  /** For each lost entry (index/term), the members that reported lacking it, and the term of each report. */
  readonly missingOn: Map<string, Map<MemberId, Term>>;
  /** The last index that each term's leader reported. */
  readonly leaderLastIndexes: Map<Term, Index>;
}

export function beginRepair(server: Server, termAtRestart: Term): Repair {
  const before = server.repair ?? server.repaired;
  const earlierLogs = [...(before?.earlierLogs ?? []), { log: server.log.copy(), durableIndex: server.durableIndex }];
  return { earlierLogs, termAtRestart, missingOn: new Map(), leaderLastIndexes: new Map() };
}

/** A server that is being repaired, or has yet to get back what it deleted, takes no part in elections. */
export function checkNotRecovering(server: Server, action: string): void {
  if (server.repair !== null) refuse("recoveringIsSilent", `${server.id} ${action}, although part of its log is lost`);
  checkCaughtUp(server, action);
}

/** The server's own earlier log, if that extends what is left. Null if the entries must come from elsewhere. */
export function ownLogOf({ repair, log }: Server, last: Index): TermLog | null {
  const fits = ({ log: before }: EarlierLog): boolean => before.agrees(log.lastIndex, log.lastTerm) && before.lastIndex >= last;
  return repair?.earlierLogs.findLast(fits)?.log ?? null;
}

export function recovered(cluster: Cluster, server: Server, { how, lastIndex }: TracedEvent<"recovered">): void {
  const { id, repair, log, term } = server;
  if (repair === null) refuse("repairKeeps", `${id} reports that its log is repaired, but no entry was lost`);
  if (lastIndex !== log.lastIndex)
    refuse("repairKeeps", `${id} reports that its log ends at ${lastIndex}, but it ends at ${show(log.last)}`);
  if (how === "led") {
    const end = repair.leaderLastIndexes.get(term);
    if (end === undefined || server.durableIndex < end)
      refuse(
        "repairByLeader",
        `${id} reports that its log is repaired with ${server.durableIndex} durable; the leader of term ${term} said ${end ?? "nothing"}`,
      );
  }
  const newest = repair.earlierLogs.at(-1);
  if (how === "copied" && newest !== undefined) {
    const durableTerm = newest.log.termAt(newest.durableIndex);
    if (durableTerm !== null && !log.agrees(newest.durableIndex, durableTerm))
      refuse(
        "repairKeeps",
        `${id} has copied its log up to ${show(log.last)}, but ${newest.durableIndex}/${durableTerm} was durable`,
      );
  }
  if (how === "discarded") checkDiscard(server, repair, lastIndex + 1);
  for (const earlier of repair.earlierLogs) checkCommittedIsRestored(cluster, server, earlier);
  server.repaired = repair;
  server.repair = null;
}

function checkDiscard(server: Server, { earlierLogs, missingOn, termAtRestart }: Repair, first: Index): void {
  const { id, log } = server;
  const lostTerms = earlierLogs
    .filter((each) => each.log.agrees(log.lastIndex, log.lastTerm))
    .map((each) => each.log.termAt(first));
  const isAbsent = lostTerms.some((lostTerm) => {
    const responses = missingOn.get(`${first}/${lostTerm}`);
    // Committing any later entry needs a majority of these voters. Too few of them may be left that could have the entry.
    const { voters } = configurationOf(server);
    const mayHaveIt = (voter: MemberId): boolean => voter === id || (responses?.get(voter) ?? 0) <= termAtRestart;
    return !isQuorum({ voters, votersOutgoing: [], learners: [] }, mayHaveIt);
  });
  if (!isAbsent)
    refuse(
      "discardMajority",
      `${id} discards ${first}/${lostTerms.at(-1)} and all later entries; reported missing in terms after ${termAtRestart}: ` +
        `${JSON.stringify([...missingOn].map(([entryId, responses]) => [entryId, ...responses]))}`,
    );
}

/** The highest committed entry that was durable on this server must be restored, which implies all earlier ones. */
function checkCommittedIsRestored({ committed }: Cluster, { id, log }: Server, { log: before, durableIndex }: EarlierLog): void {
  for (let index = Math.min(durableIndex, committed.lastIndex); index > before.start.index; index -= 1) {
    const term = before.termAt(index);
    if (term === null || committed.termAt(index) !== term) continue;
    if (!log.agrees(index, term))
      refuse(
        "repairKeeps",
        `${id} reports that its log is repaired without ${index}/${term}, which was durable there and is committed`,
      );
    return;
  }
}

// ---- Requests and responses ----

const entryIdOf = ({ index, entryTerm }: { readonly index: Index; readonly entryTerm: Term }): string => `${index}/${entryTerm}`;

export const receiveEntryStatusRequest: MessageCheck<"EntryStatusRequest"> = (_cluster, server, from, message) => {
  const has = server.log.termAt(message.index) === message.entryTerm;
  server.hadRequestedEntry.set(`${from}/${message.requestId}`, has);
};

export const sendEntryStatusResponse: MessageCheck<"EntryStatusResponse"> = (cluster, server, to, message) => {
  const { id, log } = server;
  const { index, entryTerm, status, leading, lastLogIndex, entry } = message;
  if (leading && currentLeadershipOf(cluster, message.term, server).log.lastIndex < lastLogIndex)
    refuse("repairByLeader", `${id} reports that its log of term ${message.term} ends at ${lastLogIndex}`);
  if (entry !== null) {
    if (entry.index !== index || entry.term !== entryTerm)
      refuse("entryStatus", `${id} returns ${show(entry)} for ${entryIdOf(message)}`);
    cluster.knownEntries.see(entry);
  }
  const hadIt = server.hadRequestedEntry.get(`${to}/${message.requestId}`) ?? false;
  const hasIt = index > log.start.index && log.termAt(index) === entryTerm;
  if (status === "dontHave" && (server.repair !== null || index <= log.start.index || (hadIt && hasIt)))
    refuse("entryStatus", `${id} reports that it does not have ${entryIdOf(message)}, but may have had it`);
  if (status === "dontHave") checkCaughtUp(server, `reports that it does not have ${entryIdOf(message)}`);
};

export const receiveEntryStatusResponse: MessageCheck<"EntryStatusResponse"> = (_cluster, server, from, message) => {
  const { repair } = server;
  if (repair === null) return;
  if (message.leading)
    repair.leaderLastIndexes.set(
      message.term,
      Math.min(repair.leaderLastIndexes.get(message.term) ?? Infinity, message.lastLogIndex),
    );
  if (message.status !== "dontHave") return;
  const responses = repair.missingOn.getOrInsertComputed(entryIdOf(message), () => new Map());
  responses.set(from, Math.max(responses.get(from) ?? 0, message.term));
};
