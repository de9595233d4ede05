/** Decides whether QUORATE_DATA stands for `--data`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { CONTROL_SOCKET, isDirectoryLocked } from "@quorate/raft/internal";
import { belongsToEmbeddedStore, hasLiveNode } from "../../embedded/attach.js";

/** Like a stopped store, a stopped node counts, so that a command fails instead of reaching a server at the default endpoint. */
export async function isAttachable(directory: string): Promise<boolean> {
  if ((await belongsToEmbeddedStore(directory)) || (await hasLiveNode(directory))) return true;
  // Without permission to connect, the socket's existence is the only sign.
  const isLocked = await isDirectoryLocked(directory).catch(() => null);
  if (isLocked === null) return existsSync(join(directory, CONTROL_SOCKET));
  return !isLocked && (await (await import("../offline/machine-kind.js")).holdsCustomMachine(directory));
}
