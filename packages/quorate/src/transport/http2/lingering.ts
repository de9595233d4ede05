/**
 * Streams whose response is complete while the client may still be sending. Most clients are about to close their side. The other
 * streams are reset after a delay, because some clients discard a response that arrives together with a reset.
 */
import type { Stream } from "./stream.js";

/** A client has between one and two of these periods. */
const LINGER_MS = 50;

export class Lingering {
  readonly #end: (stream: Stream) => void;
  #streams: Stream[] = [];
  #before: Stream[] = [];
  #timer: NodeJS.Timeout | null = null;

  constructor(end: (stream: Stream) => void) {
    this.#end = end;
  }

  add(stream: Stream): void {
    this.#streams.push(stream);
    this.#timer ??= setTimeout(() => this.#pass(), LINGER_MS).unref();
  }

  stop(): void {
    if (this.#timer !== null) clearTimeout(this.#timer);
    this.#streams = [];
    this.#before = [];
  }

  #pass(): void {
    const late = this.#before;
    this.#before = this.#streams;
    this.#streams = [];
    this.#timer = this.#before.length === 0 ? null : setTimeout(() => this.#pass(), LINGER_MS).unref();
    for (const stream of late) this.#end(stream);
  }
}
