/** Measures a partition from the clients' side: how long writes stall, and when every server has caught up after it heals. */

import { pause, until } from "@quorate/test-support";
import type { Etcd3 } from "etcd3";
import { connect } from "../e2e/etcd.js";

const KEY = "watch";
const PUT_EVERY_MS = 50;
/** For one put and one read. Longer than an election, so that a put may wait for it. */
const DEADLINE_MS = 3000;

/** Continuously puts to every server. Each value is the time at which it was sent. */
export class Watch {
  readonly #clients: readonly Etcd3[];
  /** When the last put was acknowledged, and the longest time between two. */
  #lastAt = performance.now();
  #longest = 0;
  #isStopped = false;
  readonly #running: readonly Promise<void>[];
  readonly #puts = new Set<Promise<void>>();

  constructor(endpoints: readonly string[]) {
    this.#clients = endpoints.map((endpoint) => connect([endpoint], DEADLINE_MS));
    this.#running = this.#clients.map(async (client) => {
      while (!this.#isStopped) {
        const put = this.#put(client);
        this.#puts.add(put);
        void put.then(() => this.#puts.delete(put));
        await pause(PUT_EVERY_MS);
      }
    });
  }

  async #put(client: Etcd3): Promise<void> {
    try {
      await client.put(KEY).value(performance.now().toFixed(3)).exec();
    } catch {
      return;
    }
    const now = performance.now();
    this.#longest = Math.max(this.#longest, now - this.#lastAt);
    this.#lastAt = now;
  }

  /** Forgets the pauses so far. */
  begin(): void {
    this.#longest = 0;
    this.#lastAt = performance.now();
  }

  /** The longest time without an acknowledged write since `begin`. */
  get longestPauseMs(): number {
    return Math.max(this.#longest, performance.now() - this.#lastAt);
  }

  /** Resolves when each server shows, by itself, a value that was sent after this call; with the milliseconds it took. */
  async level(): Promise<number> {
    const begun = performance.now();
    await Promise.all(
      this.#clients.map(async (client) => {
        await until(
          async () =>
            Number(
              (await client
                .get(KEY)
                .serializable(true)
                .string()
                .catch(() => null)) ?? 0,
            ) >= begun,
          () => "a server to have what was written after the healing",
          120_000,
        );
      }),
    );
    return performance.now() - begun;
  }

  async stop(): Promise<void> {
    this.#isStopped = true;
    await Promise.all(this.#running);
    await Promise.all(this.#puts);
    for (const client of this.#clients) client.close();
  }
}
