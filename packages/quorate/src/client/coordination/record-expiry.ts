/** Attaches a lease to each `once` record with `keepMs` that had to be written without one. */
import { detached } from "@quorate/raft/internal";
import { hasValue, putOp } from "../../protocol/index.js";
import { hasCode, messageOf, StoreError } from "../basics/errors.js";
import { type Calls, DEFAULT_TIMEOUT_MS } from "../calls/calls.js";
import type { ExpiringKeys } from "../data/expiring-keys.js";
import { keyText } from "../data/keys.js";
import { txn } from "../data/kv.js";
import { FINISH_MS } from "./record-result.js";

const RETRY_MS = 1000;
export const MAX_PENDING_RECORDS = 10_000;

interface OnceRecord {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
  readonly seconds: number;
}

export class RecordExpiry {
  readonly #calls: Calls;
  readonly #expiring: ExpiringKeys;
  readonly #pending = new Set<OnceRecord>();

  constructor(calls: Calls, expiring: ExpiringKeys) {
    this.#calls = calls;
    this.#expiring = expiring;
  }

  /** Resolves after one short attempt, and never rejects. During an outage, the attempts continue until the store is closed. */
  async add(record: OnceRecord): Promise<void> {
    if ((await this.#attach(record, FINISH_MS)) === "done") return;
    if (this.#pending.size >= MAX_PENDING_RECORDS) this.#warn(record, `${MAX_PENDING_RECORDS} other records are waiting for one`);
    else if (this.#pending.add(record).size === 1) {
      // The retries do not keep the process alive, so there may be no later chance to say this.
      this.#calls.log.warn(
        `the record "${keyText(record.key)}" has no lease yet: records of once from this outage expire only if this process outlives it`,
      );
      void detached(() => this.#retryPending());
    }
  }

  /** Records take turns, because overlapping requests would keep the process alive for the whole outage. */
  async #retryPending(): Promise<void> {
    const pause = (): Promise<void> => this.#calls.pause(RETRY_MS, undefined, true);
    await pause();
    for (const record of this.#pending) {
      while ((await this.#attach(record, DEFAULT_TIMEOUT_MS)) === "retry") await pause();
      this.#pending.delete(record);
    }
  }

  /** The comparison protects a record that was deleted or written again meanwhile. */
  async #attach(record: OnceRecord, timeoutMs: number): Promise<"done" | "retry"> {
    const calls = this.#calls;
    const { key, value, seconds } = record;
    try {
      await this.#expiring.write([seconds], { timeoutMs }, (leases, options) => {
        const success = [putOp({ key, value, lease: leases.get(seconds) ?? 0n })];
        return txn(calls, { compare: [hasValue(key, value)], success }, "repeatable", options);
      });
    } catch (error) {
      // A short lease can expire during the outage, before the record is attached to it.
      const isTransient = (error instanceof StoreError && error.retry === "now") || hasCode(error, "lost");
      if (isTransient && !calls.hasMemberFailed) return "retry";
      this.#warn(record, messageOf(error));
    }
    return "done";
  }

  #warn({ key }: OnceRecord, reason: string): void {
    this.#calls.log.warn(`the record "${keyText(key)}" may never expire, because it got no lease: ${reason}`);
  }
}
