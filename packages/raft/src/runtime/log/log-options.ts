import type { Clock, Disk } from "../ports.js";
import type { Owner } from "./owner-block.js";

export interface LogOptions {
  readonly disk: Disk;
  readonly clock: Clock;
  readonly owner: Owner;
  readonly segmentBytes: number;
  /** True if the log may hold groups that the caller does not know in advance. Default false. */
  readonly manyGroups?: boolean;
  /** Lets the groups that run in one pass share a write. Without it, the first batch is written at once. */
  readonly passes?: { atEnd(callback: () => void): void } | null | undefined;
  /** A stopped group keeps `bytes` of the log from being removed, because its entries cannot be read. */
  readonly onPinned?: ((group: number, bytes: number, why: string) => void) | undefined;
}
