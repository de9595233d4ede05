/** Helpers for tests of the TCP transport: endpoints that record their events, and foreign clients that write raw bytes. */
import { once } from "node:events";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { decoding } from "../../src/core/bytes.js";
import { TcpTransport, type TcpTransportOptions } from "../../src/platform/tcp/transport.js";
import type { Channel, Hello, PeerHello, TransportHandler } from "../../src/runtime/ports.js";
import {
  decodeOpening,
  decodeResponse,
  encodeAccepted,
  encodeOpening,
  HandshakeReader,
  PROTOCOL_VERSIONS,
} from "../../src/runtime/wire/handshake.js";

const DEADLINE_MS = 20_000;

export const CLUSTER = new Uint8Array(16).fill(1);

export function helloOf(name: string, boot = 1, clusterId = CLUSTER): Hello {
  return { clusterId, name, incarnation: BigInt(name.charCodeAt(0)), boot, founders: [] };
}

export interface Received {
  readonly from: string;
  readonly channel: Channel;
  readonly payload: Uint8Array;
}

/** A transport with a handler that records events. `until` waits for a condition, checked after each event. */
export class Endpoint implements TransportHandler {
  readonly transport: TcpTransport;
  readonly self: Hello;
  readonly received_: Received[] = [];
  readonly warnings: string[] = [];
  readonly openings: string[] = [];
  readonly closings: { readonly link: string; readonly reason: string; readonly refused: boolean }[] = [];
  readonly open = new Set<string>();
  progressBytes = 0;
  readonly progress = new Set<string>();
  isListening = false;
  error: Error | null = null;
  /** Called for each payload before it is recorded. */
  onReceived: ((from: string, payload: Uint8Array) => void) | null = null;
  readonly #checks = new Set<() => void>();

  constructor(self: Hello, options: Partial<TcpTransportOptions> = {}, Transport = TcpTransport) {
    this.self = self;
    this.transport = new Transport({ listen: { host: "127.0.0.1", port: 0 }, minRetryMs: 5, maxRetryMs: 50, ...options });
  }

  get address(): string {
    return `127.0.0.1:${this.transport.port}`;
  }

  async start(): Promise<this> {
    this.transport.start(this);
    await this.until("listening", () => this.isListening || this.error !== null);
    return this;
  }

  /** Sends and flushes. Returns whether the payload was accepted. */
  say(peer: string, text: string, channel: Channel = "main"): boolean {
    const taken = this.transport.send(peer, channel, textBytes(text));
    this.transport.flush();
    return taken;
  }

  get texts(): string[] {
    return this.received_.map(({ from, payload }) => `${from}: ${String.fromCharCode(...payload)}`);
  }

  until(what: string, condition: () => boolean): Promise<void> {
    return new Promise((resolve, reject) => {
      const check = (): void => {
        if (!condition()) return;
        clearTimeout(timer);
        this.#checks.delete(check);
        resolve();
      };
      const timer = setTimeout(() => {
        this.#checks.delete(check);
        reject(
          new Error(
            `${this.self.name} waited in vain for: ${what}. Open: ${[...this.open]}; closed: ${JSON.stringify(this.closings.slice(-3))}; warnings: ${this.warnings.slice(-3)}`,
          ),
        );
      }, DEADLINE_MS);
      this.#checks.add(check);
      check();
    });
  }

  connected(...peers: string[]): Promise<void> {
    return this.until(`connections to ${peers}`, () =>
      peers.every((peer) => this.open.has(`${peer} main`) && this.open.has(`${peer} bulk`)),
    );
  }

  close(): Promise<void> {
    this.#closed ??= new Promise((resolve) => this.transport.close(resolve));
    return this.#closed;
  }

  #closed: Promise<void> | null = null;

  #happened(): void {
    for (const check of [...this.#checks]) check();
  }

  // ---- TransportHandler ----

  listening(): void {
    this.isListening = true;
    this.#happened();
  }
  hello(): Hello {
    return this.self;
  }
  greet(hello: Hello): string | null {
    return hello.clusterId[0] === this.self.clusterId[0] ? null : `${hello.name} belongs to another cluster`;
  }
  progressed({ name }: Hello, direction: string, bytes = 0): void {
    this.progressBytes += bytes;
    this.progress.add(`${name} ${direction}`);
    this.#happened();
  }
  opened(peer: string, channel: Channel): void {
    this.openings.push(`${peer} ${channel}`);
    this.open.add(`${peer} ${channel}`);
    this.#happened();
  }
  closed(peer: string, channel: Channel, reason: string, refused: boolean): void {
    this.open.delete(`${peer} ${channel}`);
    this.closings.push({ link: `${peer} ${channel}`, reason, refused });
    this.#happened();
  }
  received(hello: Hello, channel: Channel, payload: Uint8Array): void {
    this.onReceived?.(hello.name, payload);
    this.received_.push({ from: hello.name, channel, payload });
    this.#happened();
  }
  warning(message: string): void {
    this.warnings.push(message);
    this.#happened();
  }
  failed(error: Error): void {
    this.error = error;
    this.#happened();
  }
}

export function textBytes(text: string): Uint8Array {
  return Uint8Array.from(text, (letter) => letter.charCodeAt(0));
}

/** Every endpoint gets all others as peers. */
export function introduce(...endpoints: readonly Endpoint[]): void {
  for (const endpoint of endpoints) {
    endpoint.transport.setPeers(
      endpoints.filter((other) => other !== endpoint).map((other) => ({ name: other.self.name, address: other.address })),
    );
  }
}

export type Answer =
  { readonly kind: "accepted"; readonly hello: PeerHello } | { readonly kind: "refused"; readonly reason: string };

/** A connection for raw bytes. */
export class RawClient {
  readonly socket: Socket;
  #bytes = Buffer.alloc(0);
  readonly ended: Promise<unknown>;

  constructor(port: number | null) {
    this.socket = connect({ host: "127.0.0.1", port: port ?? 0, noDelay: true });
    this.socket.on("error", () => undefined);
    this.socket.on("data", (chunk: Buffer) => {
      this.#bytes = Buffer.concat([this.#bytes, chunk]);
    });
    this.ended = deadline("the end of a connection", once(this.socket, "close"));
  }

  get bytes(): Uint8Array {
    return this.#bytes;
  }

  /** Returns the bytes that have arrived, and forgets them. */
  take(): Uint8Array {
    const bytes = this.#bytes;
    this.#bytes = Buffer.alloc(0);
    return bytes;
  }

  async connected(): Promise<this> {
    if (this.socket.connecting) await deadline("a connection", once(this.socket, "connect"));
    return this;
  }

  /** Says hello, and waits for the response. */
  async greet(hello: Hello, channel: Channel = "main"): Promise<Answer> {
    this.socket.write(encodeOpening(channel, hello));
    return await this.answer();
  }

  async answer(): Promise<Answer> {
    for (;;) {
      const envelope = new HandshakeReader().push(this.#bytes);
      if (envelope !== null) {
        const answer = decoding(() => decodeResponse(envelope));
        if (answer.ok) return { kind: "accepted", hello: answer.value };
        return { kind: "refused", reason: answer.reason.replace("it rejected this node: ", "") };
      }
      await deadline(
        "an answer",
        Promise.race([
          once(this.socket, "data"),
          once(this.socket, "close").then(() => Promise.reject(new Error("closed without an answer"))),
        ]),
      );
    }
  }

  /** Waits for a condition, checked after each arrival. */
  async until(condition: () => boolean): Promise<void> {
    while (!condition()) await deadline("more bytes", once(this.socket, "data"));
  }

  destroy(): void {
    this.socket.destroy();
  }
}

/** Forwards bytes in both directions, until it is told to drop those of its current connections. */
export class SwallowingProxy {
  readonly #server: Server;
  readonly #pairs = new Set<readonly [Socket, Socket]>();

  constructor(port: number | null) {
    this.#server = createServer((near) => {
      const far = connect({ host: "127.0.0.1", port: port ?? 0, noDelay: true });
      const pair = [near, far] as const;
      this.#pairs.add(pair);
      for (const socket of pair) socket.on("error", () => undefined);
      near.pipe(far);
      far.pipe(near);
      near.once("close", () => far.destroy());
      far.once("close", () => near.destroy());
    });
  }

  async listen(): Promise<this> {
    this.#server.listen(0, "127.0.0.1");
    await once(this.#server, "listening");
    return this;
  }

  get address(): string {
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Later connections are forwarded again. */
  swallow(): void {
    for (const [near, far] of this.#pairs) {
      near.unpipe(far);
      far.unpipe(near);
      near.resume();
      far.resume();
    }
  }

  async close(): Promise<void> {
    for (const socket of [...this.#pairs].flat()) socket.destroy();
    const closed = once(this.#server, "close");
    this.#server.close();
    await closed;
  }
}

/** A peer that completes the handshake, and leaves the rest to the test. */
export class RawServer {
  readonly server: Server;
  /** Accepted connections on main, the oldest first. */
  readonly sockets: Socket[] = [];
  readonly #all = new Set<Socket>();
  #waiting: (() => void)[] = [];

  /** `onData` gets everything after the handshake on main. `answer` replaces the normal answer. */
  constructor(self: Hello, onData: (chunk: Buffer, socket: Socket) => void = () => undefined, answer?: Uint8Array) {
    this.server = createServer((socket) => {
      this.#all.add(socket);
      const reader = new HandshakeReader();
      let greeted: Channel | null = null;
      socket.on("error", () => undefined);
      socket.on("data", (chunk: Buffer) => {
        if (greeted !== null) {
          if (greeted === "main") onData(chunk, socket);
          return;
        }
        const envelope = reader.push(chunk);
        if (envelope === null) return;
        greeted = decodeOpening(envelope).channel;
        socket.write(answer ?? encodeAccepted(PROTOCOL_VERSIONS.min, self));
        if (greeted !== "main") return;
        this.sockets.push(socket);
        for (const resolve of this.#waiting.splice(0)) resolve();
      });
    });
  }

  async listen(): Promise<this> {
    this.server.listen(0, "127.0.0.1");
    await once(this.server, "listening");
    return this;
  }

  get address(): string {
    return `127.0.0.1:${(this.server.address() as AddressInfo).port}`;
  }

  /** The main connection with this number, as soon as it exists. */
  async connection(index: number): Promise<Socket> {
    for (;;) {
      const socket = this.sockets[index];
      if (socket !== undefined) return socket;
      await deadline(`connection ${index}`, new Promise<void>((resolve) => this.#waiting.push(resolve)));
    }
  }

  async close(): Promise<void> {
    for (const socket of this.#all) socket.destroy();
    const closed = once(this.server, "close");
    this.server.close();
    await closed;
  }
}

export function deadline<T>(what: string, promise: Promise<T>): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`waited in vain for ${what}`)), DEADLINE_MS);
  });
  return Promise.race([promise, late]).finally(() => clearTimeout(timer));
}

/** Waits for a turn of the event loop in which ready sockets are read. */
export function turn(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}
