/** Runs a member in the current thread, and serves it to other threads and processes through local sockets. */

import type { Log } from "../client/index.js";
import { GrpcServer } from "../server/index.js";
import { controlRoutes } from "./control/service.js";
import { LocalServices, untilServing } from "./local-services.js";
import { openMember } from "./open-member.js";
import { digestsOf } from "./option-digests.js";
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

export async function startHost(options: MemberOptions, log: Log): Promise<Host> {
  const server = await openMember(options, log);
  const control = new GrpcServer({ routes: controlRoutes(server, digestsOf(options)) });
  const services = new LocalServices(server, options, (message) => log.warnOnce(message));
  let closing: Promise<void> | null = null;

  const stop = async (isHandover: boolean): Promise<void> => {
    await Promise.all([services.close(), control.stop(0)]);
    await server.close(isHandover ? { leave: false } : {});
  };
  const close = (isHandover: boolean): Promise<void> => {
    closing ??= stop(isHandover);
    return closing;
  };

  try {
    await services.listen("control", (socket) => control.adopt(socket));
    await services.serveHttp();
  } catch (error) {
    await close(true);
    throw error;
  }
  const crashed = new Promise<string>((resolve) => {
    untilServing(server)
      .then(() => services.serveGrpc())
      .catch((error: Error) => close(true).finally(() => resolve(error.message)));
  });
  return { crashed, close };
}
