/** The calls that back up and restore a host's groups. This file only starts and interrupts them. */
import { type GiveUp, notExecuted, unknownOutcome } from "../../group/outcomes.js";
import { refuseIfStopped } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import type { Disk } from "../../ports.js";
import { runTask, type Task } from "../../task.js";
import { listOf, readList } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import { encodeCancelRestore } from "../list/reservations.js";
import { backUp, type ClusterBackup } from "./cluster-backup.js";
import { type ClusterRestore, RestoreRun } from "./cluster-restore.js";
import { type GroupBackup, GroupRestorer, type RestorerParts } from "./group-restorer.js";
import { ListHolds } from "./list-holds.js";
import type { BackupProgress } from "./manifest.js";
import { Run } from "./run.js";
import type { BackupSubject } from "./saving.js";
import { type ReplaceOptions, SingleRestore } from "./single-restore.js";

export class BackupCalls {
  readonly #host: BackupSubject;
  readonly #parts: RestorerParts;
  readonly #restorer: GroupRestorer;
  readonly #listHolds: ListHolds;
  readonly #runs = new Set<Run>();
  #isRestoring = false;

  constructor(host: BackupSubject, parts: RestorerParts) {
    this.#host = host;
    this.#parts = parts;
    this.#restorer = new GroupRestorer(parts);
    this.#listHolds = new ListHolds(host.root);
    host.root.whenStopped.add(() => this.close());
  }

  /** Runs one of the tasks below. An interrupted call settles once it has cleaned up. */
  start<T>(
    body: (run: Run) => Task<T>,
    onProgress: ((progress: BackupProgress) => void) | undefined,
    settle: (error: Error | null, result: T | null) => void,
  ): GiveUp {
    const run = new Run(this.#host.root, onProgress);
    const refusal = refuseIfStopped(this.#host.root);
    if (refusal !== null) run.abort(refusal);
    this.#runs.add(run);
    runTask(
      () => {
        run.check();
        return body(run);
      },
      (error, result) => {
        this.#runs.delete(run);
        settle(error, result);
      },
    );
    return (code) => run.abort(unknownOutcome(code, "the signal was aborted before the call had finished: repeat it"));
  }

  close(): void {
    for (const run of this.#runs)
      run.abort(unknownOutcome("closed", "this host has stopped before the call had finished: repeat it"));
  }

  /** Called once per heartbeat interval, once group 0 has started. */
  tick(): void {
    this.#restorer.tick();
    this.#listHolds.tick();
  }

  get warning(): string | null {
    const list = listOf(this.#host.root);
    const restore = list === "notStarted" ? null : list.reservations.restore;
    if (restore === null) return null;
    return `a restore on ${memberName(restore.owner)} has not finished (${restore.done.size} groups are done), so no group can be created: if it was interrupted, repeat it on any host, or cancel it`;
  }

  /** `parent` is the directory that contains `disk`. */
  backup(run: Run, disk: Disk, parent: Disk, isLocal: boolean): Task<ClusterBackup> {
    const awaitProtocol = (): Task<boolean> => this.#restorer.awaitProtocol(run);
    return backUp({ host: this.#host, listHolds: this.#listHolds, run, awaitProtocol }, disk, parent, isLocal);
  }

  *restore(run: Run, disk: Disk, force: boolean): Task<ClusterRestore> {
    if (this.#isRestoring) throw notExecuted("invalidArgument", "this host is already restoring a backup: await that call");
    this.#isRestoring = true;
    try {
      return yield* new RestoreRun(this.#parts, this.#restorer, run, disk, force).restore();
    } finally {
      this.#isRestoring = false;
    }
  }

  /** The groups that are done stay. It also forgets a finished restore, so that its backup can be restored again. */
  *cancelRestore(run: Run): Task<true> {
    const { restore, finished } = (yield* readList(run, this.#host.root)).reservations;
    // Without either, the cluster may not know the command yet.
    if (restore !== null || finished !== "") yield* this.#restorer.propose(run, encodeCancelRestore());
    return true;
  }

  /** `file` is null if `disk` is the directory of a whole backup. */
  restoreGroup(run: Run, name: string, disk: Disk, file: string | null, options: ReplaceOptions): Task<GroupRecord> {
    return new SingleRestore(this.#parts, this.#restorer, run, options).fromDisk(name, disk, file);
  }

  restoreFrom(run: Run, backup: GroupBackup, options: ReplaceOptions, members: readonly string[] | null): Task<GroupRecord> {
    return new SingleRestore(this.#parts, this.#restorer, run, options).asGroup(backup, members);
  }
}
