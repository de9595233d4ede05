/**
 * The sockets through which threads and processes on this machine reach a member. They are in the folder `local` of the data
 * directory, which only its owner may enter. Windows has named pipes instead.
 */
import { createHash, randomBytes } from "node:crypto";
import { once } from "node:events";
import { chmodSync, lstatSync, mkdirSync, realpathSync, renameSync, unlinkSync } from "node:fs";
import { connect, createServer, type Socket } from "node:net";
import { join } from "node:path";
import { shortPathTo, watchFileIdentity } from "@quorate/raft/internal";
import { messageOf, StoreError } from "../client/basics/errors.js";

/**
 * `grpc` serves the etcd API, `http` serves ../server/local-http.ts, `control` serves control/protocol.ts, and `owner` is described
 * in ownership.ts.
 */
export type SocketName = "grpc" | "http" | "control" | "owner";

const IS_WINDOWS = process.platform === "win32";

export function socketFolder(directory: string): string {
  return join(directory, "local");
}

/** Creates the folder, or restores its permissions, which are the only access control of the sockets. */
export function prepareSocketFolder(directory: string): void {
  const folder = socketFolder(directory);
  try {
    mkdirSync(folder, { recursive: true, mode: 0o700 });
    const stats = lstatSync(folder);
    if (!stats.isDirectory()) throw new Error("it is a symbolic link");
    if (IS_WINDOWS) return;
    if (stats.uid !== process.geteuid?.())
      throw new Error(`it belongs to user ${stats.uid}, and this is user ${process.geteuid?.()}`);
    chmodSync(folder, 0o700);
  } catch (error) {
    throw socketFolderError(directory, error);
  }
}

export function socketFolderError(directory: string, cause: unknown): StoreError {
  const reason = messageOf(cause);
  const remedy = "choose a writable directory on a local disk, and run all of its processes as the same user";
  return new StoreError("dataDirectory", `cannot use ${socketFolder(directory)} for sockets: ${reason}; ${remedy}`, { cause });
}

/** The address is valid until `dispose` is called. */
function addressOf(directory: string, name: SocketName): { readonly path: string; readonly dispose: () => void } {
  const folder = socketFolder(directory);
  if (IS_WINDOWS) {
    const hash = createHash("sha256").update(realpathSync.native(folder)).digest("hex");
    return { path: `\\\\.\\pipe\\quorate-${hash}-${name}`, dispose: () => undefined };
  }
  const { path, dispose } = shortPathTo(folder);
  return { path: join(path, `${name}.sock`), dispose };
}

export interface LocalListener {
  /** The listener no longer keeps the process alive. */
  unref(): void;
  /** Stops accepting connections, and removes the socket. Open connections are not affected. */
  close(): void;
}

/** The caller must hold the lock that guards this socket, because a socket that a killed process left behind is replaced. */
export async function listenLocally(
  directory: string,
  name: SocketName,
  accept: (socket: Socket) => void,
): Promise<LocalListener> {
  const { path, dispose } = addressOf(directory, name);
  const file = join(socketFolder(directory), `${name}.sock`);
  // Node.js removes the path that a socket was bound to when it closes. If the directory has been replaced by then, that path
  // could be another member's socket, so the socket is bound under a temporary name.
  const bound = IS_WINDOWS ? path : `${path}.${randomBytes(6).toString("hex")}`;
  const server = createServer(accept);
  let isOwn = (): boolean => false;
  try {
    // Without `exclusive`, the primary process of node:cluster would hold the socket.
    await once(server.listen({ path: bound, exclusive: true }), "listening");
    if (!IS_WINDOWS) {
      renameSync(bound, path);
      isOwn = watchFileIdentity(file);
    }
  } catch (error) {
    server.close();
    throw socketFolderError(directory, error);
  } finally {
    dispose();
  }
  // A connection that could not be accepted is retried by its client.
  server.on("error", () => undefined);
  return {
    unref: () => void server.unref(),
    close() {
      try {
        if (isOwn()) unlinkSync(file);
      } catch {
        // The file system may have become read-only. A socket that is left behind refuses connections.
      }
      server.close();
    },
  };
}

/** Rejects with the system's error. */
export async function dialLocally(directory: string, name: SocketName): Promise<Socket> {
  const { path, dispose } = addressOf(directory, name);
  const socket = connect(path).on("error", () => socket.destroy());
  await once(socket, "connect").finally(dispose);
  return socket;
}

/** Resolves with null if nobody listens. */
export function connectLocally(directory: string, name: SocketName): Promise<Socket | null> {
  return dialLocally(directory, name).catch(() => null);
}
