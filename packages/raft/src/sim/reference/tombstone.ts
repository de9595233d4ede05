/**
 * Rules for a former member that deletes its log, and later returns under the same ID. The dissertation (3.8) requires a new ID after such
 * a loss. The old one is safe only if the server keeps its term and vote, and gives no opinion on entries that it may once have had.
 * These rules check Tombstones (docs/internals/invariants.md).
 */
import type { LogPosition } from "../../core/index.js";
import { configurationAt } from "./membership.js";
import { refuse } from "./rules.js";
import { type Cluster, type Server, show } from "./state.js";
import type { StartRecord } from "./trace.js";

function isBefore(one: LogPosition, other: LogPosition): boolean {
  return (one.term - other.term || one.index - other.index) < 0;
}

function durableEndOf({ log, durableIndex }: Server): LogPosition {
  return durableIndex <= log.start.index ? log.start : { index: durableIndex, term: log.termAt(durableIndex) ?? 0 };
}

/** A new tombstone must come from a leader that had committed the removal. A server that loses its tombstone needs a repair. */
export function checkTombstone(cluster: Cluster, server: Server, { node, tombstone, snapshot, recovering }: StartRecord): void {
  const known = server.tombstone;
  if (known !== null && (tombstone === undefined ? recovering !== true : isBefore(tombstone, known)))
    refuse("restartKeeps", `${node} restarts without its tombstone ${show(known)}`);
  if (tombstone === undefined) return;
  if (snapshot.lastIncludedIndex === 0 && snapshot.configuration.voters.length > 0)
    refuse("tombstoneIsSilent", `${node} starts as an initial member, although it has deleted its log`);
  if (known !== null && !isBefore(known, tombstone)) return;
  const leadership = cluster.terms.get(tombstone.term)?.leadership ?? null;
  if (leadership === null || leadership.log.lastIndex < tombstone.index)
    refuse("tombstoneCovers", `${node} has the tombstone ${show(tombstone)}, where the log of no leader has ended`);
  const committed = configurationAt(cluster.configurations, Math.min(tombstone.index, leadership.commitIndex));
  if (committed === null || Object.values(committed.configuration).flat().includes(node))
    refuse("tombstoneCovers", `${node} has the tombstone ${show(tombstone)}, but ${leadership.id} had not removed it by then`);
}

/** Whether a server starts without entries, and with a tombstone that covers its earlier log. */
export function hasDeletedLog(server: Server, { tombstone, entries }: StartRecord): boolean {
  return tombstone !== undefined && entries.length === 0 && !isBefore(tombstone, durableEndOf(server));
}

export function checkCaughtUp(server: Server, action: string): void {
  const { id, tombstone } = server;
  if (tombstone !== null && isBefore(durableEndOf(server), tombstone))
    refuse("tombstoneIsSilent", `${id} ${action}, although its log has not reached its tombstone ${show(tombstone)}`);
}
