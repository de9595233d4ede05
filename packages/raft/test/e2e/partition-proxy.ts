/** TCP proxies in front of the members' peer ports, which can isolate one member from the others without root privileges. */
import { once } from "node:events";
import { connect, createServer, type Server, type Socket } from "node:net";
import { decodeOpening, HandshakeReader, isProbe } from "../../src/runtime/wire/handshake.js";

const HOST = "127.0.0.1";

export class PartitionProxy {
  /** The member whose traffic is dropped in both directions. Its connections stay open, as they do in a real partition. */
  #isolated: string | null = null;
  readonly #servers: Server[] = [];
  readonly #sockets = new Set<Socket>();
  /** Connections that lost bytes, and therefore must never forward any again. */
  readonly #broken = new Set<Socket>();

  /** Accepts connections for the member `to` on `port`, and forwards them to `targetPort`. */
  async forward(to: string, port: number, targetPort: number): Promise<void> {
    const server = createServer({ noDelay: true }, (near) => this.#relay(near, to, targetPort));
    this.#servers.push(server);
    await once(server.listen(port, HOST), "listening");
  }

  isolate(name: string): void {
    this.#isolated = name;
  }

  heal(): void {
    this.#isolated = null;
    for (const socket of this.#broken) socket.destroy();
    this.#broken.clear();
  }

  async close(): Promise<void> {
    for (const socket of this.#sockets) socket.destroy();
    await Promise.all(this.#servers.map((server) => once(server.close(), "close")));
  }

  #relay(near: Socket, to: string, targetPort: number): void {
    const far = connect({ host: HOST, port: targetPort, noDelay: true });
    // All members dial from one address, so only the handshake identifies the sender.
    const handshake = new HandshakeReader();
    let from: string | null = null;
    near.on("data", (chunk: Buffer) => {
      if (from !== null) return;
      const envelope = handshake.push(chunk);
      if (envelope !== null) from = isProbe(envelope) ? "" : decodeOpening(envelope).hello.name;
    });
    for (const [source, target] of [
      [near, far],
      [far, near],
    ] as const) {
      this.#sockets.add(source);
      source.on("error", () => undefined);
      source.on("data", (chunk: Buffer) => {
        if (this.#isolated !== null && (this.#isolated === to || this.#isolated === from)) this.#broken.add(near);
        if (!this.#broken.has(near)) target.write(chunk);
      });
      source.once("close", () => {
        this.#sockets.delete(source);
        target.destroy();
      });
    }
  }
}
