/** The calls of the control protocol that back up and restore the groups of a host. */
import { invalid } from "../../runtime/api/given-options.js";
import { StructuredError } from "../../runtime/api/structured-error.js";
import type { RaftHost } from "../../runtime/facade/raft-host.js";
import type { BackupMethod, ControlRequest, GroupsFailed } from "./protocol.js";
import type { ControlCall } from "./service.js";

export async function callForBackup(
  host: RaftHost | undefined,
  method: BackupMethod,
  { args = [], options }: ControlRequest,
  call: ControlCall,
): Promise<unknown> {
  if (host === undefined)
    throw invalid("this member is not a host with many groups: see docs/guides/disaster.md for its procedure");
  const [first, second] = [String(args[0]), String(args[1])];
  const { signal } = call;
  if (method === "cancelRestore") return host.cancelRestore().then(() => ({}));
  if (method === "restoreGroup") {
    await host.restoreGroup(first, second, { ...options, signal });
    return { voters: (await host.locate(first, { refresh: true }).catch(() => null))?.voters ?? [] };
  }
  const onProgress = (item: unknown): void => call.offer({ item });
  try {
    return await host[method === "backupCluster" ? "backup" : "restore"](first, { ...options, signal, onProgress });
  } catch (error) {
    if (!(error instanceof StructuredError) || error.reason !== "groupsFailed") throw error;
    return { message: error.message, failures: error.value as GroupsFailed["failures"] } satisfies GroupsFailed;
  }
}
