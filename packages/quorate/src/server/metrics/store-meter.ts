/** Measures the store's work. It outlives the store, which is replaced whenever a snapshot is installed. */
import { OperationCounts } from "../../store/index.js";

/** The default of etcd's --warning-apply-duration. */
const SLOW_APPLY_MS = 100;

export class StoreMeter {
  readonly counts = new OperationCounts();
  slowApplies = 0;
  /** Every member applies an expiry. Only the leader counts it, as in etcd, so that the sum over all members is right. */
  expiredLeases = 0;
  #batch: { readonly startedAt: number; readonly expiredLeases: number } | null = null;

  applying(): void {
    this.#batch = { startedAt: performance.now(), expiredLeases: this.counts.expiredLeases };
  }

  /** Called after a batch of commands, and also after a snapshot. */
  changed(isLeader: boolean): void {
    if (this.#batch === null) return;
    if (performance.now() - this.#batch.startedAt > SLOW_APPLY_MS) this.slowApplies += 1;
    if (isLeader) this.expiredLeases += this.counts.expiredLeases - this.#batch.expiredLeases;
    this.#batch = null;
  }
}
