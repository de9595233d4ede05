/** The addresses of a cluster's members on loopback, optionally behind proxies that add a round-trip time. */
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { freePorts } from "@quorate/test-support";

const HOST = "127.0.0.1";

export interface Links {
  /** A member listens on `listenAddress`, and its peers dial `address`. */
  readonly members: readonly { readonly address: string; readonly listenAddress: string }[];
  /** Stops accepting connections. The open ones end with the members' processes. */
  close(): void;
}

/** The proxies run in this process, and do not limit the bandwidth. With a round trip of 0, there are none. */
export async function openLinks(count: number, roundTripMs: number): Promise<Links> {
  const ports = await freePorts(2 * count);
  const proxies: Server[] = [];
  const members = ports.slice(0, count).map((port, index) => {
    const front = roundTripMs === 0 ? port : ports[count + index];
    if (front !== port) proxies.push(proxyTo(port, roundTripMs / 2).listen(front, HOST));
    return { address: `${HOST}:${front}`, listenAddress: `${HOST}:${port}` };
  });
  await Promise.all(proxies.map((proxy) => once(proxy, "listening")));
  return {
    members,
    close() {
      for (const proxy of proxies) proxy.close();
    },
  };
}

function proxyTo(port: number, delayMs: number): Server {
  // Node.js runs timers of the same duration in the order in which they were set.
  const forward = (from: Socket, to: Socket): void => {
    from.on("data", (chunk: Buffer) => setTimeout(() => to.write(chunk), delayMs));
    from.on("error", () => undefined).on("close", () => setTimeout(() => to.destroy(), delayMs));
  };
  return createServer({ noDelay: true }, (near) => {
    const far = connect({ host: HOST, port, noDelay: true });
    forward(near, far);
    forward(far, near);
  });
}
