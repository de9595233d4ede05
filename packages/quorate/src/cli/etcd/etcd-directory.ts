/** Keeps a member from starting empty next to etcd's data, which would look as if that data had been lost. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { CommandFailure } from "../failure.js";

export function hasIdentity(directory: string): boolean {
  return existsSync(join(directory, "identity"));
}

export function refuseEtcdDirectory(directory: string): void {
  const isEtcd = ["snap", "wal"].some((folder) => existsSync(join(directory, "member", folder)));
  if (isEtcd && !hasIdentity(directory))
    throw new CommandFailure(
      `${directory} is a data directory of etcd, and was not changed. To move its data to Quorate, run etcdctl snapshot save etcd.db while etcd is running, then quorate import etcd.db --bump-revision 0 --data-dir NEW_DIRECTORY (see quorate import --help), and start with that directory. If etcd cannot run any more, import ${join(directory, "member", "snap", "db")} with --skip-hash-check; it may lack the last writes`,
    );
}
