/** A fair semaphore. Callers queue as for a lock, and a caller holds a permit once fewer than `permits` older keys are left. */
import { candidatesOf, keyValuesOf, type ResponseHeader, rangeOp, semaphorePrefix } from "../../protocol/index.js";
import { describeValue, invalid } from "../basics/errors.js";
import { keyBytes } from "../data/keys.js";
import { txn } from "../data/kv.js";
import type { Claim } from "./claim.js";
import type { LockContext } from "./context.js";
import type { Lock, LockOptions } from "./lock.js";
import { Queue, type QueuePosition } from "./queue.js";

/** A waiter reads up to this many keys. */
const MAX_PERMITS = 10_000;

export async function acquirePermit(context: LockContext, name: string, permits: number, options: LockOptions): Promise<Lock> {
  if (!Number.isInteger(permits) || permits < 1 || permits > MAX_PERMITS)
    throw invalid(
      `semaphore "${name}" was given ${describeValue(permits)} permits: pass a whole number from 1 to ${MAX_PERMITS}`,
    );
  return await new SemaphoreQueue(context, name, options, semaphorePrefix(name), permits).acquire();
}

class SemaphoreQueue extends Queue {
  protected get label(): string {
    return `semaphore "${this.name}"`;
  }

  /** The number of permits is part of the key, so that a listing can tell holders from waiters. */
  protected override keyName(): Uint8Array {
    return keyBytes(`${semaphorePrefix(this.name)}/${this.permits}`);
  }

  protected async enter(claim: Claim): Promise<QueuePosition> {
    const { header, others, keysBefore } = await this.append(claim);
    return { header, others, isAcquired: keysBefore < this.permits };
  }

  protected async waitForTurn({ key, token }: Claim, signal: AbortSignal): Promise<ResponseHeader | null> {
    const { calls, handOffs } = this.context;
    const queue = candidatesOf(this.nameBytes);
    const older = rangeOp({ ...queue, maxCreateRevision: token - 1, keysOnly: true, limit: this.permits });
    const success = [older, rangeOp({ key, keysOnly: true })];
    for (;;) {
      const { header, response } = await this.request(signal, (options) => txn(calls, { success }, "read", options));
      const [ahead = [], [own] = []] = response.responses.map(keyValuesOf);
      if (own?.createRevision !== token) return null;
      if (ahead.length < this.permits) return header;
      this.checkDeadline(`all ${this.permits} permits are taken`);
      await handOffs.untilDue({ queue, permits: this.permits, token, key }, signal, this.remainingMs());
    }
  }
}
