// The server that the clients call: Quorate's gRPC server on a free port, without a store.
import { createServer } from "node:net";
import { GrpcServer } from "../../../../packages/quorate/dist/transport/grpc/server.js";

const LARGE = Buffer.alloc(100_000_000, "large");

/** Answers each message with itself. @type {import("../../../../packages/quorate/dist/transport/grpc/router.js").StreamHandler} */
const exchange = (call) => ({
  message: (request) => {
    if (!call.send(request)) call.pause();
  },
  drained: () => call.resume(),
  halfClosed: () => call.end(),
  ended: () => {},
});

/** @returns {Promise<{ port: number, close: () => Promise<void> }>} */
export async function openTestServer() {
  const grpc = new GrpcServer({
    routes: new Map(
      /** @type {[string, import("../../../../packages/quorate/dist/transport/grpc/router.js").Method][]} */ ([
        ["/test.Test/Echo", { kind: "unary", handle: (request) => request }],
        ["/test.Test/Exchange", { kind: "stream", clientStreams: true, open: exchange }],
        ["/test.Test/Wait", { kind: "unary", handle: () => new Promise(() => {}) }],
        ["/test.Test/Large", { kind: "unary", handle: () => LARGE }],
      ]),
    ),
  });
  const server = createServer({ noDelay: true }, (socket) => grpc.adopt(socket));
  await new Promise((resolve) => server.listen(0, "127.0.0.1", () => resolve(null)));
  const address = server.address();
  if (address === null || typeof address === "string") throw new Error("no port");
  const close = async () => {
    server.close();
    await grpc.stop(0);
  };
  return { port: address.port, close };
}
