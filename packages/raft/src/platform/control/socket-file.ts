/** Unix sockets at paths of any length. Windows has named pipes instead. */
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, mkdirSync, realpathSync, renameSync, rmSync, unlinkSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { basename, dirname, join } from "node:path";
import { shortPathTo } from "../disk/directory-lock.js";
import { watchFileIdentity } from "../disk/file-identity.js";

const IS_WINDOWS = process.platform === "win32";

/** The address is valid until `dispose` is called. */
function addressOf(file: string): { readonly path: string; readonly dispose: () => void } {
  if (IS_WINDOWS) {
    const hash = createHash("sha256")
      .update(realpathSync.native(dirname(file)))
      .digest("hex");
    return { path: `\\\\.\\pipe\\quorate-${hash}-${basename(file, ".sock")}`, dispose: () => undefined };
  }
  const { path, dispose } = shortPathTo(dirname(file));
  return { path: join(path, basename(file)), dispose };
}

export interface LocalListener {
  /** The listener no longer keeps the process alive. */
  unref(): void;
  /** Stops accepting connections, and removes the socket. Open connections are not affected. */
  close(): void;
}

/**
 * The caller must hold the lock that guards this socket, because a socket that a killed process left behind is replaced.
 * With `isPrivate`, only this user can connect, even if others may enter the folder. Rejects with the system's error.
 */
export async function listenAt(file: string, accept: (socket: Socket) => void, isPrivate = false): Promise<LocalListener> {
  const { path, dispose } = addressOf(file);
  // A new socket gets its mode from the umask, so it stays in a private folder until that mode has been changed.
  const staging = isPrivate && !IS_WINDOWS ? `${file}.tmp` : null;
  // Node.js removes the path that a socket was bound to when it closes. If the directory has been replaced by then, that path
  // could be another member's socket, so the socket is bound under a temporary name.
  const suffix = IS_WINDOWS ? "" : `${staging === null ? "." : ".tmp/"}${randomBytes(6).toString("hex")}`;
  const server = createServer(accept);
  let isOwn = (): boolean => false;
  try {
    if (staging !== null) {
      rmSync(staging, { recursive: true, force: true });
      mkdirSync(staging, { mode: 0o700 });
    }
    // Without `exclusive`, the primary process of node:cluster would hold the socket.
    await once(server.listen({ path: path + suffix, exclusive: true }), "listening");
    if (staging !== null) chmodSync(file + suffix, 0o600);
    if (!IS_WINDOWS) {
      renameSync(file + suffix, file);
      isOwn = watchFileIdentity(file);
    }
  } catch (error) {
    server.close();
    throw error;
  } finally {
    dispose();
    if (staging !== null) quietly(() => rmSync(staging, { recursive: true }));
  }
  // The client of a connection that could not be accepted retries, or reports it.
  server.on("error", () => undefined);
  return {
    unref: () => void server.unref(),
    close() {
      if (isOwn()) quietly(() => unlinkSync(file));
      server.close();
    },
  };
}

function quietly(remove: () => void): void {
  try {
    remove();
  } catch {
    // The file system may have become read-only. What is left behind refuses connections, and the next listener replaces it.
  }
}

/** Rejects with the system's error. */
export async function dialAt(file: string): Promise<Socket> {
  const { path, dispose } = addressOf(file);
  const socket = connect(path).on("error", () => socket.destroy());
  await once(socket, "connect").finally(dispose);
  return socket;
}
