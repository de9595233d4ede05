/**
 * Passes a versioned machine's events to their handlers while this node leads. An event leaves the replicated state only after its
 * handler has succeeded, so a crash at any point makes the next leader deliver it again.
 *
 * Each cell with events is a source (event-source.ts), which decides the order of its own events. The sources of a shard take turns.
 */

import { setMaxListeners } from "node:events";
import { isRecord } from "../../core/option-names.js";
import { emitWarning } from "../../platform/log/process-warning.js";
import { WarningLimiter } from "../../platform/log/warning-limiter.js";
import { detached } from "../../platform/process/async-context.js";
import { RaftError } from "../../runtime/api/errors.js";
import { MAX_STUCK_ERROR_LENGTH, pendingMigration } from "../../runtime/api/executor.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { MAX_RETRY_DELAY_MS, readMachineOptions } from "../../runtime/api/machine-options.js";
import { DAY_MS, URGENT_CALLER } from "../../runtime/api/node-call-options.js";
import { sendCall } from "../../runtime/api/typed-call.js";
import { logWarning } from "../../runtime/facade/node-api.js";
import { LinkedList } from "../../runtime/linked-list.js";
import { encodeBuiltIn } from "../../runtime/wire/built-in-calls.js";
import { addressed } from "../../runtime/wire/object-calls.js";
import type { MachineCodec } from "../values/codec.js";
import { describeThrown, shortened } from "../values/errors.js";
import type { Applied, CellName } from "../versioned/applied.js";
import type { Item } from "../versioned/backlog.js";
import { encodeAcknowledgement } from "../versioned/entries.js";
import { describeFailure } from "../versioned/location.js";
import { keyOf, nameOf, ofObject, pendingEvent } from "../versioned/pending.js";
import type { EventContext, EventHandling, HandleOptions } from "../versioned/types.js";
import type { Delivery } from "./event-queue.js";
import { EventSource } from "./event-source.js";
import { backgroundOf, type Timing } from "./timing.js";
import { ChangeFeed, type WatchedNode } from "./watch.js";

type EventHandler = (payload: unknown, context: EventContext) => unknown;
type OnError = Required<HandleOptions>["onError"];

/** The deliveries of one term in which this node leads. */
interface Term {
  readonly number: number;
  readonly applied: Applied;
  readonly ended: AbortController;
  readonly sources: Map<CellName, EventSource>;
  /** The sources that may be able to start a handler, in turn. */
  readonly ready: LinkedList<EventSource>;
  /** The cells whose events may have changed since their sources have looked. */
  readonly changed: Set<CellName>;
  /** Is the machine's `onEvents`. */
  readonly listener: (object: CellName) => void;
}

/** One turn of the event loop starts no further handler after this time. */
const SLICE_MS = 10;
const QUEUED_PER_TURN = 4096;
/** For all objects of a shard together. */
const MAX_HANDLERS = 1024;
const ACKNOWLEDGEMENT_RETRY_MS = 100;
/** Their request and their entry fit the lowest `maxEntryBytes`. */
const EVENTS_PER_ACKNOWLEDGEMENT = { machine: 100, shard: 16 };
/** With a lane of their own, acknowledgements do not wait behind the commands that fill the backlog. */
const ACKNOWLEDGING = { caller: URGENT_CALLER };
const ALREADY_APPLIED =
  ". The recipient has already applied this message with other arguments, so drop the event, or make the handler repeat the same call";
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
  /** The sources of earlier terms whose handlers are still running, or not acknowledged. Those keep their slots. */
  readonly #lingering = new Map<CellName, EventSource>();
  #sliceEndsAt = 0;
  #hasUsedSlice = false;
  #term: Term | null = null;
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
    const applied = await this.#node.read((machine) => machine as unknown as Applied, { consistency, isInternal: true });
    // The handlers of a member that is ahead were written for the events as the migration leaves them.
    if (pendingMigration(applied) !== null || this.#state !== "open") return;
    this.#term ??= newTerm(currentTerm, applied);
    if (this.#term.changed.size > 0 || this.#term.ready.first !== null) void this.#dispatch();
  }

  #endTerm(): void {
    const term = this.#term;
    if (term === null) return;
    this.#term = null;
    if (term.applied.onEvents === term.listener) term.applied.onEvents = null;
    term.ready.clear();
    for (const source of term.sources.values()) {
      source.restart();
      if (!source.isIdle) this.#lingering.set(source.object, source);
    }
    term.ended.abort();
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
      hasMore = this.#readChanges(term);
      this.#sliceEndsAt = this.#timing.now() + SLICE_MS;
      this.#fillSlots(term);
      hasMore ||= this.#hasUsedSlice;
    }
    this.#isDispatching = false;
  }

  #fillSlots(term: Term): void {
    while (!this.#hasUsedSlice && this.#startNext(term)) this.#hasUsedSlice = this.#timing.now() >= this.#sliceEndsAt;
  }

  /** Lets the sources queue some of their new events. Returns true if more remain. */
  #readChanges({ applied, sources, ready, changed }: Term): boolean {
    let left = QUEUED_PER_TURN;
    for (const object of changed) {
      if (left <= 0) return true;
      const cell = applied.withEvents.get(object);
      const source = sources.get(object) ?? this.#lingering.get(object) ?? new EventSource(object, this.#handlers, this.#options);
      this.#lingering.delete(object);
      sources.set(object, source);
      // An object's events wait for its migration, which may rewrite them.
      left -= 1 + source.update(cell === undefined || applied.isBehind(cell) ? null : cell, left);
      if (!source.hasUnqueued) changed.delete(object);
      if (source.isIdle && cell === undefined) sources.delete(object);
      else if (!ready.has(source)) ready.add(source);
    }
    return changed.size > 0;
  }

  /** Something has happened to a source's handlers. */
  #wake(source: EventSource): void {
    const term = this.#term;
    if (term?.sources.get(source.object) !== source) {
      if (source.isIdle && this.#lingering.get(source.object) === source) this.#lingering.delete(source.object);
      if (term !== null) void this.#dispatch();
      return;
    }
    term.changed.add(source.object);
    if (!term.ready.has(source)) term.ready.add(source);
    void this.#dispatch();
  }

  /** Returns false if no handler may start. */
  #startNext(term: Term): boolean {
    const source = term.ready.first;
    // A backup needs every message that is delivered from now on to have been emitted before the hold.
    const isHeld = term.applied.header.hold !== undefined;
    if (source === null || isHeld || this.#state !== "open" || this.#running.size >= MAX_HANDLERS) return false;
    term.ready.remove(source);
    const delivery = source.take();
    if (delivery === null) return true;
    term.ready.add(source);
    const { event } = delivery;
    const running: Promise<void> = this.#deliver(term, source, delivery).then((hasSucceeded) => {
      source.finish(delivery, hasSucceeded);
      this.#running.delete(running);
      if (hasSucceeded) this.#acknowledge(term, source, event);
      this.#wake(source);
      // One turn can apply hundreds of commands, so a slot that served one event per turn would fall behind.
      if (hasSucceeded && term === this.#term && this.#timing.now() < this.#sliceEndsAt) this.#fillSlots(term);
    });
    this.#running.add(running);
    return true;
  }

  /** Returns whether the handler succeeded. */
  async #deliver(term: Term, source: EventSource, delivery: Delivery): Promise<boolean> {
    delivery.attempt += 1;
    const [{ event, attempt }, { objectName }] = [delivery, source];
    const [name, key] = [nameOf(event), keyOf(event)];
    try {
      const handler = this.#handlers.get(name);
      if (handler === undefined) throw new Error(`this member has no handler for the event ${shown(name)}`);
      const { payload } = pendingEvent(this.#codec, event);
      await this.#withTimeout(term.ended.signal, (signal) => {
        const context = objectName === undefined ? { key, attempt, signal } : { key, attempt, signal, name: objectName };
        return handler(payload, context);
      });
    } catch (error) {
      if (term.ended.signal.aborted) return false;
      this.#retry(source, delivery);
      term.applied.failures.add("events", source.object, event.id, describeHandlerError(error));
      this.#report(error, { name, key, attempt, ...(objectName !== undefined && { object: objectName }) });
      return false;
    }
    if (attempt > 1) term.applied.failures.end("events", source.object, event.id);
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

  #retry(source: EventSource, delivery: Delivery): void {
    const delayMs = Math.min(this.#options.retryDelayMs * 2 ** (delivery.attempt - 1), MAX_RETRY_DELAY_MS);
    // The jitter spreads out the retries of events that failed together.
    source.retryLater(delivery, (retry) =>
      this.#timing.setTimer(Math.round(delayMs * (1 + this.#timing.random() / 4)), () => {
        retry();
        this.#wake(source);
      }),
    );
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

  /** The events of a source that are handled in one turn share their entries. */
  #acknowledge(term: Term, source: EventSource, event: Item): void {
    source.unacknowledged += 1;
    if (source.handled.length === EVENTS_PER_ACKNOWLEDGEMENT[source.object === undefined ? "machine" : "shard"])
      source.handled = [];
    const events = source.handled;
    if (events.push(event) > 1) return;
    const acknowledgement: Promise<void> = this.#timing.nextTurn().then(async () => {
      if (source.handled === events) source.handled = [];
      await this.#commit(term, acknowledgementOf(source.object, events));
      source.unacknowledged -= events.length;
      this.#acknowledgements.delete(acknowledgement);
      this.#wake(source);
    });
    this.#acknowledgements.add(acknowledgement);
  }

  /** Tries at least once, even after the term has ended, because the next leader may not have started the event yet. */
  async #commit({ applied, ended }: Term, command: Uint8Array): Promise<void> {
    do {
      try {
        // The leader would refuse it during a hold. An acknowledgement that took effect has an empty result.
        if (applied.header.hold === undefined && (await sendCall(this.#node, command, ACKNOWLEDGING)).result.length === 0) return;
      } catch {
        // The loop retries while this node leads. Otherwise the next leader delivers the event again.
      }
      await this.#timing.sleep(ACKNOWLEDGEMENT_RETRY_MS);
    } while (!ended.signal.aborted);
  }
}

function newTerm(number: number, applied: Applied): Term {
  const [ended, changed] = [new AbortController(), new Set(applied.withEvents.keys())];
  // Each running handler listens.
  setMaxListeners(0, ended.signal);
  const listener = (object: CellName): void => {
    if (object !== undefined || !applied.isShard) changed.add(object);
    else for (const each of applied.withEvents.keys()) changed.add(each);
  };
  applied.onEvents = listener;
  return { number, applied, ended, sources: new Map(), ready: new LinkedList(), changed, listener };
}

function acknowledgementOf(object: CellName, events: readonly Item[]): Uint8Array {
  if (object === undefined) return encodeAcknowledgement(events.map(({ id }) => id));
  const handled = events.map((event) => ({ id: event.id, key: keyOf(event) }));
  return addressed(object, false, encodeBuiltIn({ kind: "acknowledge", events: handled }));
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

function describeHandlerError(error: unknown): string {
  if (!(error instanceof RaftError && error.reason === "keyReused")) return describeFailure(error);
  // The advice must survive when the whole text is shortened for an operator.
  return `${shortened(describeFailure(error), MAX_STUCK_ERROR_LENGTH - ALREADY_APPLIED.length - 1)}${ALREADY_APPLIED}`;
}

function warnOfFailures(handlers: ReadonlyMap<string, EventHandler>, warn: (message: string) => void): OnError {
  const limiter = new WarningLimiter(() => Date.now());
  return (error, { name, key, object }) => {
    const message = `the event ${name} (${key})${ofObject(object)} will be retried, because its handler failed: ${describeHandlerError(error)}`;
    const text = limiter.admit(handlers.has(name) ? name : null, message);
    if (text !== null) warn(text);
  };
}
