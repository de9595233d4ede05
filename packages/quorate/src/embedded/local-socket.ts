/**
 * The sockets through which threads and processes on this machine reach a member. They are in the folder `local` of the data
 * directory, which only its owner may enter. Windows has named pipes instead.
 */
import { chmodSync, lstatSync, mkdirSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { CONTROL_SOCKET, dialAt, type LocalListener, listenAt } from "@quorate/raft/internal";
import { messageOf, StoreError } from "../client/basics/errors.js";

/**
 * `grpc` serves the etcd API, `http` serves ../server/local-http.ts, `control` serves control/protocol.ts, and `owner` is described
 * in ownership.ts. `node` is not a store's: it is the only socket of a node, replica or host with a custom state machine.
 */
export type SocketName = "grpc" | "http" | "control" | "owner" | "node";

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

function fileOf(directory: string, name: SocketName): string {
  return name === "node" ? join(directory, CONTROL_SOCKET) : join(socketFolder(directory), `${name}.sock`);
}

/** The caller must hold the lock that guards this socket, because a socket that a killed process left behind is replaced. */
export function listenLocally(directory: string, name: SocketName, accept: (socket: Socket) => void): Promise<LocalListener> {
  return listenAt(fileOf(directory, name), accept).catch((error: unknown) => {
    throw socketFolderError(directory, error);
  });
}

/** Rejects with the system's error. */
export function dialLocally(directory: string, name: SocketName): Promise<Socket> {
  return dialAt(fileOf(directory, name));
}

/** Resolves with null if nobody listens. */
export function connectLocally(directory: string, name: SocketName): Promise<Socket | null> {
  return dialLocally(directory, name).catch(() => null);
}
