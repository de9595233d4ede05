/** Binds the client port, and explains a failure in terms of the server's options. */
import { RaftError } from "@quorate/raft";
import type { ClientPort } from "../transport/port/client-port.js";
import type { ListenAddress } from "./options.js";

/** Resolves with the bound address as host:port. */
export async function listen(port: ClientPort, { host, port: wanted }: ListenAddress): Promise<string> {
  const written = host.includes(":") ? `[${host}]` : host;
  try {
    const bound = await port.listen(host, wanted);
    return `${written}:${bound}`;
  } catch (error) {
    const code = (error as NodeJS.ErrnoException).code ?? "";
    const reasons: Readonly<Record<string, string>> = {
      EADDRINUSE: "the address is already in use; stop the other process, or choose another address with listenClient",
      EADDRNOTAVAIL: "this machine has no such address; choose a local address with listenClient",
      EACCES: "permission denied; choose a port above 1023 with listenClient",
    };
    const reason = reasons[code] ?? (error as Error).message;
    throw new RaftError("address", `cannot listen for clients on ${written}:${wanted}: ${reason}`, {
      outcome: "not-executed",
      retry: "never",
      cause: error,
    });
  }
}
