/**
 * Reserves free ports for nodes to listen on. A closed connection leaves its port in TIME_WAIT for a minute. During that time the
 * operating system does not assign the port to anyone else, but a program can still bind it explicitly.
 */
import { connect, createServer } from "node:net";

const HOST = "127.0.0.1";

export function freePorts(count: number): Promise<number[]> {
  return Promise.all(Array.from({ length: count }, freePort));
}

function freePort(): Promise<number> {
  return new Promise((resolve, reject) => {
    const server = createServer();
    server.once("error", reject);
    server.listen({ host: HOST, port: 0 }, () => {
      const address = server.address();
      const port = typeof address === "object" ? (address?.port ?? 0) : 0;
      const client = connect({ host: HOST, port });
      client.once("error", reject);
      server.once("connection", (accepted) => {
        // The side that closes first keeps the port reserved.
        accepted.end();
        client.resume().once("close", () => server.close(() => resolve(port)));
      });
    });
  });
}
