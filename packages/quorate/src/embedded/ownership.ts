/**
 * Decides which of the processes that share a directory runs its member. The owner holds a lock on the socket folder, which the
 * kernel releases when it exits. This only saves the others from a failed server start: the lock on the data directory itself
 * is what keeps two nodes from writing to it.
 *
 * Each of the other processes keeps an idle connection to the owner, and tries to take the lock when that connection closes. No
 * timeout is involved. A paused owner may resume and write to its files at any time, so it must not be replaced.
 *
 * The owner sends one byte to the process that has waited longest. That process prepares to take over, responds with one
 * byte when it has, and gets a head start.
 */
import type { Socket } from "node:net";
import { setTimeout } from "node:timers/promises";
import { lockDirectory } from "@quorate/raft/internal";
import { connectLocally, listenLocally, socketFolder, socketFolderError } from "./local-socket.js";

const RETRY_MS = 20;
const HEAD_START_MS = 200;
const YOU_ARE_NEXT = Uint8Array.of(1);
const PREPARED = Uint8Array.of(1);

export interface Ownership {
  /** The number of processes that are waiting to take over. */
  successors(): number;
  /** Whether the process that is next to take over is still preparing. */
  isSuccessorPreparing(): boolean;
  release(): Promise<void>;
}

/** Resolves with null if another process is the owner. */
export async function tryToOwn(directory: string): Promise<Ownership | null> {
  const lock = await lockDirectory(socketFolder(directory)).catch((error: unknown) => {
    throw socketFolderError(directory, error);
  });
  if (lock === null) return null;
  const unlock = (): Promise<void> => new Promise((resolve) => lock.release(resolve));
  const waiting = new Set<Socket>();
  let next: Socket | undefined;
  const nominate = (): void => {
    const [longest] = waiting;
    if (longest !== next) longest?.write(YOU_ARE_NEXT);
    next = longest;
  };
  const listener = await listenLocally(directory, "owner", (socket) => {
    waiting.add(socket);
    socket.on("error", () => socket.destroy()).resume();
    socket.on("close", () => {
      waiting.delete(socket);
      nominate();
    });
    nominate();
  }).catch(async (error: unknown) => {
    await unlock();
    throw error;
  });
  return {
    successors: () => waiting.size,
    isSuccessorPreparing: () => next?.bytesRead === 0,
    async release() {
      listener.close();
      await unlock();
      for (const socket of waiting) socket.destroy();
    },
  };
}

/** Resolves when it is worth calling `tryToOwn` again, or when the signal is aborted. */
export async function untilOwnerIsGone(directory: string, signal: AbortSignal, prepare: () => Promise<void>): Promise<void> {
  const socket = await connectLocally(directory, "owner");
  // The owner has just taken the lock, or is about to release it.
  if (socket === null) return setTimeout(RETRY_MS);
  const stop = (): void => void socket.destroy();
  socket.once("data", () => void prepare().then(() => socket.write(PREPARED)));
  const closed = new Promise((resolve) => socket.once("close", resolve));
  if (signal.aborted) stop();
  signal.addEventListener("abort", stop);
  await closed;
  signal.removeEventListener("abort", stop);
  if (socket.bytesRead === 0 && !signal.aborted) await setTimeout(HEAD_START_MS);
}
