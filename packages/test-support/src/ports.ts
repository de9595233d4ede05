/** Loopback ports that stay reserved for the calling process. */
import { createServer, type Server } from "node:net";

/** Ports are allocated in blocks. A listener on the first port of a block reserves the whole block. */
const FIRST_PORT = 12_000;
const BLOCKS = 1125;
const BLOCK_PORTS = 16;
const MAX_ATTEMPTS = 10 * BLOCKS;

/**
 * Returns consecutive free loopback ports. They lie below the ephemeral range, so an outgoing connection cannot take the port of a
 * node while it restarts. No other caller gets them until this process exits, not even a concurrent test run.
 */
export async function freePorts(count: number): Promise<number[]> {
  if (count >= BLOCK_PORTS) throw new Error(`cannot reserve ${count} consecutive ports: the limit is ${BLOCK_PORTS - 1}`);
  for (let attempt = 0; attempt < MAX_ATTEMPTS; attempt++) {
    const first = FIRST_PORT + BLOCK_PORTS * Math.floor(Math.random() * BLOCKS);
    const reservation = await listenOn(first);
    if (reservation === null) continue;
    const ports = Array.from({ length: count }, (_, index) => first + 1 + index);
    const free = await Promise.all(ports.map(isFree));
    if (free.every(Boolean)) return ports;
    reservation.close();
  }
  throw new Error(`no block of ports is free between ${FIRST_PORT} and ${FIRST_PORT + BLOCKS * BLOCK_PORTS}`);
}

/** Returns one port, reserved in the same way as those of `freePorts`. */
export async function freePort(): Promise<number> {
  const [port = 0] = await freePorts(1);
  return port;
}

async function isFree(port: number): Promise<boolean> {
  const server = await listenOn(port);
  if (server === null) return false;
  await new Promise((closed) => server.close(closed));
  return true;
}

/** Resolves to null if the port is in use. The listener does not keep the process alive. */
function listenOn(port: number): Promise<Server | null> {
  return new Promise((resolve) => {
    const server = createServer((socket) => socket.destroy());
    server.once("error", () => resolve(null));
    server.listen(port, "127.0.0.1", () => resolve(server.unref()));
  });
}
