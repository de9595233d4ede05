/**
 * Renews leases through the log, in batches. Renewals that arrive while a command is in flight share the next command. Renewal is
 * idempotent, so a command is retried when the leader changes.
 */
import { setTimeout as sleep } from "node:timers/promises";
import type { RaftNode } from "@quorate/raft";
import { RaftError } from "@quorate/raft/runtime";
import { decodeRenewedTtls, decodeResult, encodeCommand, encodeLeaseIds, type KvMachine } from "../../store/index.js";
import { Lane } from "../lanes.js";

/** How long the first renewal waits for others to share its command. */
const GATHER_MS = 5;
const MAX_BATCH_SIZE = 5000;
const GIVE_UP_AFTER_MS = 7000;
const AGAIN_MS = 50;

/**
 * `ttl` is 0 if the lease does not exist. `revision` is the store's revision before the renewal, so it is never later than the
 * revision at which the lease expires.
 */
export type Renewed = { readonly ttl: number; readonly revision: number } | { readonly error: unknown };

interface Waiting {
  readonly id: bigint;
  readonly settle: (renewed: Renewed) => void;
}

export class Renewals {
  readonly #node: RaftNode<KvMachine>;
  #waiting: Waiting[] = [];
  #isBusy = false;

  constructor(node: RaftNode<KvMachine>) {
    this.#node = node;
  }

  /** The `settle` callbacks run in the order in which the renewals were requested. */
  renew(id: bigint, settle: (renewed: Renewed) => void): void {
    this.#waiting.push({ id, settle });
    if (this.#isBusy) return;
    this.#isBusy = true;
    void this.#work();
  }

  async #work(): Promise<void> {
    await sleep(GATHER_MS);
    while (this.#waiting.length > 0) {
      const batch = this.#waiting.splice(0, MAX_BATCH_SIZE);
      const renewed = await this.#send(batch.map(({ id }) => id)).catch((error: unknown) => ({ error }));
      for (const [index, { settle }] of batch.entries())
        settle("error" in renewed ? renewed : { revision: renewed.revision, ttl: renewed.ttls[index] ?? 0 });
    }
    this.#isBusy = false;
  }

  async #send(ids: readonly bigint[]): Promise<{ readonly revision: number; readonly ttls: readonly number[] }> {
    // The read waits for the batch that is being applied, so it precedes the renewal. Meanwhile, more commands would get ahead.
    const reading = this.#node.read((machine) => machine.currentRevision, { consistency: "stale" });
    const [revision, ttls] = await Promise.all([reading, this.#commit(ids)]);
    return { revision, ttls };
  }

  async #commit(ids: readonly bigint[]): Promise<readonly number[]> {
    const command = encodeCommand("leaseRenew", encodeLeaseIds(ids));
    const deadline = performance.now() + GIVE_UP_AFTER_MS;
    for (;;) {
      try {
        const timeoutMs = Math.max(1, Math.ceil(deadline - performance.now()));
        const result = decodeResult((await this.#node.propose(command, { timeoutMs, caller: Lane.renewals })).result);
        if (!result.ok) throw new Error(result.fault.message);
        return decodeRenewedTtls(result.body);
      } catch (error) {
        if (!(error instanceof RaftError) || error.retry !== "now" || performance.now() + AGAIN_MS >= deadline) throw error;
        await sleep(AGAIN_MS);
      }
    }
  }
}
