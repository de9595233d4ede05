/** The replicated state that describes the cluster itself: its records and its feature version. */
import type { MemberAttributes } from "../commands.js";
import type { LeaseTable } from "../leases/table.js";
import { RecordTable } from "./compat.js";
import { FeatureVersion, SUPPORTED_FEATURE_VERSION } from "./feature-version.js";
import { type ClusterView, viewOf } from "./records.js";

export interface FrozenCluster {
  /** The feature version that a member needs in order to restore the state. */
  readonly version: number;
  readonly attributes: readonly MemberAttributes[];
}

export class ClusterState {
  view: ClusterView = viewOf([]);
  /** The version that commands may depend on. It is the same on every member, because it leaves out the implicit version 2. */
  raisedVersion: number = FeatureVersion.base;
  private readonly table = new RecordTable();
  private readonly leases: LeaseTable;

  constructor(leases: LeaseTable) {
    this.leases = leases;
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
   * data without the rules that they set.
   */
  raise(version: number): void {
    if (version > SUPPORTED_FEATURE_VERSION)
      throw new Error(
        `the cluster uses feature version ${version}, but this build supports only up to ${SUPPORTED_FEATURE_VERSION}: ` +
          "upgrade Quorate on this member and restart it",
      );
    if (version >= FeatureVersion.explicit) this.raisedVersion = Math.max(this.raisedVersion, version);
  }

  /** The version is the lowest possible, so that older builds can restore the snapshot. */
  freeze(): FrozenCluster {
    const version = Math.max(this.raisedVersion, this.leases.size > 0 ? FeatureVersion.leases : FeatureVersion.base);
    return { version, attributes: this.table.encoded() };
  }
}
