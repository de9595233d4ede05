/** Virtual hosts that back up all their groups, and restore them. A backup passes from one world to the next as a map of its files. */

import type { ClusterBackup } from "../../../src/runtime/host/backups/cluster-backup.js";
import type { ClusterRestore } from "../../../src/runtime/host/backups/cluster-restore.js";
import type { BackupProgress } from "../../../src/runtime/host/backups/manifest.js";
import type { Run } from "../../../src/runtime/host/backups/run.js";
import type { ReplaceOptions } from "../../../src/runtime/host/backups/single-restore.js";
import { listOf, started } from "../../../src/runtime/host/common/host-view.js";
import type { GroupList } from "../../../src/runtime/host/list/group-list.js";
import { readWhole } from "../../../src/runtime/log/read.js";
import { replaceFile } from "../../../src/runtime/log/replace-file.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { runTask, type Task } from "../../../src/runtime/task.js";
import { PlacedHosts } from "./placement/placed-hosts.js";
import { backupCall } from "./recovery-world.js";

export type Files = Map<string, Uint8Array>;

/** A call in progress. `error` is undefined until it has ended, and null after a success. */
export interface Pending<T> {
  error?: Error | null;
  result?: T | null;
  abort(): void;
}

export class BackupWorld extends PlacedHosts {
  /** The directory of the backup, which every host can reach. */
  vault = this.emptyDisk("vault");
  onProgress: ((progress: BackupProgress) => void) | undefined;

  begin<T>(via: string, body: (run: Run, disk: Disk) => Task<T>): Pending<T> {
    const { host, clock } = this.at(via);
    const disk = this.vault.mount((work) => clock.asNode(work));
    const pending: Pending<T> = { abort: () => giveUp("aborted") };
    const giveUp = host.backups.start(
      (run) => body(run, disk),
      this.onProgress,
      (error, result) => Object.assign(pending, { error, result }),
    );
    return pending;
  }

  end<T>(pending: Pending<T>): T {
    this.until("the call ends", () => pending.error !== undefined, 300_000);
    if (pending.error != null) throw pending.error;
    return pending.result as T;
  }

  beginBackup(via: string, isLocal = false): Pending<ClusterBackup> {
    return this.begin(via, (run, disk) => this.at(via).host.backups.backup(run, disk, disk, isLocal));
  }

  beginRestore(via: string, force = false): Pending<ClusterRestore> {
    return this.begin(via, (run, disk) => this.at(via).host.backups.restore(run, disk, force));
  }

  beginGroup(via: string, name: string, options: ReplaceOptions = { replace: true }): Pending<unknown> {
    return this.begin(via, (run, disk) => this.at(via).host.backups.restoreGroup(run, name, disk, null, options));
  }

  cancelRestore(via: string): void {
    const { host } = this.at(via);
    this.finish(backupCall(host, (run) => host.backups.cancelRestore(run)));
  }

  backUp(via = "a", isLocal = false): Files {
    this.end(this.beginBackup(via, isLocal));
    return this.files;
  }

  get files(): Files {
    const disk = this.vault.mount();
    return new Map(this.vault.paths.map((path) => [path, this.finish(readWhole(disk, path)).slice()]));
  }

  /** Replaces the directory. */
  with(files: Files): this {
    this.vault = this.emptyDisk("vault");
    for (const [path, bytes] of files) this.finish(replaceFile(this.vault.mount(), path, bytes));
    return this;
  }

  listAt(name: string): GroupList {
    return listOf(started(this.at(name).host.root));
  }

  namesAt(name: string): readonly string[] {
    return Array.from(this.listAt(name).groups, (record) => record.name).sort();
  }

  finish<T>(task: Task<T>): T {
    return this.result<T>((done) => runTask(() => task, done));
  }
}
