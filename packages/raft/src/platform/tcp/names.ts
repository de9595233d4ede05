/**
 * Resolves host names for all members and clients in this thread.
 *
 * `dns.lookup` cannot be cancelled, and by default Node.js runs only two at a time in the whole process. Retries of one name that
 * is slow to fail would therefore delay every other name, including the application's. These rules prevent that:
 *
 * 1. A name has at most one lookup in flight, which all callers share.
 * 2. Names whose last lookup failed take turns in one slot. Other names bypass it.
 * 3. The answer of a slow lookup is kept, because its callers may have given up. It is used only if the next lookup is slow too,
 *    so with a healthy resolver, every caller gets a fresh answer.
 */
import dns, { type LookupAddress } from "node:dns";
import { isIP } from "node:net";

const SLOW_MS = 500;
const MAX_ANSWER_AGE_MS = 30_000;
/** For callers that do not retry. It allows for several name servers that do not respond. */
export const LONG_LOOKUP_MS = 30_000;
/** Beyond this number, the oldest outcome is forgotten, and its name is treated like a new one. */
const MAX_OUTCOMES = 1024;
/** As in `net.connect`, only the address families that this machine has are requested. */
const OPTIONS = { all: true, hints: process.platform === "win32" ? 0 : dns.ADDRCONFIG } as const;

type Records = readonly LookupAddress[];
type Caller = (result: Records | Error) => void;

export class NameResolver {
  /** The callers of each lookup that is in flight or queued. */
  readonly #callers = new Map<string, Set<Caller>>();
  /** How each name's last lookup ended, unless it succeeded promptly. */
  readonly #outcomes = new Map<string, "failed" | { readonly records: Records; readonly at: number }>();
  /** The names that wait for the slot. */
  readonly #queue: string[] = [];
  #isSlotTaken = false;

  resolve(host: string, timeoutMs: number): Promise<Records> {
    if (isIP(host) !== 0) return Promise.resolve([{ address: host, family: isIP(host) }]);
    const last = this.#outcomes.get(host);
    const late = typeof last === "object" && performance.now() - last.at <= MAX_ANSWER_AGE_MS ? last.records : null;
    return new Promise((resolve, reject) => {
      const callers = this.#callers.get(host) ?? new Set();
      const caller: Caller = (result) => {
        clearTimeout(timer);
        callers.delete(caller);
        if ("length" in result) resolve(result);
        else reject(result);
      };
      const giveUp = (): void => caller(late ?? new Error(`the DNS lookup of ${host} did not finish within ${timeoutMs} ms`));
      const timer = setTimeout(giveUp, late === null ? timeoutMs : Math.min(SLOW_MS, timeoutMs / 2)).unref();
      callers.add(caller);
      if (!this.#callers.has(host)) {
        this.#callers.set(host, callers);
        if (last === "failed") this.#queue.push(host);
        else void this.#lookUp(host);
      }
      void this.#serveQueue();
    });
  }

  /** The queue pauses while it has no callers, because a lookup would keep the process alive after its members have closed. */
  async #serveQueue(): Promise<void> {
    if (this.#isSlotTaken) return;
    this.#isSlotTaken = true;
    while (this.#queue.some((host) => this.#callers.get(host)?.size !== 0)) await this.#lookUp(this.#queue.shift() as string);
    this.#isSlotTaken = false;
  }

  async #lookUp(host: string): Promise<void> {
    const startedAt = performance.now();
    const result = await new Promise<Records>((resolve, reject) =>
      dns.lookup(host, OPTIONS, (error, records) => (error ? reject(error) : resolve(records))),
    ).catch((error: Error) => error);
    const at = performance.now();
    this.#outcomes.delete(host);
    if (!("length" in result)) this.#outcomes.set(host, "failed");
    else if (at - startedAt >= SLOW_MS) this.#outcomes.set(host, { records: result, at });
    const [oldest = ""] = this.#outcomes.keys();
    if (this.#outcomes.size > MAX_OUTCOMES) this.#outcomes.delete(oldest);
    for (const caller of this.#callers.get(host) ?? []) caller(result);
    this.#callers.delete(host);
  }
}

const resolver = new NameResolver();

/** Resolves with at least one record. After a timeout, the lookup continues for the benefit of the next call. */
export function resolveName(host: string, timeoutMs = LONG_LOOKUP_MS): Promise<Records> {
  return resolver.resolve(host, timeoutMs);
}
