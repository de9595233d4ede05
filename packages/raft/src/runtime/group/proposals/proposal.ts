/** A pending command. */
import type { Index, Micros, ProposedType, Term } from "../../../core/types.js";
import type { RaftError } from "../../api/errors.js";
import type { ProposeResult } from "../../api/node.js";
import { URGENT_CALLER } from "../../api/node-call-options.js";
import type { Command } from "../../api/typed-call.js";
import type { SessionReply } from "../session-table/table.js";

/**
 * Settles a proposal with its log position and, for a session request, the outcome. `waiter` is the value passed with the
 * proposal, so that one function can settle many proposals.
 */
export type SettleProposal = (
  error: RaftError | null,
  result: ProposeResult | null,
  reply?: SessionReply,
  waiter?: unknown,
) => void;

/**
 * The time at which callers started waiting. Commands that arrive together share one, because reading the clock for each is too
 * expensive.
 */
export interface Moment {
  time: Micros;
  /** Called when a proposal is about to time out. It may move `time` forward. */
  extend?(proposal: Proposal): void;
  /** The call of which a session's proposal is one attempt. `time` is then the end of that attempt. */
  readonly call?: { readonly start: Micros; readonly timeout: Micros };
}

/** Like `URGENT_CALLER`, for the keep-alives of sessions, because a batch has entries of one type. */
export const KEEP_ALIVE_CALLER = "quorate: keep-alive";

export function isUrgent(caller: string): boolean {
  return caller === URGENT_CALLER || caller === KEEP_ALIVE_CALLER;
}

type NewProposal = Pick<Proposal, "caller" | "command" | "entryType" | "settle" | "since" | "timeout"> &
  Partial<Pick<Proposal, "onlyInTerm" | "revealsIndex" | "waiter">>;

/**
 * This must not be an object literal. Under load, most proposals are pending during a minor collection, so V8 would allocate all later
 * ones in the old space (pretenuring). There, a settled proposal keeps its command, promise and result alive until a major collection.
 */
export class Proposal {
  readonly entryType: ProposedType;
  /** The caller's name, or "" for all unnamed callers. */
  readonly caller: string;
  readonly command: Command;
  /** Whether the caller sees the index, which no other caller may then see. */
  readonly revealsIndex: boolean;
  readonly since: Moment;
  readonly timeout: Micros;
  readonly settle: SettleProposal;
  readonly waiter: unknown;
  /** If not 0, only this node may append the command, and only as leader of this term. */
  readonly onlyInTerm: Term;
  /** `waiting` for a leader, `forwarded` to the leader with no index yet, or `placed` in the log at (index, term, slot). */
  state: "waiting" | "forwarded" | "placed" | "settled" = "waiting";
  index: Index = 0;
  term: Term = 0;
  slot = 0;
  /** The sequence number of the call, assigned when the proposal is accepted. */
  call = 0;
  /** Its neighbours in the list that it is in. */
  previous: Proposal | null = null;
  next: Proposal | null = null;

  constructor({
    entryType,
    caller,
    command,
    since,
    timeout,
    settle,
    waiter = null,
    onlyInTerm = 0,
    revealsIndex = true,
  }: NewProposal) {
    this.entryType = entryType;
    this.caller = caller;
    this.command = command;
    this.revealsIndex = revealsIndex;
    this.since = since;
    this.timeout = timeout;
    this.settle = settle;
    this.waiter = waiter;
    this.onlyInTerm = onlyInTerm;
  }
}

export function startOf({ since }: Proposal): Micros {
  return since.call?.start ?? since.time;
}

export function timeoutOf({ since, timeout }: Proposal): Micros {
  return since.call?.timeout ?? timeout;
}

export function expiryOf({ since, timeout }: Pick<Proposal, "since" | "timeout">): Micros {
  return since.time + timeout;
}
