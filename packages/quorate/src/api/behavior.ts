/** How one member treats its own clients. None of this affects how the log is applied, so members may differ. */
import { MAX_TXN_OPS } from "../protocol/index.js";
import type { StrictCheck } from "./cluster/strict-check.js";

export interface Behavior {
  /** etcd's --max-request-bytes. */
  readonly maxRequestBytes: number;
  /** etcd's --max-txn-ops, at most `HIGHEST_MAX_TXN_OPS`. */
  readonly maxTxnOps: number;
  /** Null accepts a member change however recently the voters have connected. */
  readonly strictCheck: StrictCheck | null;
  /** Whether gRPC health reports NOT_SERVING without a leader. etcd's does not. */
  readonly healthNeedsLeader: boolean;
  /** Whether every membership change has `force`. etcd adds voters to a sole initial member without a restart. */
  readonly forcesChanges: boolean;
}

export const DEFAULT_BEHAVIOR: Behavior = {
  maxRequestBytes: 1.5 * 1024 * 1024,
  maxTxnOps: MAX_TXN_OPS,
  strictCheck: null,
  healthNeedsLeader: true,
  forcesChanges: false,
};
