/**
 * Delivers node events to listeners. A slow listener never blocks the node: once `LIMIT` events are buffered for it, further
 * events are dropped, and the listener is told how many.
 */
import { interruptible } from "./interruptible.js";
import type { EventOptions, NodeEvent } from "./node.js";

const LIMIT = 1024;

/** Leaves out the events that every command causes, for listeners that follow only the cluster's state. */
export const WITHOUT_COMMITS: EventOptions = { except: ["entriesAppended", "entriesDurable", "commitAdvanced"] };

interface Listener {
  readonly except: readonly string[];
  readonly waiting: NodeEvent[];
  /** The number of events dropped after the last buffered one. */
  dropped: number;
  /** The resolvers of pending `next()` calls, oldest first. */
  readonly calls: ((result: IteratorResult<NodeEvent>) => void)[];
}

export class EventStream {
  readonly #listeners = new Set<Listener>();
  #closed = false;

  publish(event: NodeEvent): void {
    for (const listener of this.#listeners) {
      if (listener.except.includes(event.type)) continue;
      const call = listener.calls.shift();
      if (call !== undefined) call({ done: false, value: event });
      // After one drop, keep dropping until the listener has been told, so that `dropped` marks the exact position of the gap.
      else if (listener.dropped === 0 && listener.waiting.length < LIMIT) listener.waiting.push(event);
      else listener.dropped += 1;
    }
  }

  /** Subscribes to future events. When the stream closes, the iterator yields its buffered events and then ends. */
  listen(options?: EventOptions): AsyncIterableIterator<NodeEvent> & AsyncDisposable {
    const listener: Listener = { except: [...(options?.except ?? [])], waiting: [], dropped: 0, calls: [] };
    if (!this.#closed) this.#listeners.add(listener);
    return interruptible<NodeEvent>({
      next: () => this.#next(listener),
      return: () => {
        listener.waiting.length = 0;
        listener.dropped = 0;
        this.#end(listener);
        return Promise.resolve({ done: true, value: undefined });
      },
    });
  }

  close(): void {
    this.#closed = true;
    for (const listener of this.#listeners) this.#end(listener);
  }

  #end(listener: Listener): void {
    this.#listeners.delete(listener);
    for (const call of listener.calls.splice(0)) call({ done: true, value: undefined });
  }

  #next(listener: Listener): Promise<IteratorResult<NodeEvent>> {
    const event = listener.waiting.shift();
    if (event !== undefined) return Promise.resolve({ done: false, value: event });
    if (listener.dropped > 0) {
      const count = listener.dropped;
      listener.dropped = 0;
      return Promise.resolve({ done: false, value: { type: "dropped", count } });
    }
    if (!this.#listeners.has(listener)) return Promise.resolve({ done: true, value: undefined });
    return new Promise((resolve) => {
      listener.calls.push(resolve);
    });
  }
}
