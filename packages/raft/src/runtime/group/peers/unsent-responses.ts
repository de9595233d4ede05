/**
 * Keeps the responses to forwarded requests that could not be sent. A request arrives on the follower's connection, but its response
 * needs the leader's, which may be down, for example because the follower was paused and acknowledged nothing.
 *
 * - Only a response that never left is kept, so none is delivered twice.
 * - No later message overtakes it. A follower that applied the entry first would not recognize it, and would discard its result.
 * - It goes only to the process that asked. After a disk rollback, the member's next process can reuse the same request IDs.
 */
import type { Message } from "../../../core/message.js";
import type { MemberId } from "../../../core/types.js";
import { isSameProcess } from "../../member-id.js";
import type { Hello } from "../../ports.js";
import type { GroupPeers } from "../context.js";
import type { MessageSender } from "./message-sender.js";

/** Beyond either limit, the oldest is dropped, and its callers time out. */
const MAX_RESPONSES_PER_MEMBER = 4096;
const MAX_MEMBERS = 128;

export class UnsentResponses {
  readonly #peers: Pick<GroupPeers, "helloOf">;
  readonly #sender: Pick<MessageSender, "send">;
  readonly #requesters = new Map<MemberId, { readonly hello: Hello; readonly responses: Message[] }>();

  constructor(peers: Pick<GroupPeers, "helloOf">, sender: Pick<MessageSender, "send">) {
    this.#peers = peers;
    this.#sender = sender;
  }

  /** Notes which process of a member has forwarded a request. */
  requestedBy(member: MemberId, hello: Hello): void {
    const known = this.#requesters.get(member);
    if (known !== undefined && isSameProcess(known.hello, hello)) return;
    this.#requesters.set(member, { hello, responses: [] });
    const [oldest = ""] = this.#requesters.keys();
    if (this.#requesters.size > MAX_MEMBERS) this.#requesters.delete(oldest);
  }

  /** Sends any message, after the responses that are waiting. Returns false if it could not be sent now. */
  send(to: MemberId, message: Message): boolean {
    if (this.sendWaiting(to) && this.#sender.send(to, message)) return true;
    const responses = isForCaller(message) ? this.#requesters.get(to)?.responses : undefined;
    if (responses !== undefined && responses.push(message) > MAX_RESPONSES_PER_MEMBER) responses.shift();
    return false;
  }

  /** Returns true if no response to this member is left. */
  sendWaiting(to: MemberId): boolean {
    const requester = this.#requesters.get(to);
    if (requester === undefined || requester.responses.length === 0) return true;
    const { hello, responses } = requester;
    const current = this.#peers.helloOf(to);
    if (current === null) return false;
    if (!isSameProcess(hello, current)) responses.length = 0;
    while (responses[0] !== undefined && this.#sender.send(to, responses[0])) responses.shift();
    return responses.length === 0;
  }
}

function isForCaller({ type }: Message): boolean {
  return type === "ProposeResponse" || type === "ReadIndexResponse" || type === "ChangeResponse" || type === "TransferResponse";
}
