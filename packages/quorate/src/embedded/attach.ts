/**
 * Connects a command to the member that runs in a data directory. It only reads the directory and connects to sockets in it, so a
 * command never takes the directory over, and never counts as one of the processes that share it.
 */
import { existsSync } from "node:fs";
import type { Socket } from "node:net";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { setTimeout } from "node:timers/promises";
import { isDirectoryLocked } from "@quorate/raft/internal";
import { CallCode, CallError } from "../client/transport/channel.js";
import { READINESS_PATH } from "../server/http/local-protocol.js";
import { httpRequest } from "./http-request.js";
import { connectLocally, dialLocally, type SocketName, socketFolder } from "./local-socket.js";

const RETRY_MS = 50;
/** A shared directory is unlocked for a moment when its owner has exited. */
const HANDOVER_MS = 500;
/** How long to wait for the socket of a member that has locked the directory. */
const STARTUP_MS = 2000;

/** A store's socket was requested, but a node, replica or host runs in the directory. */
export class RunsCustomMachine extends CallError {
  constructor() {
    const remedy = "of the commands with --data, only status, member, backup and purge work on it";
    super(CallCode.UNAVAILABLE, `it runs a custom state machine, not the key-value store: ${remedy}`, false);
  }
}

/** Rejects with a CallError that explains why there is no connection, phrased to follow "directory: ". */
export async function attach(directory: string, name: SocketName): Promise<Socket> {
  const startedAt = performance.now();
  for (;;) {
    const socket = await dialIfListening(directory, name);
    if (socket !== null) return socket;
    if (name !== "node" && (await dialIfListening(directory, "node"))?.destroy() !== undefined) throw new RunsCustomMachine();
    if (!existsSync(directory)) throw unavailable("no such directory: check the path");
    if (!existsSync(socketFolder(directory)) && !existsSync(join(directory, "log")))
      throw unavailable("it is not a data directory: pass the application's directory option");
    const isLocked = await isInUse(directory);
    if (performance.now() - startedAt >= (isLocked ? STARTUP_MS : HANDOVER_MS))
      throw unavailable(isLocked ? await whyNoSocket(directory) : nothingRuns(directory));
    await setTimeout(RETRY_MS);
  }
}

function dialIfListening(directory: string, name: SocketName): Promise<Socket | null> {
  return dialLocally(directory, name).catch(({ code }: NodeJS.ErrnoException) => {
    if (code !== "EACCES" && code !== "EPERM") return null;
    throw unavailable("permission denied: run the command as the user that runs the application");
  });
}

function nothingRuns(directory: string): string {
  return `no ${existsSync(socketFolder(directory)) ? "store" : "member"} is running in this directory: start the application`;
}

/** Whether a node, replica or host with a local socket runs in the directory. */
export function hasLiveNode(directory: string): Promise<boolean> {
  return isListening(directory, "node");
}

/** Whether a store or server with a local socket runs in the directory, even if it is not serving yet. */
export async function hasLiveSocket(directory: string): Promise<boolean> {
  return (await isListening(directory, "grpc")) || (await isListening(directory, "http"));
}

/**
 * Whether a store or server with a local socket uses the directory, or used it last. A stopped store counts, so that a command
 * fails during a restart instead of reaching some other store.
 */
export async function belongsToStore(directory: string): Promise<boolean> {
  if (!existsSync(socketFolder(directory))) return false;
  return (await hasLiveSocket(directory)) || !(await isDirectoryLocked(directory).catch(() => false));
}

async function isListening(directory: string, name: SocketName): Promise<boolean> {
  return (await connectLocally(directory, name))?.destroy() !== undefined;
}

/** The owner of a shared directory locks the socket folder first. */
async function isInUse(directory: string): Promise<boolean> {
  const locks = [directory, socketFolder(directory)].map((each) => isDirectoryLocked(each).catch(() => false));
  return (await Promise.all(locks)).includes(true);
}

async function whyNoSocket(directory: string): Promise<string> {
  const settings = { timeoutMs: STARTUP_MS, credentials: null, openSocket: () => dialLocally(directory, "http") };
  if (await isListening(directory, "http")) {
    const reason = await httpRequest(directory, READINESS_PATH, null, settings)
      .then(async ({ body }) => ((await json(body)) as { readonly reason: string | null }).reason)
      .catch(() => "its process does not respond");
    return `the store is not serving yet: ${reason ?? "it is loading its data"}`;
  }
  return (
    "the process that uses this directory has no local socket, because it is still starting, is quorate etcd, has localSocket: false, " +
    "or runs an earlier version of Quorate: try again, or pass a server's client address with --endpoints"
  );
}

function unavailable(reason: string): CallError {
  return new CallError(CallCode.UNAVAILABLE, reason, false);
}
