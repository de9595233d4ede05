/**
 * Gives out the keys of events and the IDs of objects. Each leader counts up from a random start, so they also differ between clusters,
 * and after a backup has been restored.
 */
import { eventKey, senderOf } from "../../runtime/api/event-keys.js";
import type { LeaderContext } from "../../runtime/api/executor.js";

const MAX_COUNT = 2 ** 32 - 1;
const MAX_ID = 2 ** 48 - 1;

export class Identifiers {
  readonly #context: Pick<LeaderContext, "nextUint32" | "sender">;
  #nonce = 0;
  #count = MAX_COUNT;

  constructor(context: Pick<LeaderContext, "nextUint32" | "sender">) {
    this.#context = context;
  }

  eventKey(): string {
    this.#advance();
    return eventKey(this.#context.sender ?? senderOf(""), this.#nonce, this.#count);
  }

  /** From 1 to 2^48 - 1. */
  objectId(): number {
    this.#advance();
    return 1 + ((this.#nonce + this.#count) % MAX_ID);
  }

  #advance(): void {
    if (this.#count++ < MAX_COUNT) return;
    this.#nonce = (this.#context.nextUint32() >>> 16) * 2 ** 32 + this.#context.nextUint32();
    this.#count = 0;
  }
}
