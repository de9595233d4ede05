/** HTTP/2 servers and TCP relays on loopback that misbehave as a test instructs. They close when the test ends. */

import {
  createServer as createHttp2Server,
  type IncomingHttpHeaders,
  type ServerHttp2Session,
  type ServerHttp2Stream,
} from "node:http2";
import { type AddressInfo, connect, createServer, type Server, type Socket } from "node:net";
import { onTestFinished } from "vitest";
import { encodeRangeResponse } from "../protocol/encoders.js";
import { frame } from "../server/single.js";

export type Handler = (stream: ServerHttp2Stream, headers: IncomingHttpHeaders) => void;

export const GRPC_HEADERS = { ":status": 200, "content-type": "application/grpc" };
/** Only a header, which is a valid response to a range and to a put. */
export const EMPTY_RESPONSE = frame(
  encodeRangeResponse({ kvs: [], more: false, count: 0 }, { clusterId: 1n, memberId: 1n, revision: 7, raftTerm: 1 }),
);

export const succeed: Handler = (stream) => {
  stream.respond(GRPC_HEADERS, { waitForTrailers: true });
  stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
  stream.end(EMPTY_RESPONSE);
};

export function refuse(code: number, message: string): Handler {
  return (stream) =>
    stream.respond({ ...GRPC_HEADERS, "grpc-status": String(code), "grpc-message": message }, { endStream: true });
}

async function listen(server: Server, host = "127.0.0.1", port = 0): Promise<{ port: number; sockets: Set<Socket> }> {
  const sockets = new Set<Socket>();
  server.on("connection", (socket) => sockets.add(socket.on("error", () => undefined)));
  await new Promise<void>((resolve, reject) => server.once("error", reject).listen(port, host, resolve));
  onTestFinished(() => {
    for (const socket of sockets) socket.destroy();
    server.close();
  });
  return { port: (server.address() as AddressInfo).port, sockets };
}

export interface MockServer {
  readonly port: number;
  readonly address: string;
  readonly sessions: ServerHttp2Session[];
  requests: number;
  handle: Handler;
  /** Serves the client's question for the cluster ID, which does not count as a request. By default, the server has no ID. */
  status: Handler;
}

export async function mockServer(handle: Handler, host = "127.0.0.1", wantedPort = 0): Promise<MockServer> {
  const server = createHttp2Server();
  const { port } = await listen(server, host, wantedPort);
  const mock: MockServer = {
    port,
    address: `${host}:${port}`,
    sessions: [],
    requests: 0,
    handle,
    status: refuse(12, "unknown method"),
  };
  server.on("session", (session) => mock.sessions.push(session.on("error", () => undefined)));
  server.on("stream", (stream: ServerHttp2Stream, headers) => {
    stream.on("error", () => undefined).resume();
    // Like etcd, the server has no sessions.
    if (headers[":path"]?.startsWith("/quoratepb.") === true) return refuse(12, "unknown service")(stream, headers);
    if (headers[":path"] === "/etcdserverpb.Maintenance/Status") return mock.status(stream, headers);
    mock.requests += 1;
    mock.handle(stream, headers);
  });
  return mock;
}

/** Returns the port of a server that accepts connections and never responds. */
export async function silentPort(): Promise<number> {
  return (await listen(createServer())).port;
}

export interface Relay {
  readonly address: string;
  /** Where new connections go. */
  target: number;
  /** Stops reading and writing on the current connections, as a frozen server does. `last` is sent to the client before that. */
  freeze(last?: Uint8Array): void;
}

export async function relay(target: number): Promise<Relay> {
  const pairs: (readonly [Socket, Socket])[] = [];
  const frozen = new Set<Socket>();
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ port: self.target, host: "127.0.0.1", noDelay: true });
    far.on("error", () => {
      if (!frozen.has(near)) near.destroy();
    });
    near.on("close", () => far.destroy());
    near.pipe(far).pipe(near);
    pairs.push([near, far]);
  });
  const { port } = await listen(server);
  const self: Relay = {
    address: `127.0.0.1:${port}`,
    target,
    freeze(last) {
      for (const [near, far] of pairs) {
        frozen.add(near.unpipe().pause());
        far.unpipe().pause();
        if (last !== undefined) near.write(last);
      }
    },
  };
  return self;
}
