/** How a command reaches the cluster: the options that all client commands share, named as in etcdctl. */
import type { Command } from "commander";
import type { ConnectAuthOptions, ConnectTlsOptions } from "../client/index.js";
import { addLoginOptions } from "./auth/login-options.js";
import { parseEndpoints } from "./values.js";

export interface ConnectionArgs {
  readonly endpoints: string;
  readonly cacert?: string;
  readonly cert?: string;
  readonly key?: string;
  /** Derived from the options of `addLoginOptions` before the command runs. */
  readonly auth?: ConnectAuthOptions;
}

export interface Connection {
  /** Normalized addresses (see client/address.ts). */
  readonly endpoints: readonly string[];
  /** Absent if no TLS option was given. */
  readonly tls?: ConnectTlsOptions;
  /** Absent if no user was given. */
  readonly auth?: ConnectAuthOptions;
}

const ENDPOINTS =
  "the client addresses of the nodes: host:port,host:port,…; use https://host:port for TLS; or set QUORATE_ENDPOINTS";

export function addConnection(command: Command): Command {
  return addLoginOptions(addTlsOptions(command.option("--endpoints <list>", ENDPOINTS, "127.0.0.1:2379")));
}

export function addTlsOptions(command: Command): Command {
  return command
    .option("--cacert <file>", "use TLS, and verify the servers' certificates with this CA")
    .option("--cert <file>", "use TLS, and present this client certificate")
    .option("--key <file>", "the private key for --cert");
}

export function connectionOf(args: ConnectionArgs): Connection {
  const tls = tlsOf(args);
  return {
    endpoints: parseEndpoints("--endpoints", args.endpoints, tls !== undefined),
    ...(tls !== undefined && { tls }),
    ...(args.auth !== undefined && { auth: args.auth }),
  };
}

export function tlsOf({ cacert, cert, key }: Omit<ConnectionArgs, "endpoints">): ConnectTlsOptions | undefined {
  if (cacert === undefined && cert === undefined && key === undefined) return undefined;
  return {
    ...(cacert !== undefined && { trustedCaFile: cacert }),
    ...(cert !== undefined && { certFile: cert }),
    ...(key !== undefined && { keyFile: key }),
  };
}
