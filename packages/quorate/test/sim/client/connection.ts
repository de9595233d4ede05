/**
 * A client's connection to a member. It stands in for the socket and for the HTTP/2 session of Node.js, so the client's own
 * transport runs too: its routing, redials, pings and gRPC framing. As with TCP, each direction preserves order, and a request
 * that is delayed still arrives after its sender has given up.
 */
import { EventEmitter } from "node:events";
import { type CallContext, mappedError, type Reply, type StreamListener } from "../../../src/server/index.js";
import { statusFor } from "../../../src/transport/grpc/status.js";
import type { Server } from "./cluster.js";
import type { SimulatedProcess, World } from "./world.js";

const FRAME_HEADER_BYTES = 5;
const GRPC_HEADERS = { ":status": 200, "content-type": "application/grpc" };
const LOSS_PER_MILLE = 120;

/** The network between one client host and one member. Each fault lasts until the given time. */
export interface Link {
  /** A partition holds messages back, as TCP's retransmissions do. */
  requestsHeldUntilMs: number;
  responsesHeldUntilMs: number;
  /** Some requests and responses are lost with their connection. */
  lossyUntilMs: number;
  /** Is shown each unary request, and may hold it up, so that later messages overtake it. */
  stall?: (request: Uint8Array) => Stall | null;
}

/** A member takes this long before it executes a request, or before it responds. */
export interface Stall {
  readonly at: "request" | "response";
  readonly ms: number;
}

/** One direction of a connection. */
class Pipe {
  readonly #world: World;
  readonly #receiver: SimulatedProcess | undefined;
  readonly #inFlight: (() => void)[] = [];
  #lastArrivalMs = 0;

  constructor(world: World, receiver: SimulatedProcess | undefined) {
    this.#world = world;
    this.#receiver = receiver;
  }

  send(heldUntilMs: number, arrive: () => void): void {
    const { nowMs, random } = this.#world;
    this.#lastArrivalMs = Math.max(this.#lastArrivalMs, Math.max(nowMs, heldUntilMs) + random.between(100, 3000) / 1000);
    this.#inFlight.push(arrive);
    this.#world.after(this.#lastArrivalMs - nowMs, () => this.#receiver?.asNode(() => this.#inFlight.shift()?.()));
  }
}

export class VirtualConnection extends EventEmitter {
  readonly server: Server | null;
  readonly closed = false;
  connecting = true;
  destroyed = false;
  bytesRead = 0;
  readonly #world: World;
  readonly link: Link;
  readonly #requests: Pipe;
  readonly #responses: Pipe;
  readonly #streams = new Set<VirtualStream>();
  #isReset = false;

  /** `server` is null if the member is down. */
  constructor(world: World, client: SimulatedProcess, server: Server | null, link: Link) {
    super();
    this.#world = world;
    this.server = server;
    this.link = link;
    this.#requests = new Pipe(world, server?.process);
    this.#responses = new Pipe(world, client);
    if (server === null) this.#reset();
    server?.connections.add(this.#reset);
    this.#roundTrip(() => {
      this.connecting = false;
      this.emit("remoteSettings", {});
    });
  }

  request(headers: Record<string, string>): VirtualStream {
    const stream = new VirtualStream(this, headers);
    this.#streams.add(stream);
    stream.once("close", () => this.#streams.delete(stream));
    return stream;
  }

  ping(done: (error: null) => void): void {
    this.#roundTrip(() => done(null));
  }

  settings(_settings: unknown, acknowledged: () => void): void {
    this.#roundTrip(acknowledged);
  }

  destroy(error?: Error): void {
    if (this.destroyed) return;
    this.destroyed = true;
    this.server?.connections.delete(this.#reset);
    for (const stream of this.#streams) stream.close(undefined, error);
  }

  ref(): void {}

  unref(): void {}

  toServer(arrive: () => void): void {
    if (!this.#isLost("request")) this.#requests.send(this.link.requestsHeldUntilMs, arrive);
  }

  toClient(arrive: () => void): void {
    if (!this.#isLost("response")) this.#deliver(arrive);
  }

  #deliver(arrive: () => void): void {
    this.#responses.send(this.link.responsesHeldUntilMs, () => {
      this.bytesRead += 1;
      if (!this.destroyed) arrive();
    });
  }

  #roundTrip(done: () => void): void {
    this.toServer(() => this.toClient(done));
  }

  #isLost(what: "request" | "response"): boolean {
    if (!this.#isReset && this.#world.nowMs < this.link.lossyUntilMs && this.#world.random.chance(LOSS_PER_MILLE)) {
      this.#world.reach(`lost ${what}`);
      this.#reset();
    }
    return this.#isReset;
  }

  readonly #reset = (): void => {
    this.#isReset = true;
    this.#deliver(() => this.emit("error", Object.assign(new Error("read ECONNRESET"), { code: "ECONNRESET" })));
  };
}

/** The client's end of a call, with the members of ClientHttp2Stream that the client uses. */
class VirtualStream extends EventEmitter {
  readonly id = 1;
  destroyed = false;
  writableEnded = false;
  readonly #connection: VirtualConnection;
  readonly #call: ServerCall;
  readonly #unread: (() => void)[] = [];
  #isPaused = false;

  constructor(connection: VirtualConnection, headers: Record<string, string>) {
    super();
    this.#connection = connection;
    this.#call = new ServerCall(connection.server as Server, connection.link, headers, (...events) =>
      connection.toClient(() => {
        for (const [name, detail] of events) this.#unread.push(() => this.emit(name, detail));
        this.#read();
      }),
    );
  }

  write(frame: Buffer): void {
    this.#connection.toServer(() => this.#call.receive(frame.subarray(FRAME_HEADER_BYTES)));
  }

  end(): void {
    this.writableEnded = true;
  }

  pause(): void {
    this.#isPaused = true;
  }

  resume(): void {
    this.#isPaused = false;
    if (this.#unread.length > 0) setImmediate(() => this.#read());
  }

  close(_code?: number, error?: Error): void {
    if (this.destroyed) return;
    this.destroyed = true;
    if (!this.writableEnded) this.#connection.toServer(() => this.#call.cancel());
    queueMicrotask(() => {
      if (error !== undefined) this.emit("error", error);
      this.emit("close");
    });
  }

  #read(): void {
    while (!this.#isPaused && !this.destroyed && this.#unread.length > 0) this.#unread.shift()?.();
  }
}

type StreamEvent = readonly [name: string, detail?: unknown];

/** The member's end of a call. It responds with the events that the client's stream must emit. */
class ServerCall {
  readonly #server: Server;
  readonly #link: Link;
  readonly #context: CallContext;
  readonly #respond: (...events: StreamEvent[]) => void;
  #listener: StreamListener | null = null;
  #hasResponded = false;
  #isOver = false;

  constructor(server: Server, link: Link, metadata: Record<string, string>, respond: (...events: StreamEvent[]) => void) {
    const caller = { transport: "grpc", address: null, certificateName: null } as const;
    this.#server = server;
    this.#link = link;
    this.#context = { path: metadata[":path"] ?? "", caller, metadata, timeoutMs: null };
    this.#respond = respond;
  }

  receive(message: Uint8Array): void {
    const isUnary = this.#server.routes.get(this.#context.path)?.kind === "unary";
    const stall = (isUnary ? this.#link.stall?.(message) : null) ?? null;
    if (stall?.at === "request") setTimeout(() => this.#execute(message, 0), stall.ms);
    else this.#execute(message, stall?.ms ?? 0);
  }

  #execute(message: Uint8Array, delayMs: number): void {
    const context = this.#context;
    const method = this.#server.routes.get(context.path);
    if (method === undefined) throw new Error(`the client has called ${context.path}, which does not exist`);
    const fail = (error: unknown): void => this.#finish(statusFor(mappedError(method, error, context)));
    const end = (...last: StreamEvent[]): void => this.#finish({ code: 0, message: "" }, last);
    const send = (reply: Reply): boolean => {
      if (!this.#isOver) this.#respond(...this.#eventsOf(reply));
      return true;
    };
    const respond = (reply: Reply): void => {
      if (delayMs > 0) setTimeout(() => end(...this.#eventsOf(reply)), delayMs);
      else end(...this.#eventsOf(reply));
    };
    if (this.#isOver) return;
    try {
      if (method.kind === "unary") Promise.resolve(method.handle(message, context)).then(respond, fail);
      else {
        this.#listener ??= method.open({ context, send, end, fail, pause() {}, resume() {} });
        this.#listener.message(message);
      }
    } catch (error) {
      fail(error);
    }
  }

  cancel(): void {
    if (!this.#isOver) queueMicrotask(() => this.#listener?.ended());
    this.#isOver = true;
  }

  #eventsOf(reply: Reply): StreamEvent[] {
    const frame = Buffer.concat([Buffer.alloc(FRAME_HEADER_BYTES), ...(reply instanceof Uint8Array ? [reply] : reply)]);
    frame.writeUInt32BE(frame.length - FRAME_HEADER_BYTES, 1);
    const headers = this.#server.leaders.isLeader ? { ...GRPC_HEADERS, "quorate-leader": "1" } : GRPC_HEADERS;
    const first: StreamEvent[] = this.#hasResponded ? [] : [["response", headers]];
    this.#hasResponded = true;
    return [...first, ["data", frame]];
  }

  #finish({ code, message }: { readonly code: number; readonly message: string }, last: StreamEvent[] = []): void {
    if (this.#isOver) return;
    const status = { "grpc-status": String(code), "grpc-message": encodeURIComponent(message) };
    this.#respond(...last, [this.#hasResponded ? "trailers" : "response", status], ["close"]);
    this.cancel();
  }
}
