/**
 * The control protocol gives other threads and processes a member's status and administration. The client sends one request, and the
 * member sends replies until the call is over. On the socket of a node, replica or host, each call is a connection, and each message
 * is a line. The store carries the same messages over gRPC, and adds methods of its own.
 *
 * To add a method, declare it in `NodeMethods` or `SocketMethods`. The compiler then asks for its handler in service.ts or methods.ts.
 *
 * The two ends can run different versions of Quorate and Node.js. Messages are therefore JSON, and may only gain fields.
 */
import type { LeaderHint, Outcome, Retry } from "../../runtime/api/errors.js";
import type { MembershipResult, NodeReadiness, NodeStatus, PeerStatus } from "../../runtime/api/node.js";
import type { PurgeResult } from "../../runtime/api/purge.js";
import type { ErrorSubject } from "../../runtime/api/structured-error.js";
import type { RaftHostStatus } from "../../runtime/facade/raft-host.js";
import type { ClusterBackup } from "../../runtime/host/backups/cluster-backup.js";
import type { ClusterRestore } from "../../runtime/host/backups/cluster-restore.js";
import type { GroupFailure } from "../../runtime/host/backups/manifest.js";
import type { StuckItem, StuckSurvey } from "../../runtime/host/health/stuck-surveys.js";
import type { PlacementStatus } from "../../runtime/host/placement/status.js";
import type { Inspection } from "../../runtime/host/routing/inspection.js";

/** Further connections are closed at once, because each takes one of the application's file descriptors. */
export const MAX_CONTROL_CONNECTIONS = 16;

/**
 * The socket's name in the data directory. It has the one number that the directory lock never uses, so programs that skip
 * the lock's sockets skip this one too. After a kill, the next owner of the lock removes it, even in an older release.
 */
export const CONTROL_SOCKET = "lock.0";

export type MembershipMethod = "add" | "remove" | "replace" | "promote" | "demote" | "readdress" | "cancel" | "wait";

/** The methods that every member serves, with their results. Each calls the node's method of the same name. */
export interface NodeMethods extends Record<MembershipMethod, MembershipResult> {
  backup: unknown;
  purge: PurgeResult;
  stepDown: unknown;
  transferLeadership: string;
}

/** The methods on the socket of a node, replica or host. Only a host serves those after `readiness`. */
export interface SocketMethods extends NodeMethods {
  /** If it gets a timeout, a host also locates the groups of which it is not a member. */
  describe: Description;
  /** Takes a timeout. */
  readiness: NodeReadiness;
  /** Includes the shards, but not their objects. */
  listGroups: readonly ListedGroup[];
  /** Takes a kind, and the options of its `list`. */
  listObjects: ObjectPage;
  listStuck: StuckSurvey<ShownStuck>;
  showGroup: ShownGroup;
  retire: unknown;
  cancelRetirement: unknown;
  rebuildReplica: unknown;
  backupCluster: ClusterBackup | GroupsFailed;
  restoreCluster: ClusterRestore | GroupsFailed;
  cancelRestore: unknown;
  restoreGroup: { readonly voters: readonly string[] };
}

/** Takes the place of the result if some groups could not be handled, because an error carries no list. */
export interface GroupsFailed {
  readonly message: string;
  readonly failures: readonly GroupFailure[];
}

export interface ControlRequest<Method extends string = string> {
  readonly method: Method;
  /** The arguments before the options. */
  readonly args?: readonly unknown[];
  /** Without `signal` and `onProgress`. Canceling the call aborts the signal, and progress arrives as items. */
  readonly options?: object;
  /** Selects a group of a host. */
  readonly group?: string | undefined;
}

/** The last reply of a call has no item. */
export interface ControlReply {
  /** An event, a chunk of a backup in base64, or the progress of a membership change or a retirement. */
  readonly item?: unknown;
  /** Accompanies progress, and shows which members are receiving a snapshot. */
  readonly peers?: readonly PeerStatus[];
  readonly result?: unknown;
  readonly error?: ErrorData;
}

export interface Description {
  readonly status: NodeStatus;
  /** Absent unless the members use certificates. */
  readonly peerTls?: { readonly optional: boolean } | undefined;
  /** The `quorate` command of 0.14.0 refuses to replace a learner without this. */
  readonly replacesLearners?: true;
  /** The messages of a replica's alarms. */
  readonly alarms?: readonly string[];
  /** Only for a host. */
  readonly groups?: readonly (RaftHostStatus["groups"][number] & {
    /** Only for a shard, and for an object with a group of its own. */
    readonly kind?: string | undefined;
    readonly leader: string | null;
    readonly voters: readonly string[];
    readonly learners?: readonly string[];
    readonly warnings: readonly string[];
  })[];
  /** Only for a host. */
  readonly kinds?: RaftHostStatus["kinds"];
  /** The bytes of objects at which a host is full. */
  readonly objectLimitBytes?: number | undefined;
  /** Only for a host with placement. */
  readonly placement?: PlacementStatus | undefined;
}

export interface ListedGroup {
  readonly name: string;
  /** Null unless the group is an object or a shard. */
  readonly kind: string | null;
  /** Null if they were not found in time, or the group is being removed. */
  readonly voters: readonly string[] | null;
  readonly removing: boolean;
}

export interface ObjectPage {
  /** The objects that are in shards, by their full names. */
  readonly objects: readonly { readonly name: string; readonly shard: string }[];
  /** The option `after` for the next page, or null if this is the last. */
  readonly next: string | null;
}

/** The time is in ISO 8601. */
export type ShownStuck = Omit<StuckItem, "since"> & { readonly since: string };

export interface ShownGroup extends Inspection {
  /** Null if the leader has not reported. Release 0.14.0 omits it. */
  readonly stuck?: readonly ShownStuck[] | null;
}

export interface ErrorData extends ErrorSubject {
  readonly name: "RaftError" | "StoreError";
  readonly code: string;
  readonly message: string;
  readonly outcome: Outcome;
  readonly retry: Retry;
  readonly leader: LeaderHint | null;
}

export function dataOfError(error: Omit<ErrorData, "leader"> & Partial<ErrorData>): ErrorData {
  const { name, code, message, outcome, retry, reason, option, leader = null } = error;
  // Other values may not survive the encoding.
  const value = ["string", "number", "boolean"].includes(typeof error.value) ? error.value : undefined;
  return { name, code, message, outcome, retry, reason, option, value, leader };
}
