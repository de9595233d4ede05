/** The applied state of a versioned machine, as the leader's work sees it. */
import type { Executor, LeaderContext } from "../../runtime/api/executor.js";
import type { StateTree } from "../values/state-tree.js";
import type { Backlog } from "./backlog.js";
import type { VersionedDefinition } from "./definition.js";
import type { KeyTable } from "./key-table.js";
import { type Header, PATHS_FORMAT } from "./snapshot.js";

export interface Applied extends Pick<Executor, "code" | "nextMigration" | "objectName" | "refusal"> {
  readonly definition: VersionedDefinition;
  readonly header: Readonly<Header>;
  readonly tree: StateTree;
  readonly timers: Backlog;
  readonly events: Backlog;
  readonly keys: KeyTable;
  /** How many entries this instance has discarded because they had the wrong base. */
  readonly discarded: number;
  /** True until the state has been logged, or a classic command has been replayed. */
  readonly isPristine: boolean;
  /** True if some parts of a migrated state have been applied, but not the last. */
  readonly isPartlyMigrated: boolean;
  /** Why this member's host must log no initial state and no key paths for this kind of group, or null. */
  readonly obstacleToStart: string | null;
}

/**
 * Whether a leader may log anything in entry format 4, which release 0.14.0 cannot read. The leader records the format in the state as
 * soon as every member speaks its protocol, so that a member that is down later does not take the format away again.
 */
export function mayUseFormat4({ header }: Pick<Applied, "header">, context: Pick<LeaderContext, "allReadFormat4">): boolean {
  return header.entryFormat >= PATHS_FORMAT || context.allReadFormat4?.() === true;
}
