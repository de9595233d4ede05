/** Runs a member in the current thread, and serves it to other threads and processes through local sockets. */

import type { Log } from "../client/index.js";
import {
  availableMemory,
  GrpcServer,
  grpcLimitsOf,
  IN_PROCESS,
  planMemory,
  SERVER_STOPPED,
  TOO_MANY_REQUESTS,
} from "../server/index.js";
import { controlRoutes } from "./control/service.js";
import { type LocalListener, listenLocally, prepareSocketFolder } from "./local-socket.js";
import { untilServing } from "./member.js";
import { openMember } from "./open-member.js";
import type { MemberOptions } from "./options.js";

export interface Host {
  /** Resolves with the reason if the member can no longer be reached. The host has then released the directory. */
  readonly crashed: Promise<string>;
  /** `isHandover`: another process is going to run the same member, so it keeps its vote. */
  close(isHandover: boolean): Promise<void>;
}

/** Starts hosts with fixed options. */
export interface Launcher {
  start(): Promise<Host>;
  /** Makes the next `start` faster. Never rejects. */
  prepare?(): Promise<void>;
  /** Frees what `prepare` has allocated, unless `start` has used it. */
  discard?(): Promise<void>;
}

const GRACE_MS = 1000;

export async function startHost(options: MemberOptions, log: Log): Promise<Host> {
  const { directory } = options;
  const server = await openMember(options, log);
  const control = new GrpcServer({ routes: controlRoutes(server) });
  const grpc = new GrpcServer({
    routes: server.routes,
    caller: IN_PROCESS,
    stopError: SERVER_STOPPED,
    overloadError: TOO_MANY_REQUESTS,
    // The limit on streams is meant for remote clients. A process sends all of its calls over one connection.
    limits: grpcLimitsOf({ maxRequestBytes: options.maxRequestBytes }, planMemory(availableMemory(options.memoryBytes))),
  });
  const listeners: Promise<LocalListener>[] = [];
  let closing: Promise<void> | null = null;

  const listen = async (name: "control" | "grpc", service: GrpcServer): Promise<void> => {
    if (closing !== null) return;
    prepareSocketFolder(directory);
    const listener = listenLocally(directory, name, (socket) => service.adopt(socket));
    listeners.push(listener);
    await listener;
  };
  const stop = async (isHandover: boolean): Promise<void> => {
    // The sockets are removed while the directory is still locked. Later, they could belong to the next owner.
    for (const listener of await Promise.allSettled(listeners)) if (listener.status === "fulfilled") listener.value.close();
    await Promise.all([control.stop(0), grpc.stop(GRACE_MS)]);
    await server.close(isHandover ? { leave: false } : {});
  };
  const close = (isHandover: boolean): Promise<void> => {
    closing ??= stop(isHandover);
    return closing;
  };

  try {
    await listen("control", control);
  } catch (error) {
    await close(true);
    throw error;
  }
  const crashed = new Promise<string>((resolve) => {
    untilServing(server)
      .then(() => listen("grpc", grpc))
      .catch((error: Error) => close(true).finally(() => resolve(error.message)));
  });
  return { crashed, close };
}
