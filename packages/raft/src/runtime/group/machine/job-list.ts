/** Runs the commands of one request in a versioned leader's batch, and collects the entries that replace them. */
import { invariant } from "../../../core/invariants.js";
import type { ProposeOutcome } from "../../../core/replication/log-append.js";
import { EMPTY_BYTES, type Index, type MemberId, type ProposedType } from "../../../core/types.js";
import type { Batch } from "../../api/executor.js";
import { SessionSlot } from "../../api/slots.js";
import { bytesOf, type Command } from "../../api/typed-call.js";
import {
  decodeSessionRequest,
  encodeSessionRequest,
  SessionCall,
  type SessionCommand,
  type SessionRequest,
  withoutCommand,
} from "../session-table/request.js";

/** Commands of one type from one member. They are appended consecutively, or not at all. */
export interface Request {
  readonly from: MemberId;
  readonly entryType: ProposedType;
  readonly commands: readonly Command[];
  /** The positions of the commands whose callers see their index. Undefined if the member expects an entry for each command. */
  readonly apart: readonly number[] | undefined;
  respond(outcome: ProposeOutcome): void;
}

export interface Replacement {
  readonly type: ProposedType;
  readonly entries: readonly Uint8Array[];
  /** The number of commands in each entry, if they can share entries. */
  readonly counts?: readonly number[];
}

type Decide = (request: SessionRequest | null) => Omit<SessionSlot, "request">;

export class JobList {
  readonly #request: Request;
  readonly #batch: Batch;
  readonly #apart: ReadonlySet<number> | null;
  /** The decoded requests of sessions, or null for plain commands. */
  readonly #sessions: readonly (SessionRequest | null)[] | null;
  /** Without slots, each request of a session keeps an entry of its own. */
  readonly #sessionEntries: Uint8Array[] = [];
  #position = 0;

  constructor(request: Request, batch: Batch) {
    const { entryType, commands, apart = [] } = request;
    this.#request = request;
    this.#batch = batch;
    this.#apart = apart.length === 0 ? null : new Set(apart);
    this.#sessions = entryType === "session" ? commands.map(requestIn) : null;
  }

  /** Whether a request belongs to a session whose ID is in this range. */
  hasSessionIn(first: Index, last: Index): boolean {
    const isIn = (request: SessionRequest | null): boolean =>
      request !== null && request.kind !== "open" && request.session >= first && request.session <= last;
    return this.#sessions?.some(isIn) === true;
  }

  /** Returns the entries after the last command. */
  runNext(decide: Decide): Replacement | null {
    const batch = this.#batch;
    const { from: origin, commands } = this.#request;
    const position = this.#position++;
    const command = commands[position];
    const revealsIndex = this.#apart?.has(position) === true;
    if (command !== undefined && this.#sessions === null) batch.add(command, { origin, revealsIndex, session: null });
    else if (command !== undefined)
      this.#runInSession(command as Uint8Array | SessionCall, this.#sessions?.[position] ?? null, revealsIndex, decide);
    if (this.#position < commands.length) return null;
    if (!batch.hasSlots)
      return { type: this.#request.entryType, entries: this.#sessions === null ? batch.take().entries : this.#sessionEntries };
    const { entries, counts } = batch.take();
    const slots = counts.reduce((sum, count) => sum + count, 0);
    if (slots !== commands.length) invariant(false, "a request has one slot per command", `${slots} for ${commands.length}`);
    return { type: "command", entries, counts };
  }

  /** A retry must not run again. It is still logged, because the session table responds to it with the first result. */
  #runInSession(proposed: Uint8Array | SessionCall, request: SessionRequest | null, revealsIndex: boolean, decide: Decide): void {
    const batch = this.#batch;
    const origin = this.#request.from;
    const { ledFor, decision } = decide(request);
    const command = request?.kind === "command" && decision === "run" ? commandIn(request) : null;
    if (batch.hasSlots) {
      const session = new SessionSlot(ledFor, withoutCommand(proposed, request), decision);
      // The index of an entry is the ID of the session that it opens.
      return batch.add(command, { origin, revealsIndex: revealsIndex || request?.kind === "open", session });
    }
    // This slot names no session, so a typed call would keep its result out of the log, where a retry needs it.
    if (command !== null) batch.add(bytesOf(command), { origin, revealsIndex, session: null });
    const [entry = EMPTY_BYTES] = batch.take().entries;
    this.#sessionEntries.push(
      request?.kind === "command" ? encodeSessionRequest({ ...request, command: entry }) : bytesOf(proposed),
    );
  }
}

function requestIn(proposed: Command): SessionRequest | null {
  return proposed instanceof SessionCall ? proposed : decodeSessionRequest(proposed as Uint8Array);
}

function commandIn(request: SessionCommand): Command {
  return request instanceof SessionCall ? request.call : request.command;
}
