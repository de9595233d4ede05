/** The applied state of a versioned machine, as the leader's work and the event handlers see it. */
import type { Executor, LeaderContext } from "../../runtime/api/executor.js";
import type { Cell } from "./cell.js";
import type { VersionedDefinition } from "./definition.js";
import type { Failures } from "./failures.js";
import type { StoredKey } from "./key-table.js";
import type { Header } from "./snapshot.js";
import { PATHS_FORMAT } from "./steps.js";

/** Names an object in a shard. It is undefined in any other machine, which has only one cell. */
export type CellName = string | undefined;

export interface OldKeys {
  readonly object: CellName;
  readonly keys: readonly StoredKey[];
}

export interface Applied extends Pick<Executor, "code" | "nextMigration" | "refusal"> {
  readonly definition: VersionedDefinition;
  readonly header: Readonly<Header>;
  readonly isShard: boolean;
  /** The encoded state that a missing object starts with, once a leader has logged it for the present version. */
  readonly initial: Uint8Array | null;
  /** How many entries this instance has discarded because they had the wrong base. */
  readonly discarded: number;
  /** True until the state has been logged, or a classic command has been replayed. */
  readonly isPristine: boolean;
  /** Why this member's host must log no initial state and no key paths for this kind of group, or null. */
  readonly obstacleToStart: string | null;
  /** No key is older, by the key clock. Infinity if there is none. */
  readonly keysSince: number;
  readonly failures: Failures;
  /** Called while an entry that may change the events of a cell is being applied. Without a name, it concerns all cells. */
  onEvents: ((object: CellName) => void) | null;
  /** A shard may unpack the cell, and replaces it with an equal one when it has packed it again. */
  cellOf(object: CellName): Cell | null;
  /** The size of an object's record, if other members probably have to unpack that before they can change the object. */
  packedBytesOf?(object: string): number;
  /** The cells that have events. A shard never packs those. */
  readonly withEvents: ReadonlyMap<CellName, Cell>;
  /** Whether an object in a shard must be migrated before any code may see it. */
  isBehind(cell: Cell): boolean;
  /** The keys from before `cutoff`. The state may change whenever this yields, and no key that stays is missed. */
  oldKeys(cutoff: number): Iterable<readonly OldKeys[]>;
}

/**
 * Whether a leader may log anything in entry format 4, which release 0.14.0 cannot read. The leader records the format in the state as
 * soon as every member speaks its protocol, so that a member that is down later does not take the format away again.
 */
export function mayUseFormat4({ header }: Pick<Applied, "header">, context: Pick<LeaderContext, "allReadFormat4">): boolean {
  return header.entryFormat >= PATHS_FORMAT || context.allReadFormat4?.() === true;
}

export function needsUpgrade(what: string): string {
  return `${what} needs every member to run a release after 0.14.0: finish the upgrade`;
}
