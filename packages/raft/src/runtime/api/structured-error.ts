/**
 * Errors that code can examine without reading their messages. Messages are for people and may be reworded at any time, and each
 * entry point has its own names for the options, such as `electionTimeoutMs`, `--election-ms` and `--election-timeout`.
 */
import { matchAcrossCopies } from "../../core/error-identity.js";

/** Narrows down an error's `code`. More reasons may be added. */
export type ErrorReason =
  /** `value` is not valid for `option`. */
  | "invalidValue"
  /** `option` is required, either always or because of another option. */
  | "missingOption"
  /** `option` does not exist, and looks like a misspelling. */
  | "unknownOption"
  /** `option` cannot be combined with another option. */
  | "conflictingOptions"
  /** Another process uses the data directory. */
  | "directoryLocked"
  /** A marker file forbids starting in the data directory, for example because it is a copy. */
  | "directoryBlocked"
  /** The data directory belongs to another cluster, whose ID is in `value`. */
  | "otherCluster"
  /** `restoreGroup` was given the name of an existing group, or an object and a group without a kind have the same name. */
  | "groupExists"
  /** The group or object does not exist, or was removed. The group's name is in `value`. */
  | "groupNotFound"
  /** No group or object can be created until an operator adds hosts, removes groups or raises `maxGroups`. */
  | "clusterFull"
  /** A member runs release 0.14.0, and lacks a feature that the call needs. Finish the upgrade. */
  | "upgradePending"
  /** A backup or a restore could not handle some groups. `value` lists them all, each with its `name` and `reason`. */
  | "groupsFailed"
  /** The host is not a member of the group. `host.locate` finds the hosts that are. */
  | "noReplica"
  /** Removing a host would leave groups without a quorum. Their names are in `value`. */
  | "groupsStranded"
  /** The cluster has the option `placement`, so a program cannot choose a group's voters. */
  | "placed"
  /** The call needs the option `placement`, on which the hosts have not agreed. */
  | "notPlaced"
  /** Without the host in `value`, the other hosts could not hold all replicas. */
  | "tooFewHosts"
  /** The call cannot use a host that is retiring. */
  | "hostRetiring"
  /** The member's code was written for a migrated state, and the migration has not run yet. */
  | "migrationPending"
  /** The migration that the call needs has failed. Roll back, or deploy a fix. */
  | "migrationFailed"
  /** The `key` was already used for this command with other arguments. */
  | "keyReused"
  /** The stored keys have reached `limits.keyBytes`. */
  | "keysFull"
  /** Too many commands are still waiting to be committed or applied. */
  | "applyLag"
  /** The cluster is overloaded, and the command was not started because it could not have completed within its timeout. */
  | "shed"
  /** A new leader has overwritten the command's entry before it was committed. */
  | "entryReplaced";

/** What an error is about. */
export interface ErrorSubject {
  readonly reason?: ErrorReason | undefined;
  readonly option?: string | undefined;
  readonly value?: unknown;
}

/** Returns the name by which the user knows an option. */
export type OptionNamer = (option: string) => string;
/** A message that mentions options. It must pass the name of each one through `name`. */
export type Wording = (name: OptionNamer) => string;

/** Words a message with the given option names, or by default with the options' own. */
export function worded(message: string | Wording, name: OptionNamer = (option) => option): string {
  return typeof message === "string" ? message : message(name);
}

/** The base class of Quorate's errors. Each of its properties is present only if it applies. */
export class StructuredError extends Error {
  declare readonly reason?: ErrorReason;
  /** The option or argument at fault, such as "electionTimeoutMs" or "peerTls.certFile". */
  declare readonly option?: string;
  /** The offending value. It is absent if it may contain a secret. */
  declare readonly value?: unknown;
  readonly #wording: Wording | null;

  constructor(
    message: string | Wording = "",
    { reason, option, value, cause }: ErrorSubject & { readonly cause?: unknown } = {},
  ) {
    super(worded(message), cause === undefined ? undefined : { cause });
    this.#wording = typeof message === "string" ? null : message;
    if (reason !== undefined) this.reason = reason;
    if (option !== undefined) this.option = option;
    if (value !== undefined) this.value = value;
  }

  /** Returns the message with other names for the options, such as the flags of your own command line. */
  messageWith(name: OptionNamer): string {
    return worded(this.#wording ?? this.message, name);
  }
}
matchAcrossCopies(StructuredError, "StructuredError");
