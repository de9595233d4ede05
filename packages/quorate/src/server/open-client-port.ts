/** Opens the client port, with its TLS guard and the JSON gateway. Loaded on demand, because most embedded stores have no port. */
import type { HostAndPort } from "@quorate/raft/internal";
import type { Services } from "../api/index.js";
import type { GrpcServer } from "../transport/grpc/server.js";
import { httpRouter } from "../transport/http/router.js";
import { ClientPort } from "../transport/port/client-port.js";
import type { ConnectionLimit } from "../transport/port/connection-limit.js";
import { Gateway } from "./gateway/gateway.js";
import { listen, listenOnAll } from "./listen.js";
import type { ServerOptions } from "./options/table.js";
import { guardOf } from "./tls/guard.js";
import { clientHostOf } from "./tls/options.js";

interface Parts {
  readonly listenClient: HostAndPort;
  readonly services: Services;
  readonly grpc: GrpcServer;
  readonly connections: ConnectionLimit;
  /** Calls through gRPC and the gateway wait until this resolves. */
  readonly ready: Promise<void>;
  readonly warn: (message: string) => void;
}

interface BoundPort {
  /** The first address, as host:port or a path. */
  readonly address: string;
  /** Whether any address needs authentication. */
  readonly isExposed: boolean;
  stop(graceMs: number): Promise<void>;
}

/** All other routes must already be registered with the pipeline. */
export async function openClientPort(options: ServerOptions, parts: Parts): Promise<BoundPort> {
  const { listenClient, grpc, connections, ready, warn } = parts;
  const { pipeline, unsupported } = parts.services;
  const { clientListeners } = options;
  const host = clientListeners === undefined ? clientHostOf(options, listenClient) : {};
  const guard = guardOf(options.clientTls, pipeline.methods, warn, host);
  const gateway = new Gateway(options.gateway ?? true, grpc.host, ready);
  pipeline.register(gateway.routes(pipeline.endpoints));
  const router = httpRouter(pipeline.httpRoutes, (path) => gateway.page(path) ?? unsupported.page(path));
  const port = new ClientPort({
    grpc,
    http: router,
    guard,
    isPublic: options.insecureClients === true,
    ready,
    connections,
    warn,
  });
  const stop = async (graceMs: number): Promise<void> => {
    guard.stop();
    await gateway.stop(graceMs);
    await port.stop(graceMs);
  };
  try {
    const address =
      clientListeners === undefined
        ? await listen(port, listenClient)
        : await listenOnAll(port, clientListeners, guard, pipeline.httpRoutes);
    return { address, isExposed: port.isExposed, stop };
  } catch (error) {
    await stop(0);
    throw error;
  }
}
