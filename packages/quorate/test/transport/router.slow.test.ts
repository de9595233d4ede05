import { once } from "node:events";
import { createServer, get, type ServerResponse } from "node:http";
import type { AddressInfo } from "node:net";
import { PassThrough } from "node:stream";
import { until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { httpRouter } from "../../src/transport/http/router.js";

test("a streamed body is released if its client has disconnected before the response begins", async () => {
  const body = new PassThrough();
  const server = createServer();
  const isClosed = once(server, "request").then(([, response]) => {
    request.destroy();
    return once(response as ServerResponse, "close");
  });
  const handle = () => isClosed.then(() => ({ status: 200, type: "text/plain", body }));
  server.on(
    "request",
    httpRouter([{ kind: "http", method: "GET", path: "/", handle }], () => null),
  );
  onTestFinished(() => void server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  const request = get({ host: "127.0.0.1", port: (server.address() as AddressInfo).port }).on("error", () => undefined);
  await until(
    () => body.destroyed,
    () => "the body to be destroyed",
    3000,
  );
  expect(body.destroyed).toBe(true);
});
