/**
 * The session table deduplicates retried commands (dissertation section 6.3; docs/internals/invariants.md, Exactly once). Only
 * the log modifies it, and every snapshot captures it at the same index as the user's state, so it is identical on every node. A
 * command that was appended by two leaders, or retried after a restart, therefore returns its original result everywhere.
 * Duplicates are detected when entries are applied, because a leader cannot know at append time what other leaders have appended.
 *
 * Entries are processed in two passes, because the state machine applies a whole batch in one call. `begin` uses only sequence
 * numbers and time to decide which commands run and which sessions expire. `finish` stores and discards results once the machine
 * has returned. Both run in log order, and neither depends on the other's pending work. The outcome is therefore independent of
 * batch boundaries, which differ between nodes.
 *
 * The requests in a versioned machine's batch entry come after the machine, because they count only if the entry passes its base check.
 */
import { readStamp } from "../../../core/cluster-time.js";
import { invariant } from "../../../core/invariants.js";
import { EMPTY_BYTES, type Entry, type Index, type LogPosition, type Micros, type Term } from "../../../core/types.js";
import type { SessionSlot, Slots } from "../../api/slots.js";
import { decodeSessionRequest, type SessionCommand, type SessionLimits, type SessionRequest } from "./request.js";

/** The outcome of a session request. Only `opened` and `result` can reflect a state change. */
export type SessionReply =
  /** The session was opened or kept alive. */
  | { readonly type: "opened"; readonly session: Index; readonly expireAfter: Micros; readonly maxRequests: number }
  | ResultReply
  /** The command was executed earlier, but its result was too large to store. */
  | { readonly type: "resultNotKept"; readonly index: Index }
  /** The sequence number is below the client's `lowestWaiting`, so the table no longer knows whether the command was executed. */
  | { readonly type: "forgotten"; readonly lowestWaiting: number }
  /** The session has expired, was closed, or never existed. Nothing was executed. */
  | { readonly type: "expired" }
  /** The session limit has been reached, so no session was opened. */
  | { readonly type: "full"; readonly open: number }
  | { readonly type: "closed" }
  /** The request could not be decoded, or is invalid. */
  | { readonly type: "malformed" };

/** The outcomes of the commands that share an entry. */
export interface AppliedSlots {
  readonly slots: Slots;
  /** By slot. Null if no slot has a session. */
  readonly replies: readonly (SessionReply | undefined)[] | null;
}

/** One entry between the two passes. */
export interface SessionStep {
  /** The command to apply to the state machine, or null if there is none. */
  readonly command: Uint8Array | null;
  /** Call once, in log order, with the state machine's result for the command. */
  finish(result: Uint8Array | undefined): SessionReply;
}

/**
 * Decides the next request, which is null if it is malformed. It is exact if the request's entry gets this stamp, and if the entry that has
 * opened its session is applied.
 */
export type Forecast = (request: SessionRequest | null, ledFor: Micros) => SessionSlot["decision"];

/** A command that was executed. There is one for each pending proposal, so neither this nor its reply is a literal (see `Proposal`). */
class Executed {
  readonly index: Index;
  readonly term: Term;
  /** Null until the state machine has returned, or if the result was too large to store. */
  result: Uint8Array | null = null;

  constructor(index: Index, term: Term) {
    this.index = index;
    this.term = term;
  }
}

/** The command's result and log position. For a retry, the position is that of the original entry. */
class ResultReply {
  readonly type = "result";
  readonly result: Uint8Array;
  readonly index: Index;
  readonly term: Term;

  constructor(result: Uint8Array, { index, term }: LogPosition) {
    this.result = result;
    this.index = index;
    this.term = term;
  }
}

/** One session. The second pass writes `keptBytes` and the results, the first everything else. */
export interface Session {
  readonly id: Index;
  readonly expireAfter: Micros;
  readonly maxRequests: number;
  readonly maxResultBytes: number;
  lastUsed: Micros;
  lowestWaiting: number;
  /** Keyed by sequence number. None is below `lowestWaiting`, so there are at most `maxRequests`. */
  executed: Map<number, Executed>;
  keptBytes: number;
}

/** Counters since the node started, for status and metrics. */
export interface SessionCounts {
  /** Retries that were answered with a stored result. */
  answeredAgain: number;
  /** The subset of those retries that were appended in a different term from the original. */
  answeredAcrossTerms: number;
  /** Sessions that expired. */
  expired: number;
  /** Sessions that were refused because of the session limit. */
  refused: number;
}

export class SessionTable {
  /** Keyed by ID, in increasing order. */
  readonly sessions = new Map<Index, Session>();
  /** The cluster time at the latest stamp, that stamp's term, and the cluster time at the start of that term. */
  time: Micros = 0;
  term: Term = 0;
  termBegan: Micros = 0;
  readonly counts: SessionCounts = { answeredAgain: 0, answeredAcrossTerms: 0, expired: 0, refused: 0 };
  /** The sessions opened, used or ended since the last `takeChanged`. Null if changes are not tracked. */
  #changed: Set<Index> | null = null;
  /** No session expires before this time; saves looking at all of them for every entry. */
  #earliestExpiry: Micros = Number.MAX_SAFE_INTEGER;
  /** The index of the latest command whose second pass has run. */
  #finished: Index = 0;

  /** True if the log has never contained a session entry. */
  get isPristine(): boolean {
    return this.term === 0;
  }

  /** The first pass over a session entry. */
  begin(entry: Entry): SessionStep {
    const stamp = readStamp(entry.data);
    if (stamp === null) return replyStep({ type: "malformed" });
    this.#advanceTime(entry.term, stamp.ledFor);
    const request = decodeSessionRequest(stamp.request);
    return request === null ? replyStep({ type: "malformed" }) : this.#decide(entry, request);
  }

  /**
   * Both passes over a slot of a batch entry, whose changes have just been applied. The leader has made the same decision, and has run
   * the command only if it was new.
   */
  applySlot(entry: LogPosition, { ledFor, request: bytes, decision }: SessionSlot, result: Uint8Array): SessionReply {
    this.#advanceTime(entry.term, ledFor);
    // A session can have been opened since, under an ID that no client could know.
    if (decision === "expired") return { type: "expired" };
    const request = decodeSessionRequest(bytes);
    const step = request === null ? replyStep({ type: "malformed" }) : this.#decide(entry, request);
    if ((step.command !== null) !== (decision === "run"))
      invariant(false, "a leader runs exactly the new commands of sessions", `it chose "${decision}" at index ${entry.index}`);
    return step.finish(result);
  }

  /**
   * Starts a forecast of the table's decisions, for a leader that has applied its whole log. It runs the first pass on copies of the
   * sessions, and must see every request that the leader appends from then on.
   */
  forecast(term: Term): Forecast {
    const copy = Object.assign(new SessionTable(), { time: this.time, term: this.term, termBegan: this.termBegan });
    // Until these are closed here too, they must not be copied again.
    const closed = new Set<Index>();
    return (request, ledFor) => {
      const id = request === null || request.kind === "open" ? null : request.session;
      const session = id === null || copy.sessions.has(id) || closed.has(id) ? undefined : this.sessions.get(id);
      if (session !== undefined) {
        copy.sessions.set(session.id, { ...session, executed: new Map(session.executed) });
        copy.#expiresAt(expiryOf(session));
      }
      copy.#advanceTime(term, ledFor);
      if (id === null) return "respond";
      if (!copy.sessions.has(id)) return "expired";
      if (request?.kind === "close") {
        for (const each of closed)
          if (this.sessions.has(each)) break;
          else closed.delete(each);
        closed.add(id);
      }
      return copy.#decide({ index: 0, term }, request as SessionRequest).command === null ? "respond" : "run";
    };
  }

  #decide(entry: LogPosition, request: SessionRequest): SessionStep {
    if (request.kind === "open") return this.#open(entry.index, request);
    const session = this.sessions.get(request.session);
    if (session === undefined) return replyStep({ type: "expired" });
    // Members scan for expired sessions at different times, so one that a scan has missed would make them diverge.
    if (this.time > expiryOf(session)) invariant(false, "an expired session is never used", `${session.id} at ${this.time}`);
    session.lastUsed = this.time;
    this.#changed?.add(session.id);
    switch (request.kind) {
      case "command":
        return this.#command(entry, session, request);
      case "keepAlive":
        return replyStep(opened(session));
      case "close":
        this.sessions.delete(session.id);
        return replyStep({ type: "closed" });
    }
  }

  /** Advances cluster time, which never goes backwards. A new term starts at the time of the last stamp. */
  #advanceTime(term: Term, ledFor: Micros): void {
    if (term > this.term) {
      this.term = term;
      this.termBegan = this.time;
    }
    this.time = Math.max(this.time, Math.min(this.termBegan + ledFor, Number.MAX_SAFE_INTEGER));
    if (this.time <= this.#earliestExpiry) return;
    for (const session of this.sessions.values()) {
      if (this.time <= expiryOf(session)) continue;
      this.sessions.delete(session.id);
      this.#changed?.add(session.id);
      this.counts.expired += 1;
    }
    this.updateNextExpiry();
  }

  /** Recomputes the earliest expiry. Also call it after adding sessions to the table directly. */
  updateNextExpiry(): void {
    this.#earliestExpiry = Number.MAX_SAFE_INTEGER;
    for (const session of this.sessions.values()) this.#expiresAt(expiryOf(session));
  }

  #expiresAt(time: Micros): void {
    this.#earliestExpiry = Math.min(this.#earliestExpiry, time);
  }

  #open(id: Index, { expireAfter, maxSessions, maxRequests, maxResultBytes }: SessionLimits): SessionStep {
    const open = this.sessions.size;
    if (open >= maxSessions) {
      this.counts.refused += 1;
      return replyStep({ type: "full", open });
    }
    const session: Session = {
      id,
      expireAfter,
      maxRequests,
      maxResultBytes,
      lastUsed: this.time,
      lowestWaiting: 1,
      executed: new Map(),
      keptBytes: 0,
    };
    this.sessions.set(id, session);
    this.#changed?.add(id);
    this.#expiresAt(expiryOf(session));
    return replyStep(opened(session));
  }

  #command({ index, term }: LogPosition, session: Session, request: SessionCommand): SessionStep {
    const { sequence, lowestWaiting, command } = request;
    // Judge by the request's own numbers, so that every copy gets the same outcome without any stored state.
    if (sequence < Math.max(1, lowestWaiting) || sequence - lowestWaiting >= session.maxRequests)
      return replyStep({ type: "malformed" });
    const freed = forget(session, lowestWaiting);
    const { executed } = session;
    const before = executed.get(sequence);
    if (before !== undefined) {
      this.counts.answeredAgain += 1;
      if (before.term !== term) this.counts.answeredAcrossTerms += 1;
      return after(session, freed, () =>
        before.result === null
          ? { type: "resultNotKept", index: before.index }
          : new ResultReply(new Uint8Array(before.result), before),
      );
    }
    if (sequence < session.lowestWaiting) {
      const forgotten = { type: "forgotten", lowestWaiting: session.lowestWaiting } as const;
      return after(session, freed, () => forgotten);
    }
    const now = new Executed(index, term);
    executed.set(sequence, now);
    return {
      command,
      finish: (given) => {
        // Otherwise a retry could be answered before the original's result is stored.
        if (index < this.#finished) invariant(false, "results are stored in log order", `${index} after ${this.#finished}`);
        this.#finished = index;
        release(session, freed);
        const result = given ?? EMPTY_BYTES;
        if (session.keptBytes + result.length <= session.maxResultBytes) {
          session.keptBytes += result.length;
          // Copy the result, because the caller may modify it. A view, which is what a Buffer's `slice` returns, would also keep
          // its whole buffer alive.
          now.result = new Uint8Array(result);
        }
        return new ResultReply(result, now);
      },
    };
  }

  /** Starts tracking which sessions change. */
  watchChanges(): void {
    this.#changed ??= new Set();
  }

  /** The sessions that have changed since the last call, or since tracking started. */
  takeChanged(): Index[] {
    const changed = [...(this.#changed ?? [])];
    this.#changed?.clear();
    return changed;
  }
}

function expiryOf({ lastUsed, expireAfter }: Session): Micros {
  return lastUsed + expireAfter;
}

function opened({ id, expireAfter, maxRequests }: Session): SessionReply {
  return { type: "opened", session: id, expireAfter, maxRequests };
}

function replyStep(reply: SessionReply): SessionStep {
  return { command: null, finish: () => reply };
}

function after(session: Session, freed: readonly Executed[], reply: () => SessionReply): SessionStep {
  return {
    command: null,
    finish() {
      release(session, freed);
      return reply();
    },
  };
}

/** Removes and returns the stored results below `lowestWaiting`. */
function forget(session: Session, lowestWaiting: number): Executed[] {
  const { executed } = session;
  const freed: Executed[] = [];
  if (lowestWaiting <= session.lowestWaiting) return freed;
  const drop = (sequence: number): void => {
    const gone = executed.get(sequence);
    if (gone === undefined) return;
    executed.delete(sequence);
    freed.push(gone);
  };
  // Step through the sequence numbers, or scan the map if the client has jumped far ahead.
  if (lowestWaiting - session.lowestWaiting <= executed.size)
    for (let sequence = session.lowestWaiting; sequence < lowestWaiting; sequence += 1) drop(sequence);
  else for (const sequence of [...executed.keys()]) if (sequence < lowestWaiting) drop(sequence);
  session.lowestWaiting = lowestWaiting;
  // Replace the empty Map: once it is in V8's old space, it keeps deleted results alive (see ../../linked-list.ts).
  if (executed.size === 0) session.executed = new Map();
  return freed;
}

function release(session: Session, freed: readonly Executed[]): void {
  for (const { result } of freed) session.keptBytes -= result?.length ?? 0;
  if (session.keptBytes < 0) invariant(false, "a result is freed once", `${session.keptBytes} bytes in session ${session.id}`);
}
