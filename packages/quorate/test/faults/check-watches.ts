/**
 * Checks that a watch delivered exactly the history of its keys. A consumer's progress is a position: the number of events that
 * it has accounted for. A listing does not reveal its revision, so several positions can explain the same session.
 */
import { describeEvent, type Event, type Session, type Watch } from "./records.js";

export function checkWatch({ name, covers, sessions }: Watch, fullHistory: readonly Event[]): string[] {
  const history = fullHistory.filter(({ key }) => covers(key));
  let positions: readonly number[] | null = null;
  for (const [index, session] of sessions.entries()) {
    const outcome: number[] | string =
      session.after === undefined ? replayListing(session, history) : replay(session, positions, history);
    if (typeof outcome === "string") return [`watch "${name}", loop ${index + 1}: ${outcome}`];
    positions = outcome;
  }
  if (positions?.includes(history.length) === true) return [];
  return [`watch "${name}" never delivered ${describeEvent(history[Math.max(0, ...(positions ?? []))])}`];
}

/** Returns the possible positions after a session that starts after a revision, or the violation. */
function replay(
  { after = 0, events }: Session,
  previous: readonly number[] | null,
  history: readonly Event[],
): number[] | string {
  const start = history.filter(({ revision }) => revision <= after).length;
  if (previous !== null && !previous.some((position) => resumesAt(position, start, history)))
    return previous.every((position) => position < start)
      ? `resuming after revision ${after} loses changes`
      : `resuming after revision ${after} repeats a completely consumed transaction`;
  const expected = history.slice(start);
  const matched = commonPrefix(events, expected);
  return matched === events.length ? [start + matched] : mismatch(events, expected, matched);
}

/** A resumed watch may repeat only the changes of a partly consumed transaction. */
function resumesAt(position: number, start: number, history: readonly Event[]): boolean {
  return start === position || (start < position && history[start]?.revision === history[position]?.revision);
}

/** The same for a session that starts with a listing. An incomplete listing yields no position: the consumer must start over. */
function replayListing({ acknowledged, events }: Session, history: readonly Event[]): number[] | string {
  const state = new Map<string, Event>();
  const positions: number[] = [];
  let best = { matched: -1, expected: history };
  for (let cut = 0; cut <= history.length; cut++) {
    const [last, next] = [history[cut - 1], history[cut]];
    if (last?.value !== undefined) state.set(last.key, last);
    else if (last !== undefined) state.delete(last.key);
    if (next !== undefined && (next.revision === last?.revision || next.revision <= acknowledged)) continue;
    const listing = [...state.values()].sort((one, other) => (one.key < other.key ? -1 : 1));
    const expected = [...listing, ...history.slice(cut)];
    const matched = commonPrefix(events, expected);
    if (matched > best.matched) best = { matched, expected };
    if (matched === events.length && matched >= listing.length) positions.push(cut + matched - listing.length);
  }
  return best.matched === events.length ? positions : mismatch(events, best.expected, best.matched);
}

function commonPrefix(events: readonly Event[], expected: readonly Event[]): number {
  const index = events.findIndex(({ revision, key, value }, at) => {
    const other = expected[at];
    return revision !== other?.revision || key !== other.key || value !== other.value;
  });
  return index === -1 ? events.length : index;
}

function mismatch(events: readonly Event[], expected: readonly Event[], index: number): string {
  return `change ${index + 1} is ${describeEvent(events[index])}, but the history has ${describeEvent(expected[index])}`;
}
