/** Binds the client port, and explains a failure in terms of the server's options. */
import { lstatSync, rmSync } from "node:fs";
import type { RequestListener } from "node:http";
import { connect } from "node:net";
import { RaftError } from "@quorate/raft";
import type { HttpRoute } from "../transport/http/route.js";
import { httpRouter } from "../transport/http/router.js";
import type { AddressOptions, ClientPort } from "../transport/port/client-port.js";
import type { ListenAddress } from "./options.js";
import type { Accepts, Guard } from "./tls/guard.js";

/** One of several addresses on which a server listens for clients. */
export interface Listener {
  /** A TCP address, or the path of a Unix socket. */
  readonly address: ListenAddress | string;
  readonly accepts: Accepts;
  /** "monitoring" is the health checks and the metrics. */
  readonly serves: "everything" | "grpc" | "http" | "monitoring";
  /** The option that names this address, for error messages. */
  readonly option: string;
}

const MONITORING_PATH = /^\/(metrics|health|livez|readyz)(\/|$)/;

/** Resolves with the bound address as host:port, or with the path. */
export async function listen(
  port: ClientPort,
  address: Listener["address"],
  option = "listenClient",
  options: AddressOptions = {},
): Promise<string> {
  try {
    if (typeof address !== "string") return written({ ...address, port: await port.listen(address.host, address.port, options) });
    await removeStaleSocket(address);
    await port.listenAtPath(address, options);
    return address;
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? "";
    const other = typeof address === "string" ? "a path in a writable directory" : "a port above 1023";
    const reasons: Readonly<Record<string, string>> = {
      EADDRINUSE: `the address is already in use; stop the other process, or choose another address with ${option}`,
      EADDRNOTAVAIL: `this machine has no such address; choose a local address with ${option}`,
      EACCES: `permission denied; choose ${other} with ${option}`,
    };
    const reason = reasons[code] ?? (error as Error).message;
    throw new RaftError("address", `cannot listen for clients on ${written(address)}: ${reason}`, {
      outcome: "not-executed",
      retry: "never",
      cause: error,
    });
  }
}

/** Binds all addresses or none. Resolves with the first one. */
export async function listenOnAll(
  port: ClientPort,
  listeners: readonly Listener[],
  guard: Guard,
  routes: readonly HttpRoute[],
): Promise<string> {
  const only = (kept: readonly HttpRoute[]): RequestListener => httpRouter(kept, () => null);
  const services: Readonly<Record<Listener["serves"], AddressOptions>> = {
    everything: {},
    grpc: { http: only([]) },
    http: { servesGrpc: false },
    monitoring: { servesGrpc: false, http: only(routes.filter(({ path }) => MONITORING_PATH.test(path))) },
  };
  const bound: string[] = [];
  try {
    for (const { address, accepts, serves, option } of listeners)
      bound.push(await listen(port, address, option, { ...services[serves], guard: guard.forAddress(accepts) }));
  } catch (error) {
    guard.stop();
    await port.stop(0);
    throw error;
  }
  return bound[0] ?? "";
}

function written(address: Listener["address"]): string {
  if (typeof address === "string") return address;
  return `${address.host.includes(":") ? `[${address.host}]` : address.host}:${address.port}`;
}

/** A killed server leaves its socket behind. A socket that still accepts connections, or any other file, is kept. */
async function removeStaleSocket(path: string): Promise<void> {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSocket() !== true) return;
  const isStale = await new Promise<boolean>((resolve) => {
    const socket = connect({ path }, () => {
      socket.destroy();
      resolve(false);
    });
    socket.once("error", (error: NodeJS.ErrnoException) => resolve(error.code === "ECONNREFUSED"));
  });
  if (isStale) rmSync(path, { force: true });
}
