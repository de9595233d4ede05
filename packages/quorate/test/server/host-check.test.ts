/** A page that rebinds its DNS name to loopback reaches no HTTP route. auth/closed-port.slow.test.ts has the other addresses. */
import { connect } from "node:net";
import { text } from "node:stream/consumers";
import { expect, onTestFinished, test } from "vitest";
import type { ServerOptions } from "../../src/server/index.js";
import { post } from "./gateway/client.js";
import { openSingle, type Single } from "./single.js";

async function open(options: Partial<ServerOptions>): Promise<Single> {
  const single = await openSingle(true, options);
  onTestFinished(() => single.close());
  return single;
}

async function statusOf({ port }: Single, path: string, host: string): Promise<number> {
  return (await post(port, path, "", { host }, "GET")).status;
}

test("every route on loopback rejects a foreign host name", async () => {
  const { port, server } = await open({ console: true, gateway: { allowedOrigins: ["*"] } });
  const routes = server.endpoints.filter((endpoint) => endpoint.kind === "http");
  expect(routes.length).toBeGreaterThan(100);
  for (const { method, path } of routes)
    expect(await post(port, path, "", { host: `rebound.example:${port}` }, method), path).toMatchObject({
      status: 421,
      text: expect.stringContaining(path.startsWith("/console") ? "--console-hosts" : "--gateway-hosts"),
    });
});

test("an address that serves only monitoring is checked too", async () => {
  const clientListeners = [{ address: { host: "127.0.0.1", port: 0 }, serves: "monitoring" }] as const;
  const single = await open({ listenClient: undefined, clientListeners, advertiseClient: "http://a.example:1" });
  expect([await statusOf(single, "/livez", "a.example"), await statusOf(single, "/livez", "b.example")]).toEqual([200, 421]);
});

test("IP addresses, localhost, and every name in the options are accepted on all routes", async () => {
  const single = await open({
    advertiseClientUrls: ["http://a.example:1", "https://proxy.example"],
    gateway: { allowedHosts: ["listed.example"] },
    console: { hosts: ["ops.example"] },
  });
  for (const [path, served] of [
    ["/version", 200],
    ["/console", 302],
  ] as const) {
    for (const host of [
      "192.0.2.1:9",
      "[::1]",
      "localhost",
      "db.localhost",
      "a.example",
      "PROXY.example.",
      "listed.example",
      "ops.example",
    ])
      expect(await statusOf(single, path, host), host).toBe(served);
    for (const host of ["localhost.example", "notlocalhost", "127.0.0.1.example", "x.a.example"])
      expect(await statusOf(single, path, host), host).toBe(421);
  }
});

test("a wildcard does not apply to the console", async () => {
  const single = await open({ gateway: { allowedHosts: ["*"] }, console: true });
  expect([await statusOf(single, "/version", "any.example"), await statusOf(single, "/console/", "any.example")]).toEqual([
    200, 421,
  ]);
});

test("a health check without a Host header is served", async () => {
  const socket = connect((await open({})).port, "127.0.0.1");
  socket.write("GET /livez HTTP/1.0\r\n\r\n");
  expect(await text(socket)).toMatch(/^HTTP\/1\.1 200/);
});
