/**
 * What the log knows about each group: its bounds, its handler, and the segments that it needs. It performs no I/O.
 *
 * A group's bounds change as soon as a write is encoded. The segments that it needs change only once the reason is durable: a header
 * that records its new start, or a rewrite of its whole log. A crash therefore never finds that a needed segment was removed.
 */
import type { HardState, Index, LogPosition } from "../../core/types.js";
import type { GroupWrite } from "./batch.js";
import type { Segment } from "./full-segments.js";
import type { GroupLogHandler } from "./group-log.js";
import { EMPTY_BOUNDS, type GroupBounds } from "./segment.js";
import type { QueuedWrite } from "./write-queue.js";
import { boundsAfter, recordedBounds } from "./write-segments.js";

export interface GroupState {
  hardState: HardState;
  start: LogPosition;
  last: LogPosition;
  /** Null unless the group is running. */
  handler: GroupLogHandler | null;
  /** The log start recorded in the active segment's header. Entries up to it may be removed. */
  recordedStart: Index;
  /** The latest ticket reported to the handler. */
  reported: number;
  /** Everything that the group needs is durable in this segment and later ones. */
  beginsIn: number;
  /** See `GroupLog.commitAtClose`. */
  finalCommit: Index;
  /** The size of the log when this group's entries last failed to be read back (carry-forward.ts). */
  unreadableAt: number;
}

export class GroupTable {
  readonly #groups = new Map<number, GroupState>();
  #changes = 0;
  #rewrittenIn = 0;

  constructor(groups: ReadonlyMap<number, GroupBounds>) {
    for (const [group, bounds] of groups) this.#groups.set(group, initialState(bounds));
  }

  get all(): ReadonlyMap<number, GroupState> {
    return this.#groups;
  }

  /** Grows whenever a group's log gains or loses entries, except by a release. */
  get changes(): number {
    return this.#changes;
  }

  /** The last segment into which a group's entries were moved. */
  get rewrittenIn(): number {
    return this.#rewrittenIn;
  }

  /** Adds the group with an empty log if it is unknown. */
  ensure(group: number): GroupState {
    let state = this.#groups.get(group);
    if (state === undefined) {
      state = initialState(EMPTY_BOUNDS);
      this.#groups.set(group, state);
    }
    return state;
  }

  remove(group: number): void {
    this.#groups.delete(group);
    this.#changes += 1;
  }

  /** After a log is erased, its new entries lie below the start that the active segment's header records, and are still needed. */
  setBounds(group: number, { hardState, start, last }: GroupBounds): void {
    const state = this.ensure(group);
    state.hardState = hardState;
    state.start = start;
    state.last = last;
    state.recordedStart = Math.min(state.recordedStart, start.index);
  }

  /** Updates a group's bounds for a write that now has its place in the log. */
  noteWrite(group: number, batch: GroupWrite["batch"]): void {
    const before = this.ensure(group);
    const after = boundsAfter(before, batch);
    if (
      after.last.index !== before.last.index ||
      after.last.term !== before.last.term ||
      after.start.index !== before.start.index
    )
      this.#changes += 1;
    this.setBounds(group, after);
  }

  /** Reports each group's newest ticket to its handler. The writes are durable in the segments from `first` to `last`. */
  reportDurable(writes: readonly QueuedWrite[], first: number, last: number): void {
    const newest = new Map<number, number>();
    for (const { group, batch } of writes) {
      newest.set(group, batch.ticket);
      const state = this.#groups.get(group);
      // The group's log was rewritten in full, so it needs no earlier segment.
      if (state !== undefined && batch.logStart?.keepSuffix === false) state.beginsIn = first;
      if (batch.logStart !== null && batch.entries.length > 0) this.#rewrittenIn = last;
    }
    for (const [group, ticket] of newest) {
      const state = this.#groups.get(group);
      if (state === undefined || ticket <= state.reported) continue;
      state.reported = ticket;
      state.handler?.onDurable(ticket);
    }
  }

  /** The bounds for the next segment's header. */
  forHeader(): ReadonlyMap<number, GroupBounds> {
    return new Map(this.#groups.entries().map(([group, state]) => [group, recordedBounds(state)]));
  }

  /** The header of the active segment is durable, and has these bounds. */
  noteHeader(groups: ReadonlyMap<number, GroupBounds>): void {
    for (const [group, bounds] of groups) {
      const state = this.#groups.get(group);
      // A group that was removed in the meantime must not be added back.
      if (state !== undefined) state.recordedStart = recordedBounds(bounds).start.index;
    }
  }

  /** Whether a group would miss entries without this segment. */
  needs(group: number, segment: Segment): boolean {
    const state = this.#groups.get(group);
    return state !== undefined && (segment.highest.get(group) ?? 0) > state.recordedStart && segment.id >= state.beginsIn;
  }

  /** Whether a segment has entries that a group has not released. It may need the segment for longer, until a header records that. */
  holds(group: number, segment: Segment): boolean {
    return this.needs(group, segment) && (segment.highest.get(group) ?? 0) > this.ensure(group).start.index;
  }
}

function initialState({ hardState, start, last }: GroupBounds): GroupState {
  return { hardState, start, last, handler: null, recordedStart: 0, reported: 0, beginsIn: 0, finalCommit: 0, unreadableAt: 0 };
}
