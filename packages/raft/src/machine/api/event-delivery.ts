/**
 * Passes a versioned machine's events to their handlers while this node leads. An event leaves the replicated state only after its
 * handler has succeeded, so a crash at any point makes the next leader deliver it again.
 */

import { setMaxListeners } from "node:events";
import { isRecord } from "../../core/option-names.js";
import { emitWarning } from "../../platform/log/process-warning.js";
import { WarningLimiter } from "../../platform/log/warning-limiter.js";
import { detached } from "../../platform/process/async-context.js";
import { RaftError } from "../../runtime/api/errors.js";
import { pendingMigration } from "../../runtime/api/executor.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { MAX_RETRY_DELAY_MS, readMachineOptions } from "../../runtime/api/machine-options.js";
import { DAY_MS, URGENT_CALLER } from "../../runtime/api/node-call-options.js";
import { logWarning } from "../../runtime/facade/node-api.js";
import type { MachineCodec } from "../values/codec.js";
import { describeThrown } from "../values/errors.js";
import type { Applied } from "../versioned/applied.js";
import type { Backlog, Item } from "../versioned/backlog.js";
import { encodeAcknowledgement } from "../versioned/entries.js";
import { describeFailure } from "../versioned/location.js";
import { keyOf, nameOf, pendingEvent } from "../versioned/pending.js";
import type { EventContext, EventHandling, HandleOptions } from "../versioned/types.js";
import { type Delivery, EventQueue } from "./event-queue.js";
import { backgroundOf, type Timing } from "./timing.js";
import { ChangeFeed, type WatchedNode } from "./watch.js";

type EventHandler = (payload: unknown, context: EventContext) => unknown;
type OnError = Required<HandleOptions>["onError"];

/** The deliveries of one term in which this node leads. */
interface Term {
  readonly number: number;
  readonly ended: AbortController;
  readonly queue: EventQueue;
  /** Each function cancels a retry. */
  readonly retries: Set<() => void>;
  /** The events that have yet to be queued, newest first. */
  unqueued: Item[];
  nextId: number;
  /** The IDs in the acknowledgement that is about to be proposed. */
  handled: number[];
}

/** One turn of the event loop starts no further handler after this time. */
const SLICE_MS = 10;
const QUEUED_PER_TURN = 4096;
const ACKNOWLEDGEMENT_RETRY_MS = 100;
/** Handled events beyond this number keep their slots until they are acknowledged, because a crash repeats them all. */
const MAX_UNACKNOWLEDGED = 512;
/** Their entry fits the lowest `maxEntryBytes`. */
const EVENTS_PER_ACKNOWLEDGEMENT = 100;
/** With a lane of their own, acknowledgements do not wait behind the commands that fill the backlog. */
const ACKNOWLEDGING = { caller: URGENT_CALLER };
const handledNodes = new WeakSet<object>();

export class EventDelivery implements EventHandling {
  readonly #node: WatchedNode;
  readonly #timing: Timing;
  readonly #codec: MachineCodec;
  readonly #handlers: ReadonlyMap<string, EventHandler>;
  readonly #options: Required<HandleOptions>;
  readonly #running = new Set<Promise<void>>();
  readonly #acknowledgements = new Set<Promise<void>>();
  readonly #stopped = new AbortController();
  #unacknowledged = 0;
  #sliceEndsAt = 0;
  #hasUsedSlice = false;
  #term: Term | null = null;
  #events: Backlog | null = null;
  #isDispatching = false;
  /** While closing, no handler starts, but those that are running still learn of a lost leadership. */
  #state: "open" | "closing" | "closed" = "open";

  constructor(given: WatchedNode, codec: MachineCodec, handlers: object, options: HandleOptions = {}) {
    this.#codec = codec;
    this.#handlers = checkHandlers(handlers);
    this.#options = checkOptions(
      options,
      warnOfFailures(this.#handlers, (message) => this.#warn(message)),
    );
    const { node, timing } = backgroundOf(given);
    this.#node = node;
    this.#timing = timing;
    if (handledNodes.has(node))
      throw invalid(
        "handle was already called for this node: pass all handlers in one call, or first close the result of the earlier call",
      );
    handledNodes.add(node);
    void detached(() => this.#follow(ChangeFeed.of(given)));
  }

  async close(options: { readonly timeoutMs?: number } = {}): Promise<void> {
    const clearDeadline = this.#timing.setTimer(readMachineOptions("close", options).timeoutMs ?? DAY_MS, () => this.#stop());
    this.#leave("closing");
    await Promise.all(this.#running)
      .then(() => Promise.all(this.#acknowledgements))
      .finally(this.#timing.begin("call"));
    clearDeadline();
    this.#stop();
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #leave(state: "closing" | "closed"): void {
    if (this.#state === "open") handledNodes.delete(this.#node);
    if (this.#state !== "closed") this.#state = state;
  }

  #stop(): void {
    this.#leave("closed");
    this.#stopped.abort();
    // This calls the handlers' abort listeners.
    detached(() => this.#endTerm());
  }

  async #follow(feed: ChangeFeed): Promise<void> {
    while (this.#state !== "closed") {
      try {
        const seen = feed.count;
        if (feed.wasLeader) await this.#refresh();
        else this.#endTerm();
        if (feed.count === seen) await feed.wait(this.#stopped.signal);
      } catch (error) {
        // A node that has stopped reports that itself, and another member takes over its events. A group that has left this host may
        // return, and code that lacks a step becomes fit once other members have migrated the state.
        if (!(error instanceof RaftError)) return this.#stop();
        if (error.retry !== "now" && error.reason !== "noReplica" && error.code !== "outdated") return this.#stop();
        await this.#timing.sleep(ACKNOWLEDGEMENT_RETRY_MS);
      }
    }
  }

  async #refresh(): Promise<void> {
    const { role, currentTerm, machine } = this.#node.status();
    if (role !== "leader" || this.#term?.number !== currentTerm) this.#endTerm();
    // Without events, the first read can wait, which keeps an idle group quiescent.
    if (role !== "leader" || (this.#term === null && machine?.events === 0)) return;
    // A new leader first applies the acknowledgements that its predecessor logged, to avoid needless duplicates.
    const consistency = this.#term === null ? "linearizable" : "stale";
    const events = await this.#node.read((applied) => eventsOf(applied as unknown as Applied), { consistency, isInternal: true });
    if (events === null || this.#state !== "open") return;
    this.#events = events;
    this.#term ??= newTerm(currentTerm, this.#handlers.size);
    void this.#dispatch();
  }

  #endTerm(): void {
    this.#term?.ended.abort();
    for (const cancel of this.#term?.retries ?? []) cancel();
    this.#term = null;
  }

  /** Starts handlers in slices, each in a turn of its own. A backlog whose handlers fail at once would otherwise be one long turn. */
  async #dispatch(): Promise<void> {
    if (this.#isDispatching) return;
    this.#isDispatching = true;
    for (let hasMore = true; hasMore;) {
      await this.#timing.nextTurn();
      if (this.#hasUsedSlice) {
        // A node whose timer is late needs a timer phase and one more turn to send its heartbeats.
        await this.#timing.sleep(1);
        await this.#timing.nextTurn();
        await this.#timing.nextTurn();
        this.#hasUsedSlice = false;
      }
      const term = this.#term;
      if (term === null) break;
      hasMore = this.#enqueue(term);
      this.#sliceEndsAt = this.#timing.now() + SLICE_MS;
      this.#fillSlots(term);
      hasMore ||= this.#hasUsedSlice;
    }
    this.#isDispatching = false;
  }

  #fillSlots(term: Term): void {
    while (!this.#hasUsedSlice && this.#startNext(term)) this.#hasUsedSlice = this.#timing.now() >= this.#sliceEndsAt;
  }

  /** A single slot is free only after the acknowledgement, so that the next leader never repeats an event after a later one. */
  get #freeSlots(): number {
    const { concurrency } = this.#options;
    const allowed = concurrency === 1 ? 0 : MAX_UNACKNOWLEDGED;
    return concurrency - this.#running.size - Math.max(0, this.#unacknowledged - allowed);
  }

  /** Queues some of the new events. Returns true if more remain. */
  #enqueue(term: Term): boolean {
    const events = this.#events as Backlog;
    if (term.unqueued.length === 0) [term.unqueued, term.nextId] = [events.from(term.nextId).reverse(), events.nextId];
    for (const event of term.unqueued.splice(-QUEUED_PER_TURN).reverse()) {
      const name = nameOf(event);
      term.queue.add({ event, lane: this.#handlers.has(name) ? name : null, attempt: 0 });
    }
    return term.unqueued.length > 0 || term.nextId < events.nextId;
  }

  /** Returns false if no handler may start. */
  #startNext(term: Term): boolean {
    const delivery = this.#state === "open" ? term.queue.take(this.#freeSlots) : null;
    if (delivery === null) return false;
    if (this.#events?.items.has(delivery.event.id) !== true) {
      term.queue.finish(delivery, false);
      return true;
    }
    const running: Promise<void> = this.#deliver(term, delivery).then((hasSucceeded) => {
      term.queue.finish(delivery, !hasSucceeded);
      this.#running.delete(running);
      if (hasSucceeded) this.#acknowledge(term, delivery.event.id);
      // One turn can apply hundreds of commands, so a slot that served one event per turn would fall behind.
      if (hasSucceeded && term === this.#term && this.#timing.now() < this.#sliceEndsAt) this.#fillSlots(term);
      void this.#dispatch();
    });
    this.#running.add(running);
    return true;
  }

  /** Returns whether the handler succeeded. */
  async #deliver(term: Term, delivery: Delivery): Promise<boolean> {
    delivery.attempt += 1;
    const { event, attempt } = delivery;
    const name = nameOf(event);
    const key = keyOf(event);
    try {
      const handler = this.#handlers.get(name);
      if (handler === undefined) throw new Error(`this member has no handler for the event ${shown(name)}`);
      const { payload } = pendingEvent(this.#codec, event);
      await this.#withTimeout(term.ended.signal, (signal) => handler(payload, { key, attempt, signal }));
    } catch (error) {
      if (term.ended.signal.aborted) return false;
      this.#retry(term, delivery);
      this.#report(error, { name, key, attempt });
      return false;
    }
    return true;
  }

  /** Stops waiting at the timeout, even if `body` ignores the signal. Aborting `outer` only passes the request on. */
  async #withTimeout(outer: AbortSignal, body: (signal: AbortSignal) => unknown): Promise<void> {
    const { timeoutMs } = this.#options;
    const controller = new AbortController();
    const finished = this.#timing.begin("handler");
    const abort = (): void => {
      finished();
      controller.abort();
    };
    outer.addEventListener("abort", abort);
    const timedOut = Promise.withResolvers<never>();
    const timeOut = (): void => {
      const error = new Error(`the handler did not finish within timeoutMs (${timeoutMs})`);
      timedOut.reject(error);
      controller.abort(error);
    };
    const clearTimer = this.#timing.setTimer(timeoutMs, timeOut, { ref: false });
    try {
      // Without a scope for each handler, the next one would see what this one sets with `enterWith`.
      await Promise.race([timedOut.promise, detached(() => this.#timing.asHandler(finished, () => body(controller.signal)))]);
    } finally {
      finished();
      clearTimer();
      outer.removeEventListener("abort", abort);
    }
  }

  #retry(term: Term, delivery: Delivery): void {
    const delayMs = Math.min(this.#options.retryDelayMs * 2 ** (delivery.attempt - 1), MAX_RETRY_DELAY_MS);
    const retry = (): void => {
      term.retries.delete(cancel);
      term.queue.add(delivery);
      void this.#dispatch();
    };
    // The jitter spreads out the retries of events that failed together.
    const cancel = this.#timing.setTimer(Math.round(delayMs * (1 + this.#timing.random() / 4)), retry);
    term.retries.add(cancel);
  }

  #report(...failure: Parameters<OnError>): void {
    try {
      this.#options.onError(...failure);
    } catch (error) {
      this.#warn(`the onError option of handle threw: ${describeThrown(error)}`);
    }
  }

  #warn(message: string): void {
    if (!logWarning(this.#node, message)) emitWarning(message);
  }

  /** The events that are handled in one turn share their entries. */
  #acknowledge(term: Term, id: number): void {
    this.#unacknowledged += 1;
    if (term.handled.length === EVENTS_PER_ACKNOWLEDGEMENT) term.handled = [];
    const ids = term.handled;
    if (ids.push(id) > 1) return;
    const acknowledgement: Promise<void> = this.#timing.nextTurn().then(async () => {
      if (term.handled === ids) term.handled = [];
      await this.#commit(term, ids);
      this.#unacknowledged -= ids.length;
      this.#acknowledgements.delete(acknowledgement);
      void this.#dispatch();
    });
    this.#acknowledgements.add(acknowledgement);
  }

  /** Tries at least once, even after the term has ended, because the next leader may not have started the event yet. */
  async #commit(term: Term, ids: readonly number[]): Promise<void> {
    do {
      try {
        // An acknowledgement that took effect has an empty result.
        if ((await this.#node.propose(encodeAcknowledgement(ids), ACKNOWLEDGING)).result.length === 0) return;
      } catch {
        // The loop retries while this node leads. Otherwise the next leader delivers the event again.
      }
      await this.#timing.sleep(ACKNOWLEDGEMENT_RETRY_MS);
    } while (!term.ended.signal.aborted);
  }
}

function newTerm(number: number, handlerCount: number): Term {
  const ended = new AbortController();
  // Each running handler listens.
  setMaxListeners(0, ended.signal);
  return { number, ended, queue: new EventQueue(handlerCount), retries: new Set(), unqueued: [], nextId: 1, handled: [] };
}

export function checkHandlers(handlers: unknown): ReadonlyMap<string, EventHandler> {
  if (!isRecord(handlers)) throw invalid(`the handlers are ${shown(handlers)}: pass an object with a function for each event`);
  const entries: [string, unknown][] = Object.entries(handlers);
  for (const [name, handler] of entries)
    if (typeof handler !== "function") throw invalid(`the handler of ${shown(name)} is ${shown(handler)}: it must be a function`);
  return new Map(entries as [string, EventHandler][]);
}

function checkOptions(options: HandleOptions, defaultOnError: OnError): Required<HandleOptions> {
  const read = readMachineOptions("handle", options);
  const { concurrency = 16, timeoutMs = 60_000, retryDelayMs = 1000, onError = defaultOnError } = read;
  return { concurrency, timeoutMs, retryDelayMs, onError };
}

function warnOfFailures(handlers: ReadonlyMap<string, EventHandler>, warn: (message: string) => void): OnError {
  const limiter = new WarningLimiter(() => Date.now());
  return (error, { name, key }) => {
    const message = `the event ${name} (${key}) will be retried, because its handler failed: ${describeFailure(error)}`;
    const text = limiter.admit(handlers.has(name) ? name : null, message);
    if (text !== null) warn(text);
  };
}

/** Null on a member that is ahead, because its handlers were written for the events as the migration leaves them. */
function eventsOf(applied: Applied): Backlog | null {
  return pendingMigration(applied) === null ? applied.events : null;
}
