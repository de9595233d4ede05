/** Serves a member on the sockets in its data directory, to the processes that share it and to the `quorate` command. */
import type { Server } from "node:http";
import type { Socket } from "node:net";
import type { LocalListener } from "@quorate/raft/internal";
import {
  availableMemory,
  GrpcServer,
  grpcLimitsOf,
  IN_PROCESS,
  planMemory,
  type QuorateServer,
  SERVER_STOPPED,
  TOO_MANY_REQUESTS,
  untilReplayed,
} from "../server/index.js";
import { listenLocally, prepareSocketFolder, type SocketName } from "./local-socket.js";
import type { MemberOptions } from "./options.js";

const GRACE_MS = 1000;

/** Most members never get a connection on some of their sockets, so each service is created by its first connection. */
export class LocalServices {
  readonly #server: QuorateServer;
  readonly #options: MemberOptions;
  readonly #warn: (message: string) => void;
  readonly #listeners: Promise<LocalListener>[] = [];
  readonly #httpSockets = new Set<Socket>();
  #grpc: GrpcServer | null = null;
  #http: Promise<Server> | null = null;
  #isClosed = false;

  /** The directory must be an absolute path, because the working directory may change. */
  constructor(server: QuorateServer, options: MemberOptions, warn: (message: string) => void) {
    this.#warn = warn;
    this.#server = server;
    this.#options = options;
  }

  async listen(name: SocketName, accept: (socket: Socket) => void): Promise<void> {
    if (this.#isClosed) return;
    prepareSocketFolder(this.#options.directory);
    // An attached command must not keep the application from exiting. A store that uses these sockets has its own connections.
    const listener = listenLocally(this.#options.directory, name, (socket) => accept(socket.unref()));
    this.#listeners.push(listener);
    (await listener).unref();
  }

  /** For a member that only the `quorate` command attaches to. It works without the sockets, so a failure is only a warning. */
  serveCommands(): void {
    this.serveHttp()
      .then(() => untilServing(this.#server))
      .then(() => this.serveGrpc())
      .catch((error: Error) => this.#warn(`the quorate command cannot attach to this store: ${error.message}`));
  }

  /** Must not be called before the member is serving (see `untilServing`). */
  serveGrpc(): Promise<void> {
    const { maxRequestBytes, memoryBytes } = this.#options;
    return this.listen("grpc", (socket) => {
      this.#grpc ??= new GrpcServer({
        routes: this.#server.routes,
        caller: IN_PROCESS,
        stopError: SERVER_STOPPED,
        overloadError: TOO_MANY_REQUESTS,
        // The limit on streams is meant for remote clients. A process sends all of its calls over one connection.
        limits: grpcLimitsOf({ maxRequestBytes }, planMemory(availableMemory(memoryBytes))),
      });
      this.#grpc.adopt(socket);
    });
  }

  serveHttp(): Promise<void> {
    return this.listen("http", (socket) => {
      this.#httpSockets.add(socket);
      socket.on("error", () => socket.destroy()).on("close", () => this.#httpSockets.delete(socket));
      this.#http ??= this.#server.localHttp();
      this.#http.then(
        (http) => socket.destroyed || http.emit("connection", socket),
        (error: Error) => {
          this.#warn(`the local socket cannot serve the console or quorate member: ${error.message}`);
          socket.destroy();
        },
      );
    });
  }

  /** Removes the sockets, and closes the connections after a grace period for calls in flight. */
  async close(): Promise<void> {
    this.#isClosed = true;
    for (const listener of await Promise.allSettled(this.#listeners)) if (listener.status === "fulfilled") listener.value.close();
    for (const socket of this.#httpSockets) socket.destroy();
    await this.#grpc?.stop(GRACE_MS);
  }
}

/** Calls must wait for this. A watch that was created while the log is being replayed would report old writes as new. */
export async function untilServing(server: QuorateServer): Promise<void> {
  await server.started;
  await untilReplayed(server.node);
}
