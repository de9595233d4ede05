/** Opens what a `Connection` describes: the client ports of a cluster, or the local socket in a data directory. */
import type { Socket } from "node:net";
import { CallError, type Channel, clientCredentials, Endpoint, RemoteChannel, withLogin } from "../../client/index.js";
import type { SocketName } from "../../embedded/local-socket.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import type { Connection } from "./connection.js";
import { MemberClient } from "./member-client.js";

/** Loaded on first use, because it needs an HTTP client. */
async function attach(directory: string, name: SocketName): Promise<Socket> {
  return await (await import("../../embedded/attach.js")).attach(directory, name);
}

/** A channel for `Calls` or a `Store`. It follows the cluster across failovers, and a shared directory across takeovers. */
export async function openChannel({ endpoints, directory, tls, auth }: Connection, exitCode?: ExitCode): Promise<Channel> {
  if (directory === undefined) return withLogin(RemoteChannel.to(endpoints, clientCredentials(tls)), auth);
  await checkAttachable(directory, "grpc", exitCode);
  return new RemoteChannel([new Endpoint(directory, { openSocket: () => attach(directory, "grpc") })]);
}

/** Connects to one of the connection's endpoints. Rejects with a CallError. */
export function openMember(
  { directory, tls, auth }: Omit<Connection, "endpoints">,
  endpoint: string,
  timeoutMs: number,
): Promise<MemberClient> {
  return MemberClient.open(endpoint, { timeoutMs, credentials: clientCredentials(tls), auth, ...socketOf(directory, "grpc") });
}

/** The setting that makes a client use the local socket, if there is a directory. */
export function socketOf(directory: string | undefined, name: SocketName): { readonly openSocket?: () => Promise<Socket> } {
  return directory === undefined ? {} : { openSocket: () => attach(directory, name) };
}

/** Fails at once if nothing runs in the directory, where retries would only delay the same error. */
export async function checkAttachable(directory: string, name: SocketName, exitCode: ExitCode = 1): Promise<void> {
  try {
    (await attach(directory, name)).destroy();
  } catch (error) {
    throw error instanceof CallError ? new CommandFailure(`${directory}: ${error.message}`, exitCode) : error;
  }
}

/** `reasons` says for each endpoint why it failed. */
export function noEndpoint({ directory }: Connection, reasons: string): CommandFailure {
  if (directory !== undefined) return new CommandFailure(reasons);
  return new CommandFailure((name) => `no endpoint is available (check ${name("--endpoints")}): ${reasons}`);
}
