/** Opens a server with the local sockets of an embedded store, so that `quorate --data` works even while its client port is closed. */

import { resolve } from "node:path";
import { emitWarning } from "@quorate/raft/internal";
import { openServer, type QuorateServer, readServerOptions, type ServerExtras, type ServerOptions } from "../server/index.js";
import { LocalServices } from "./local-services.js";

export async function openAttachableServer(options: ServerOptions, extras: ServerExtras = {}): Promise<QuorateServer> {
  const server = await openServer(options, { ...extras, hasLocalSocket: true });
  const { directory, maxRequestBytes, memoryBytes } = readServerOptions(options);
  const services = new LocalServices(
    server,
    { directory: resolve(directory), maxRequestBytes, memoryBytes },
    extras.warn ?? emitWarning,
  );
  services.serveCommands();
  const closeServer = server.close.bind(server);
  const close: QuorateServer["close"] = async (closeOptions) => {
    await services.close();
    await closeServer(closeOptions);
  };
  // Not a copy, because reading `node` throws until the node has started.
  return Object.assign(server, { close, [Symbol.asyncDispose]: () => close() });
}
