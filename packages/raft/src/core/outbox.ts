/**
 * Holds messages until the state that they depend on is durable (rule: sync before you speak). A message is released once the
 * current term and vote, and any entries that it acknowledges, are on disk. It is dropped if the term changes first.
 */
import type { Message } from "./message.js";
import type { Envelope } from "./output.js";
import type { RaftState } from "./state.js";
import type { MemberId } from "./types.js";

export interface HeldMessage extends Envelope {
  readonly ticket: number;
}

/** Sends the message once the current term and vote, and the batch `ticket`, are durable. */
export function send(state: RaftState, to: MemberId, message: Message, ticket = 0): void {
  const needed = Math.max(ticket, state.persistence.hardStateTicket);
  if (needed <= state.persistence.completedTicket) state.output.messages.push({ to, message });
  else state.held.push({ to, message, ticket: needed });
}

/** Releases, in their original order, the messages whose batches are now durable. */
export function releaseHeld(state: RaftState): void {
  const { held, output, persistence } = state;
  if (held.length === 0) return;
  state.held = [];
  for (const each of held) {
    const { to, message, ticket } = each;
    if (message.term < state.currentTerm) continue;
    if (ticket <= persistence.completedTicket) output.messages.push({ to, message });
    else state.held.push(each);
  }
}
