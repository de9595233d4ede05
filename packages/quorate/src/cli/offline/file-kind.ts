/** Recognizes what a user has passed as an input file, so that the wrong kind gets a specific error. */
import { closeSync, existsSync, openSync, readSync, statSync } from "node:fs";
import { Refusal } from "@quorate/raft";
import { isBoltFile } from "../../store/etcd-snapshot/index.js";
import { CommandFailure } from "../failure.js";

export type FileKind = "etcd" | "backup" | "compressed" | "directory" | "stream" | "empty" | "unknown";

const START_BYTES = 64;
/** The magic numbers of gzip, zstd, xz, bzip2 and zip. */
const COMPRESSED = /^(1f8b|28b52ffd|fd377a585a|425a68|504b0304)/;

export function kindOf(path: string): FileKind {
  const stats = statSync(path, { throwIfNoEntry: false });
  if (stats === undefined) throw new CommandFailure(`${path}: there is no such file or directory: check the path`);
  if (stats.isDirectory()) return "directory";
  // Opening a named pipe would block.
  if (!stats.isFile()) return "stream";
  if (stats.size === 0) return "empty";
  const start = Buffer.alloc(START_BYTES);
  const descriptor = openSync(path, "r");
  try {
    readSync(descriptor, start);
  } finally {
    closeSync(descriptor);
  }
  if (isBoltFile(start)) return "etcd";
  if (COMPRESSED.test(start.toString("hex"))) return "compressed";
  return start.includes("QuorateBackup") ? "backup" : "unknown";
}

/** Why a command cannot use each kind of file, phrased to follow the path. */
type Problems = Readonly<Partial<Record<FileKind, string>>>;

const UNUSABLE: Problems = {
  compressed: "is compressed: decompress it first",
  stream: "is not a regular file: save its contents to a file first",
};

/** Throws for the kinds in `problems`, and for those that no command can use. */
export function refuseKinds(path: string, problems: Problems): void {
  const problem = { ...UNUSABLE, ...problems }[kindOf(path)];
  if (problem !== undefined) throw new CommandFailure(`${path} ${problem}`);
}

/** Throws for a file that is recognizably something else. Whether a backup is intact shows when it is read. */
export function refuseUnlessBackup(path: string): void {
  refuseKinds(path, {
    etcd: "is an etcd snapshot, not a Quorate backup: use quorate import",
    directory: "is a directory: specify a backup file",
  });
}

/** Throws if a backup was passed in place of a data directory. */
export function refuseBackupAsDirectory(path: string): void {
  if (!existsSync(path)) return;
  const problems: Problems = {
    backup:
      "is a backup, not a data directory: verify it with quorate backup --check, or create a directory from it with quorate restore",
    etcd: "is an etcd snapshot, not a data directory: create a directory from it with quorate import",
  };
  const problem = problems[kindOf(path)];
  if (problem !== undefined) throw new Refusal(`${path} ${problem}`);
}
