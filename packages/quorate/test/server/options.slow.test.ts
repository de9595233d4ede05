/** The validation of the server's options, and the options that only `quorate etcd` used to have. */
import { join } from "node:path";
import { freePorts, Processes } from "@quorate/test-support";
import { afterEach, expect, test, vi } from "vitest";
import { connect, openServer, openStore, type ServerOptions } from "../../src/index.js";
import { checkServerOptions } from "../../src/server/index.js";

const processes = new Processes();
afterEach(async () => {
  vi.restoreAllMocks();
  await processes.endAll();
});

const BASE = { name: "a", cluster: "a=127.0.0.1:2380", directory: "never-created" };
const LISTENERS = [{ address: { host: "127.0.0.1", port: 0 } }];
const SECRET = "0123456789abcdef".repeat(2);

test.each<[object, object, string]>([
  [{ maxConnections: 0 }, { reason: "invalidValue", option: "maxConnections", value: 0 }, "it must be a whole number from 1"],
  [{ cluster: "a" }, { option: "cluster" }, "write each member as name=host:port"],
  [{ console: "yes" }, { option: "console" }, 'console is "yes"'],
  [{ console: { action: true } }, { reason: "unknownOption" }, "did you mean actions"],
  [{ console: { actions: 1 } }, { option: "console.actions" }, "console.actions is 1"],
  [{ console: { hosts: "a.example" } }, { option: "console.hosts" }, "it must be a list"],
  [{ console: { hosts: ["https://a.example"] } }, { option: "console.hosts" }, "without a scheme or port"],
  [{ gateway: { allowedOrigins: ["null"] } }, { option: "gateway.allowedOrigins" }, 'contains "null"'],
  [{ gateway: { allowedHosts: ["*.internal"] } }, { option: "gateway.allowedHosts" }, 'contains "*.internal"'],
  [{ auth: { bcryptCost: 3 } }, { option: "auth.bcryptCost" }, "auth.bcryptCost is 3"],
  [{ auth: { tokenTtlMs: 0 } }, { option: "auth.tokenTtlMs" }, "auth.tokenTtlMs is 0"],
  [{ peerAutoTls: true, secret: SECRET }, { reason: "conflictingOptions", option: "secret" }, "remove peerAutoTls"],
  [{ clientListeners: LISTENERS }, { reason: "missingOption", option: "advertiseClient" }, "with clientListeners, set it"],
  [{ clientListeners: LISTENERS, listenClient: "h:1" }, { reason: "conflictingOptions" }, "are both set"],
  [{ maxRequestBytes: 2 ** 25, memoryBytes: 2 ** 28 }, { option: "maxRequestBytes" }, "this member's memory allows at most"],
])("%j is rejected", (options, subject, message) => {
  expect(() => checkServerOptions({ ...BASE, ...options })).toThrow(
    expect.objectContaining({ ...subject, message: expect.stringContaining(message) }),
  );
});

async function optionsOf(more: object): Promise<ServerOptions> {
  const [port] = await freePorts(1);
  return { name: "a", cluster: `a=127.0.0.1:${port}`, directory: processes.folder(), ...more };
}

test("a server takes cluster as a string, and serves clients on several listeners", async () => {
  const [first, second] = await freePorts(2);
  const clientListeners = [
    { address: { host: "127.0.0.1", port: first } },
    { address: { host: "127.0.0.1", port: second }, serves: "monitoring" },
  ];
  await using server = await openServer(await optionsOf({ clientListeners, advertiseClientUrls: [`http://127.0.0.1:${first}`] }));
  await server.ready;
  await using store = connect({ endpoints: [server.clientAddress] });
  await store.put("key", "value");
  expect((await fetch(`http://127.0.0.1:${second}/health`)).status).toBe(200);
  expect((await fetch(`http://127.0.0.1:${second}/version`)).status).toBe(404);
});

test.each([{ id: "a" }, { maxSessions: 5 }])("%j is refused, because only the library has that option", async (own) => {
  await expect(openServer(await optionsOf(own as object))).rejects.toMatchObject({ reason: "unknownOption" });
});

test("a memory budget that is too small for the node is reported as such", async () => {
  const opening = openServer(await optionsOf({ listenClient: "127.0.0.1:0", memoryBytes: 100_000 }));
  await expect(opening).rejects.toMatchObject({ option: "memoryBytes", value: 100_000 });
});

test.each([false, true])("an embedded store honors maxRequestBytes, with thread: %s", async (thread) => {
  await using store = await openStore({ directory: processes.folder(), thread, maxRequestBytes: 4 * 2 ** 20 });
  await store.put("key", "x".repeat(3 * 2 ** 20));
  expect(await store.get("key")).toHaveLength(3 * 2 ** 20);
});

test.each([false, true])("a locked directory has its own reason, with thread: %s", async (thread) => {
  const directory = join(processes.folder(), "data");
  await using _owner = await openStore({ directory });
  await expect(openStore({ directory, thread })).rejects.toMatchObject({
    code: "dataDirectory",
    reason: "directoryLocked",
    message: expect.stringContaining("pass shared: true"),
  });
});
