/** The methods of `RaftHost` that back up and restore its groups. */
import { invalid, invalidValue } from "../api/given-options.js";
import type { AbortSignalLike, RaftNode } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import { readOption, STRING } from "../api/option-rules.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import { notExecuted, unexplained } from "../group/outcomes.js";
import type { BackupProgress } from "../host/backups/manifest.js";
import { MANIFEST } from "../host/backups/manifest.js";
import type { Run } from "../host/backups/run.js";
import type { GroupHost } from "../host/group-host.js";
import { contextsOf, type Disk } from "../ports.js";
import { call, type Task } from "../task.js";
import type { RaftHost } from "./raft-host.js";

/** Options for `host.backup` and `host.restore`. */
export interface BackupCallOptions {
  /** Called for each group, and for each chunk of a large one. If it throws, the call ends with that error. */
  readonly onProgress?: (progress: BackupProgress) => void;
  readonly signal?: AbortSignalLike;
}

/** Options for `restoreGroup`. */
export interface RestoreGroupOptions {
  /** Replaces the group or object that has this name, if there is one. Its writes since the backup are lost. */
  readonly replace?: boolean;
  /**
   * Restores a backup under another name although it has timers or events, which the copy then repeats. With `replace`, it also does not
   * wait for the old group to stop, so make sure that the old group's quorum is permanently lost.
   */
  readonly force?: boolean;
  readonly signal?: AbortSignalLike;
}

/** Finds a file: its directory, and its name there. `checkTarget` rejects if no backup may be written to that path. */
export type LocateFile = (file: string) => {
  readonly disk: Disk;
  readonly name: string;
  readonly checkTarget?: () => Promise<void>;
};

export function backupApi<Machine extends StateMachine>(
  host: GroupHost<Machine>,
  locateFile: LocateFile | undefined,
  apiOf: (hosted: { readonly node: Group<Machine> }) => RaftNode<Machine>,
): Pick<RaftHost<Machine>, "backup" | "cancelRestore" | "restore" | "restoreGroup"> {
  const { backups } = host;
  const { detached } = contextsOf(host.root.clock);

  function locate(what: string, path: string): ReturnType<LocateFile> & { readonly inside: Disk } {
    if (typeof path !== "string" || path === "") throw invalidValue(what, path, "it must be the path of a backup");
    if (locateFile === undefined) throw invalid("this host has no file system for backups: use openRaftHost");
    return { ...locateFile(path), inside: locateFile(`${path}/${MANIFEST}`).disk };
  }

  // These calls also reject with a Refusal, a DiskError, or an error of `onProgress`, which `promised` would convert.
  function running<T>({ signal, onProgress }: BackupCallOptions, body: (run: Run) => Task<T>): Promise<T> {
    if (signal?.aborted === true) throw notExecuted("aborted", "the signal was aborted before the request was made");
    let giveUp: ((code: "aborted") => void) | undefined;
    const abort = (): void => detached(() => giveUp?.("aborted"));
    signal?.addEventListener("abort", abort);
    return new Promise<T>((resolve, reject) => {
      const settle = (error: Error | null, result: T | null): void =>
        result === null ? reject(error ?? unexplained()) : resolve(result);
      giveUp = detached(() => backups.start(body, onProgress, settle));
      if (signal?.aborted === true) abort();
    }).finally(() => signal?.removeEventListener("abort", abort));
  }

  return {
    backup: async (directory, given) => {
      const { inside, disk, checkTarget } = locate("directory", directory);
      const options = optionsOf("host.backup", given);
      if (checkTarget !== undefined) await checkTarget();
      return await running(options, (run) => backups.backup(run, inside, disk, options.local === true));
    },
    restore: async (directory, given) => {
      const { inside } = locate("directory", directory);
      const options = optionsOf("host.restore", given);
      return await running(options, (run) => backups.restore(run, inside, options.force === true));
    },
    cancelRestore: async () => {
      await running({}, (run) => backups.cancelRestore(run));
    },
    restoreGroup: async (name, file, given) => {
      readOption("the name", STRING, name);
      const backup = locate("file", file);
      const options = optionsOf("restoreGroup", given);
      const hosted = await running(options, function* (run) {
        const isDirectory = yield* call<boolean>((done) => backup.inside.list("", (error) => done(null, error === null)));
        const [disk, path] = isDirectory ? [backup.inside, null] : [backup.disk, backup.name];
        const { group } = yield* backups.restoreGroup(run, name, disk, path, options);
        return yield* host.whenOpen(run, group);
      });
      return apiOf(hosted);
    },
  };
}
