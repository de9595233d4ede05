/** `connect`: rejected endpoints and options, and the errors when no server responds. */
import { createServer as createHttp2Server, type ServerHttp2Stream } from "node:http2";
import { createServer } from "node:net";
import { freePorts } from "@quorate/test-support";
import { connect } from "quorate";
import { expect, onTestFinished, test, vi } from "vitest";
import { Calls } from "../../src/client/calls/calls.js";
import { CallCode, CallError } from "../../src/client/transport/channel.js";
import { openSingle } from "../server/single.js";

test.each<[unknown, string]>([
  [undefined, "connect was given no options"],
  [{}, "connect needs endpoints"],
  [{ endpoints: [] }, "connect needs endpoints"],
  [{ endpoints: "localhost" }, 'the endpoint is "localhost": write it as host:port'],
  [{ endpoints: "10.0.0.1:2379,10.0.0.2:99999" }, 'the endpoint is "10.0.0.2:99999"'],
  [
    { endpoints: "10.0.0.1:2379", tls: { trustedCaFile: "/nowhere" } },
    'tls.trustedCaFile is "/nowhere", which cannot be read: there is no such file',
  ],
  [{ endpoints: "10.0.0.1:2379", tls: { certFile: "a.crt" } }, "tls.certFile is given without tls.keyFile"],
])("%j is refused", (options, sentence) => {
  expect(() => connect(options as { endpoints: string })).toThrow(
    expect.objectContaining({ code: "invalidArgument", message: expect.stringContaining(sentence) }),
  );
});

test("servers that are down or stalled are skipped", async () => {
  const server = await openSingle();
  const [nobody = 0] = await freePorts(1);
  // This server accepts connections, but never responds.
  const silent = createServer();
  await new Promise<void>((resolve) => silent.listen(0, "127.0.0.1", resolve));
  const { port } = silent.address() as { port: number };
  const store = connect({ endpoints: [nobody, port, server.port].map((each) => `127.0.0.1:${each}`) });
  for (let value = 0; value < 10; value += 1) await store.put("a", String(value));
  expect(await store.entry("a")).toMatchObject({ value: "9", version: 10 });
  await store.close();
  silent.close();
  await server.close();
});

test("if no server responds, the error names each one, and says that nothing was executed", async () => {
  const ports = await freePorts(2);
  const store = connect({ endpoints: ports.map((port) => `http://127.0.0.1:${port}`) });
  // Long enough to try both on a busy machine.
  await expect(store.put("a", "1", { timeoutMs: 3000 })).rejects.toMatchObject({
    code: "unavailable",
    message: expect.stringMatching(new RegExp(`${ports[0]}: connection refused.*${ports[1]}: connection refused`)),
    outcome: "not-executed",
    retry: "now",
  });
  await store.close();
  await expect(store.get("a")).rejects.toMatchObject({ code: "closed" });
});

test("an attempt that had no time left does not hide why the others failed", async () => {
  // Time passes only in the third attempt.
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  let attempts = 0;
  const unary = async (): Promise<Uint8Array> => {
    attempts += 1;
    if (attempts < 3) throw new CallError(CallCode.UNAVAILABLE, "connection refused", false);
    clock.mockReturnValue(150);
    throw new CallError(CallCode.DEADLINE_EXCEEDED, "no response within 1 ms", false);
  };
  const calls = new Calls({ unary, stream: () => expect.unreachable(), close() {} });
  const put = calls.call("/etcdserverpb.KV/Put", new Uint8Array(0), "write", { timeoutMs: 150 });
  await expect(put).rejects.toMatchObject({ message: "connection refused", outcome: "not-executed" });
  expect(attempts).toBe(3);
});

test.each([
  [504, { code: "timeout", outcome: "unknown" }],
  [404, { code: "refused", outcome: "unknown" }],
])("a write that gets HTTP status %d from a proxy is sent once, and the error has the correct outcome", async (status, error) => {
  let requests = 0;
  const proxy = createHttp2Server();
  proxy.on("stream", (stream: ServerHttp2Stream, headers) => {
    if (headers[":path"] === "/etcdserverpb.KV/Put") requests += 1;
    stream.respond({ ":status": status }, { endStream: true });
  });
  await new Promise<void>((resolve) => proxy.listen(0, "127.0.0.1", resolve));
  const { port } = proxy.address() as { port: number };
  const store = connect({ endpoints: `127.0.0.1:${port}` });
  await expect(store.put("a", "1")).rejects.toMatchObject({
    ...error,
    message: expect.stringContaining(`HTTP status ${status}`),
  });
  expect(requests).toBe(1);
  await store.close();
  proxy.close();
});
