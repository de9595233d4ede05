/** Clients that compete for locks. They all run in this process, so the test can see whether two holders overlap. */

import { pause } from "@quorate/test-support";
import { type Lock, type Store, StoreError } from "quorate";

export class Holders {
  readonly complaints: string[] = [];
  /** How often a lock changed hands. */
  turns = 0;
  readonly #holding = new Map<string, Lock>();
  readonly #tokens = new Map<string, number>();
  readonly #over = new AbortController();
  readonly #done: Promise<unknown>;

  /** Everybody wants all locks, one after the other. */
  constructor(stores: readonly Store[], names: readonly string[], random: () => number) {
    const holders = stores.flatMap((store) => names.map((name) => this.#hold(store, name, random)));
    this.#done = Promise.all(holders);
  }

  async stop(): Promise<void> {
    this.#over.abort();
    await this.#done;
  }

  async #hold(store: Store, name: string, random: () => number): Promise<void> {
    const { signal } = this.#over;
    while (!signal.aborted) {
      try {
        await using lock = await store.lock(name, { ttlMs: 3000, signal });
        this.#taken(lock);
        for (const until = performance.now() + random() * 200; performance.now() < until && !lock.signal.aborted;) await pause(5);
        if (this.#holding.get(name) === lock) this.#holding.delete(name);
      } catch (error) {
        if (!(error instanceof StoreError)) throw error;
      }
    }
  }

  #taken(lock: Lock): void {
    const { name, token } = lock;
    const other = this.#holding.get(name);
    if (other !== undefined && !other.signal.aborted)
      this.complaints.push(`${name} is held with token ${other.token} and with ${token} at the same time`);
    const last = this.#tokens.get(name) ?? 0;
    if (token <= last) this.complaints.push(`${name} has token ${token} after ${last}`);
    this.#tokens.set(name, token);
    this.#holding.set(name, lock);
    this.turns += 1;
  }
}
