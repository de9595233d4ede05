/**
 * Passes a versioned machine's events to their handlers while this node leads. An event leaves the replicated state only after its
 * handler has succeeded, so a crash at any point makes the next leader deliver it again.
 */
import { setMaxListeners } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
import { RaftError } from "../../runtime/api/errors.js";
import { checkOptionNames, invalid, shown } from "../../runtime/api/given-options.js";
import type { MachineCodec } from "../codec.js";
import { describeThrown } from "../errors.js";
import { splitCommand } from "../messages.js";
import { decode } from "../round-trip.js";
import { ChangeFeed, type WatchedNode } from "../watch.js";
import { encodeAcknowledgement } from "./entries.js";
import type { Item, Ledger } from "./ledger.js";
import type { Applied } from "./machine.js";
import { checkWhole } from "./options.js";
import type { EventContext, EventHandling, HandleOptions } from "./types.js";

type EventHandler = (payload: unknown, context: EventContext) => unknown;

interface Delivery {
  readonly event: Item;
  attempt: number;
}

/** The deliveries of one term in which this node leads. */
interface Term {
  readonly number: number;
  readonly ended: AbortController;
  /** In order. A Set, because removing the first element of a long array is slow. */
  readonly ready: Set<Delivery>;
  readonly retries: Set<NodeJS.Timeout>;
  nextId: number;
}

const MAX_RETRY_DELAY_MS = 300_000;
const DAY_MS = 86_400_000;
const ACKNOWLEDGEMENT_RETRY_MS = 100;
const handledNodes = new WeakSet<object>();

export class EventDelivery implements EventHandling {
  readonly #node: WatchedNode;
  readonly #codec: MachineCodec;
  readonly #handlers: ReadonlyMap<string, EventHandler>;
  readonly #options: Required<HandleOptions>;
  readonly #running = new Set<Promise<void>>();
  #term: Term | null = null;
  #events: Ledger | null = null;
  #isClosed = false;

  constructor(node: WatchedNode, codec: MachineCodec, handlers: object, options: HandleOptions = {}) {
    this.#node = node;
    this.#codec = codec;
    this.#handlers = checkHandlers(handlers);
    this.#options = checkOptions(options);
    if (handledNodes.has(node))
      throw invalid(
        "handle was already called for this node: pass all handlers in one call, or first close the result of the earlier call",
      );
    handledNodes.add(node);
    void this.#follow();
  }

  async close(): Promise<void> {
    this.#stop();
    await Promise.all(this.#running);
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #stop(): void {
    if (!this.#isClosed) handledNodes.delete(this.#node);
    this.#isClosed = true;
    this.#endTerm();
  }

  async #follow(): Promise<void> {
    const feed = ChangeFeed.of(this.#node);
    while (!this.#isClosed) {
      try {
        const seen = feed.count;
        await this.#refresh();
        if (feed.count === seen) await feed.wait();
      } catch (error) {
        // A node that has stopped or is outdated reports that itself, and another member takes over its events.
        if (!(error instanceof RaftError) || error.retry !== "now") return this.#stop();
        await sleep(ACKNOWLEDGEMENT_RETRY_MS);
      }
    }
  }

  async #refresh(): Promise<void> {
    const { role, currentTerm } = this.#node.status();
    if (role !== "leader" || this.#term?.number !== currentTerm) this.#endTerm();
    if (role !== "leader") return;
    // A new leader first applies the acknowledgements that its predecessor logged, to avoid needless duplicates.
    const consistency = this.#term === null ? "linearizable" : "stale";
    const events = await this.#node.read((machine) => (machine as unknown as Applied).events, { consistency });
    if (this.#isClosed) return;
    this.#events = events;
    this.#term ??= newTerm(currentTerm);
    for (const event of events.from(this.#term.nextId)) this.#term.ready.add({ event, attempt: 0 });
    this.#term.nextId = events.nextId;
    this.#start();
  }

  #endTerm(): void {
    this.#term?.ended.abort();
    for (const timer of this.#term?.retries ?? []) clearTimeout(timer);
    this.#term = null;
  }

  #start(): void {
    const term = this.#term;
    if (term === null) return;
    for (const delivery of term.ready) {
      if (this.#running.size >= this.#options.concurrency || term.ended.signal.aborted) return;
      term.ready.delete(delivery);
      if (this.#events?.items.has(delivery.event.id) !== true) continue;
      const running: Promise<void> = this.#deliver(term, delivery).finally(() => {
        this.#running.delete(running);
        this.#start();
      });
      this.#running.add(running);
    }
  }

  async #deliver(term: Term, delivery: Delivery): Promise<void> {
    const { id, stamp, message } = delivery.event;
    const { name, args } = splitCommand(message) as NonNullable<ReturnType<typeof splitCommand>>;
    // The stamp is random, so keys also differ between clusters, and after a backup has been restored.
    const key = `${stamp.toString(16).padStart(14, "0")}-${id}`;
    delivery.attempt += 1;
    const { attempt } = delivery;
    try {
      const handler = this.#handlers.get(name);
      if (handler === undefined) throw new Error(`this member has no handler for the event ${shown(name)}`);
      const [payload] = decode(this.#codec, args) as [unknown];
      await withTimeout(this.#options.timeoutMs, term.ended.signal, (signal) => handler(payload, { key, attempt, signal }));
    } catch (error) {
      if (term.ended.signal.aborted) return;
      this.#retry(term, delivery);
      return this.#report(error, { name, key, attempt });
    }
    await this.#acknowledge(term, id);
  }

  #retry(term: Term, delivery: Delivery): void {
    const delayMs = Math.min(this.#options.retryDelayMs * 2 ** (delivery.attempt - 1), MAX_RETRY_DELAY_MS);
    const retry = (): void => {
      term.retries.delete(timer);
      term.ready.add(delivery);
      this.#start();
    };
    // The jitter spreads out the retries of events that failed together.
    const timer = setTimeout(retry, delayMs * (1 + Math.random() / 4));
    term.retries.add(timer);
  }

  #report(...failure: Parameters<Required<HandleOptions>["onError"]>): void {
    try {
      this.#options.onError(...failure);
    } catch (error) {
      process.emitWarning(`the onError option of handle threw: ${describeThrown(error)}`, "QuorateWarning");
    }
  }

  /** Tries at least once, even after the term has ended, because the next leader may not have started the event yet. */
  async #acknowledge(term: Term, id: number): Promise<void> {
    do {
      try {
        // An acknowledgement that took effect has an empty result.
        if ((await this.#node.propose(encodeAcknowledgement([id]))).result.length === 0) return;
      } catch {
        // The loop retries while this node leads. Otherwise the next leader delivers the event again.
      }
      await sleep(ACKNOWLEDGEMENT_RETRY_MS);
    } while (!term.ended.signal.aborted);
  }
}

function newTerm(number: number): Term {
  const ended = new AbortController();
  // Each running handler listens.
  setMaxListeners(0, ended.signal);
  return { number, ended, ready: new Set(), retries: new Set(), nextId: 1 };
}

/** Stops waiting at the timeout, even if `body` ignores the signal. Aborting `outer` only passes the request on. */
async function withTimeout(timeoutMs: number, outer: AbortSignal, body: (signal: AbortSignal) => unknown): Promise<void> {
  const controller = new AbortController();
  const abort = (): void => controller.abort();
  outer.addEventListener("abort", abort);
  let timer: NodeJS.Timeout | undefined;
  const timedOut = new Promise<never>((_resolve, reject) => {
    timer = setTimeout(() => {
      const error = new Error(`the handler did not finish within timeoutMs (${timeoutMs})`);
      reject(error);
      controller.abort(error);
    }, timeoutMs).unref();
  });
  try {
    await Promise.race([timedOut, body(controller.signal)]);
  } finally {
    clearTimeout(timer);
    outer.removeEventListener("abort", abort);
  }
}

function checkHandlers(handlers: unknown): ReadonlyMap<string, EventHandler> {
  if (typeof handlers !== "object" || handlers === null)
    throw invalid(`the handlers are ${shown(handlers)}: pass an object with a function for each event`);
  const entries: [string, unknown][] = Object.entries(handlers);
  for (const [name, handler] of entries)
    if (typeof handler !== "function") throw invalid(`the handler of ${shown(name)} is ${shown(handler)}: it must be a function`);
  return new Map(entries as [string, EventHandler][]);
}

function checkOptions(options: HandleOptions): Required<HandleOptions> {
  checkOptionNames("handle", options, ["concurrency", "timeoutMs", "retryDelayMs", "onError"], "an object");
  const { concurrency = 16, timeoutMs = 60_000, retryDelayMs = 1000, onError = warnOfFirstFailure } = options;
  return {
    concurrency: checkWhole("concurrency", concurrency, 1, 1024),
    timeoutMs: checkWhole("timeoutMs", timeoutMs, 1, DAY_MS),
    retryDelayMs: checkWhole("retryDelayMs", retryDelayMs, 1, MAX_RETRY_DELAY_MS),
    onError,
  };
}

function warnOfFirstFailure(...[error, { name, key, attempt }]: Parameters<Required<HandleOptions>["onError"]>): void {
  if (attempt === 1)
    process.emitWarning(
      `the event ${name} (${key}) will be retried, because its handler failed: ${describeThrown(error)}`,
      "QuorateWarning",
    );
}
