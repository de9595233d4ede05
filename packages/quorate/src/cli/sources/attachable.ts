/** Decides whether QUORATE_DATA stands for `--data`. */
import { existsSync } from "node:fs";
import { join } from "node:path";
import { CONTROL_SOCKET, isDirectoryLocked } from "@quorate/raft/internal";
import { belongsToStore } from "../../embedded/attach.js";
import { dialLocally } from "../../embedded/local-socket.js";

/** Like a stopped store, a stopped node counts, so that a command fails instead of reaching a server at the default endpoint. */
export async function isAttachable(directory: string): Promise<boolean> {
  if (await belongsToStore(directory)) return true;
  const hasSocket = await dialLocally(directory, "node").then(
    (socket) => socket.destroy().destroyed,
    // The command then says which user may connect.
    ({ code }: NodeJS.ErrnoException) => code === "EACCES" && existsSync(join(directory, CONTROL_SOCKET)),
  );
  if (hasSocket) return true;
  if (await isDirectoryLocked(directory).catch(() => true)) return false;
  const { holdsCustomMachine } = await import("../offline/machine-kind.js");
  return holdsCustomMachine(directory);
}
