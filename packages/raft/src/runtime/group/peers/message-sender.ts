/** Sends a group's messages. Followers at the same position receive the same entries, which are encoded only once. */
import type { AppendEntries, Message } from "../../../core/message.js";
import type { MemberId } from "../../../core/types.js";
import { encodeMessage } from "../../wire/messages.js";
import type { GroupPeers } from "../context.js";

/** Payloads of at least this size are freed explicitly. */
const LARGE_BYTES = 64 * 1024;

export class MessageSender {
  readonly #peers: GroupPeers;
  readonly #group: number;
  readonly #flush: () => void;
  /** The last append that was encoded, until the next flush. */
  #lastAppend: { readonly message: AppendEntries; readonly bytes: Uint8Array } | null = null;
  /** The large buffers that are needed only until the next flush. */
  readonly #large: Uint8Array[] = [];

  constructor(peers: GroupPeers, group: number, flush: () => void) {
    this.#peers = peers;
    this.#group = group;
    this.#flush = flush;
  }

  /** Returns false if the message was dropped and will certainly not arrive. */
  send(to: MemberId, message: Message): boolean {
    // Snapshot chunks use the bulk connection, so that they never delay a heartbeat.
    const channel = message.type === "InstallSnapshot" ? "bulk" : "main";
    const name = this.#peers.connectionTo(to, channel);
    return name !== null && this.#peers.send(name, this.#encode(message), channel);
  }

  flush(): void {
    this.#lastAppend = null;
    while (this.#large.length > 0) this.#peers.free(this.#large.pop() as Uint8Array);
    this.#flush();
  }

  #encode(message: Message): Uint8Array {
    const isAppend = message.type === "AppendEntries" && message.entries.length > 0;
    if (isAppend && this.#lastAppend !== null && sameAppend(this.#lastAppend.message, message)) return this.#lastAppend.bytes;
    const bytes = encodeMessage(this.#group, message);
    if (isAppend) this.#lastAppend = { message, bytes };
    if (bytes.length < LARGE_BYTES) return bytes;
    this.#large.push(bytes);
    // A chunk is read from its file again for every message.
    if (message.type === "InstallSnapshot") this.#large.push(message.data);
    return bytes;
  }
}

/** Both messages come from the same log, so by Log Matching it is enough to compare indexes and terms. */
function sameAppend(one: AppendEntries, other: AppendEntries): boolean {
  return (
    one.term === other.term &&
    one.prevLogIndex === other.prevLogIndex &&
    one.prevLogTerm === other.prevLogTerm &&
    one.leaderCommit === other.leaderCommit &&
    one.leases === other.leases &&
    one.entries.length === other.entries.length &&
    one.entries.at(-1)?.term === other.entries.at(-1)?.term
  );
}
