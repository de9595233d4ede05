/** Clients that write under the prefix `WATCHED`: puts, deletes, and transactions over several keys. */

import { pause } from "@quorate/test-support";
import { type Store, StoreError } from "quorate";
import { KEYS } from "./watchers.js";

export class Writers {
  /** What was acknowledged with its revision, as a watcher sees it. */
  readonly acknowledged: string[] = [];
  #isOver = false;
  readonly #done: Promise<unknown>;

  constructor(stores: readonly Store[], random: () => number) {
    this.#done = Promise.all(stores.map((store, index) => this.#write(store, index, random)));
  }

  async stop(): Promise<void> {
    this.#isOver = true;
    await this.#done;
  }

  async #write(store: Store, writer: number, random: () => number): Promise<void> {
    for (let count = 0; !this.#isOver; count += 1) {
      const [key = "", other = ""] = [0, 1].map(() => KEYS[Math.floor(random() * KEYS.length)]);
      const value = `${writer}-${count}`;
      try {
        if (count % 5 === 0) await store.delete(key, { timeoutMs: 2000 });
        else if (count % 5 === 1)
          await store.transact(
            (transaction) => {
              transaction.put(key, value);
              transaction.put(other, value);
            },
            { timeoutMs: 2000 },
          );
        else this.acknowledged.push(`${await store.put(key, value, { timeoutMs: 2000 })} put ${key} ${value}`);
      } catch (error) {
        // Without a leader writes fail, and may be done all the same.
        if (!(error instanceof StoreError)) throw error;
      }
      await pause(random() * 5);
    }
  }
}
