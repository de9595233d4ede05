/** The replicated state that describes the cluster itself: its records, its feature version, and its users and roles. */
import type { AuthRecordFields } from "../auth/records.js";
import { freezeAuth } from "../auth/snapshot.js";
import { AuthState } from "../auth/state.js";
import type { MemberAttributes } from "../commands.js";
import type { LeaseTable } from "../leases/table.js";
import { RecordTable } from "./compat.js";
import { FeatureVersion, SUPPORTED_FEATURE_VERSION } from "./feature-version.js";
import { type ClusterView, viewOf } from "./records.js";

export interface FrozenCluster {
  /** The feature version that a member needs in order to restore the state. */
  readonly version: number;
  readonly attributes: readonly MemberAttributes[];
  readonly auth: Iterable<AuthRecordFields>;
}

export class ClusterState {
  view: ClusterView = viewOf([]);
  /** The version that commands may depend on. It is the same on every member, because it leaves out the implicit version 2. */
  raisedVersion: number = FeatureVersion.base;
  /**
   * The two oldest builds skip commands that they do not know, so they would serve the log without its access rules. They do
   * refuse a newer snapshot, so the log up to this index must be replaced by one. 0 until the cluster has users or roles.
   */
  logBarrier = 0;
  readonly auth: AuthState;
  private readonly table = new RecordTable();
  private readonly leases: LeaseTable;

  constructor(leases: LeaseTable) {
    this.leases = leases;
    this.auth = new AuthState(leases);
  }

  /**
   * No build records version 2. A member infers it from having seen a lease, and forgets it when it restores a snapshot without
   * leases. It then checks the announcements again before the next grant.
   */
  get featureVersion(): number {
    return Math.max(this.raisedVersion, this.leases.newestRenewal > 0 ? FeatureVersion.leases : FeatureVersion.base);
  }

  /** Stores the body of an `attributes` command, or an entry of a snapshot's table. */
  put(attributes: MemberAttributes): void {
    const record = this.table.put(attributes);
    if (record.kind === "leaseCheckpoint") this.leases.checkpoint = record.checkpoint;
    this.view = viewOf(this.table.records());
  }

  /**
   * Throws if this build does not support the version, which stops the node. Continuing would mean skipping commands, and serving
   * data without the rules that they set. `index` is that of the log entry. A state that does not come from the log only has to
   * keep new members from replaying it from the start.
   */
  raise(version: number, index = 1): void {
    if (version > SUPPORTED_FEATURE_VERSION)
      throw new Error(
        `the cluster uses feature version ${version}, but this build supports only up to ${SUPPORTED_FEATURE_VERSION}: ` +
          "upgrade Quorate on this member and restart it",
      );
    if (version >= FeatureVersion.explicit) this.raisedVersion = Math.max(this.raisedVersion, version);
    if (version < FeatureVersion.auth || this.auth.isAvailable) return;
    this.auth.isAvailable = true;
    this.logBarrier = index;
  }

  /** The version is the lowest possible, so that older builds can restore the snapshot. */
  freeze(): FrozenCluster {
    const version = Math.max(this.raisedVersion, this.leases.size > 0 ? FeatureVersion.leases : FeatureVersion.base);
    return { version, attributes: this.table.encoded(), auth: freezeAuth(this.auth) };
  }
}
