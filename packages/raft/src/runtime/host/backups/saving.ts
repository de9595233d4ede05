/** What the two ways to save all groups have in common: quorum-backup.ts and local-backup.ts. */
import type { MemberId } from "../../../core/types.js";
import { asError, type Task } from "../../task.js";
import { type HostView, listOf, started } from "../common/host-view.js";
import type { GroupList } from "../list/group-list.js";
import type { GroupRecord } from "../list/group-record.js";
import type { GroupSurveys } from "../locating/group-surveys.js";
import type { BackupDirectory } from "./backup-directory.js";
import type { ListHolds } from "./list-holds.js";
import type { GroupFailure, SavedGroup } from "./manifest.js";
import { NO_REPLICA, type Replicas } from "./replicas.js";
import type { Run } from "./run.js";
import type { Transfers } from "./transfers.js";

/** The number of files that are written at a time. */
export const MAX_CONCURRENT = 8;

export interface BackupSubject extends HostView {
  readonly surveys: GroupSurveys;
  readonly transfers: Transfers;
  find(name: string): { readonly record: GroupRecord } | null;
}

export interface Saving {
  readonly host: BackupSubject;
  readonly run: Run;
  readonly replicas: Replicas;
  readonly listHolds: ListHolds;
  readonly directory: BackupDirectory;
  /** Returns whether groups can be held. */
  awaitProtocol(): Task<boolean>;
}

export interface Saved {
  readonly groups: readonly SavedGroup[];
  readonly missing: readonly GroupFailure[];
  /** Copies of missing groups, which count only if an earlier run has none. */
  readonly stale?: readonly SavedGroup[];
  readonly isCut: boolean;
}

/** A group that is being replaced has no entry for a moment, and after a restart, one can be open before the list has it. */
export function namesIn({ groups }: BackupSubject, lists: readonly GroupList[]): readonly string[] {
  const listed = lists.flatMap((list) => [...list.groups, ...list.reservations.replacements]);
  return [...new Set([...listed, ...Array.from(groups, ({ node }) => node)].flatMap(({ name }) => name ?? []))];
}

/** Call it for every attempt, because a replacement has another number. Returns null for a group that has been removed. */
export function recordOf({ host, replicas }: Saving, name: string, latest = listOf(started(host.root))): GroupRecord | null {
  const known = [host.find(name)?.record, listOf(started(host.root)).find(name), latest.find(name)].flatMap((each) => each ?? []);
  const isRunning = ({ group }: GroupRecord): boolean => replicas.runningOf(group).length > 0;
  const record = known.sort((a, b) => b.group - a.group).find(isRunning) ?? latest.find(name);
  if (record === null && latest.reservations.find(name)?.isFilled === true) throw new Error("it is being replaced");
  return record;
}

/** Saves a group from the first of these hosts that succeeds. The result has the error of the first that has failed. */
export function* saveFromAny(
  { host: { transfers }, run, replicas, directory }: Saving,
  record: GroupRecord,
  hosts: readonly MemberId[],
  job: "backup" | "localBackup",
): Task<{ readonly saved: SavedGroup; readonly host: MemberId; readonly failure: Error | null }> {
  let failure: Error | null = null;
  for (const host of hosts)
    try {
      const file = yield* directory.receive(record, transfers.open(host, job, record.group, run));
      return { saved: { ...file, members: replicas.membersOf(record.group) }, host, failure };
    } catch (error) {
      failure ??= asError(error);
      replicas.suspect(host);
      run.check();
    }
  throw failure ?? new Error(NO_REPLICA);
}
