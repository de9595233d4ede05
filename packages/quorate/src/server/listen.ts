/** Binds the client port, and explains a failure in terms of the server's options. */
import { lstatSync, rmSync } from "node:fs";
import type { RequestListener } from "node:http";
import { connect } from "node:net";
import { formatAddress, notExecuted, type Wording } from "@quorate/raft/internal";
import type { HttpRoute } from "../transport/http/route.js";
import { httpRouter } from "../transport/http/router.js";
import type { AddressOptions, ClientPort } from "../transport/port/client-port.js";
import type { Listener } from "./listener.js";
import type { Guard } from "./tls/guard.js";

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
      EADDRINUSE: "the address is already in use; stop the other process, or choose another address",
      EADDRNOTAVAIL: "this machine has no such address; choose a local address",
      EACCES: `permission denied; choose ${other}`,
    };
    const reason: Wording = (name) => (code in reasons ? `${reasons[code]} with ${name(option)}` : (error as Error).message);
    throw notExecuted("address", (name) => `cannot listen for clients on ${written(address)}: ${reason(name)}`, {
      option,
      value: written(address),
      cause: error,
    });
  }
}

/** Resolves with the first address. After a failure, the caller must stop the port. */
export async function listenOnAll(
  port: ClientPort,
  listeners: readonly Listener[],
  guard: Guard,
  routes: readonly HttpRoute[],
): Promise<string> {
  const only = (kept: readonly HttpRoute[]): RequestListener => httpRouter(kept, () => null);
  const services: Readonly<Record<NonNullable<Listener["serves"]>, AddressOptions>> = {
    everything: {},
    grpc: { http: only([]) },
    http: { servesGrpc: false },
    monitoring: { servesGrpc: false, isPublic: true, http: only(routes.filter(({ path }) => MONITORING_PATH.test(path))) },
  };
  const bound: string[] = [];
  for (const { address, accepts, serves = "everything", option = "clientListeners" } of listeners)
    bound.push(
      await listen(port, address, option, {
        ...services[serves],
        guard: accepts === undefined ? guard : guard.forAddress(accepts),
      }),
    );
  return bound[0] ?? "";
}

function written(address: Listener["address"]): string {
  return typeof address === "string" ? address : formatAddress(address);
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
