/** Who may use the console, and what a read-only console refuses. */
import { expect, test } from "vitest";
import { withCheck } from "../../../src/api/index.js";
import { openStore } from "../../../src/embedded/index.js";
import type { CallContext, QuorateServer } from "../../../src/server/index.js";
import { GrpcCode, GrpcError } from "../../../src/transport/grpc/status.js";
import { base64, openWithStore, post, send } from "./calls.js";

const PUT = { key: base64("k"), value: base64("v"), modRevision: 0 };
const QUERIES = [
  "cluster",
  "member",
  "keys",
  "previous-keys",
  "history",
  "holders",
  "jobs",
  "job",
  "job-problems",
  "login",
  "viewer",
].map((name) => `/console/api/${name}`);

function consolePaths({ endpoints }: QuorateServer, method: string): string[] {
  return endpoints.flatMap((each) =>
    each.kind === "http" && each.method === method && each.path.startsWith("/console") ? each.path : [],
  );
}

test("the console is off by default", async () => {
  const { port, server } = await openWithStore();
  expect((await send(port, "/console/")).status).toBe(404);
  expect(consolePaths(server, "POST")).toEqual([]);
});

test("a read-only console refuses every call that is not a known query", async () => {
  const { port, server, store } = await openWithStore(true, { console: true });
  const actions = consolePaths(server, "POST").filter((path) => !QUERIES.includes(path));
  expect(actions).toContain("/console/api/backup");
  for (const path of actions)
    expect(await send(port, path, JSON.stringify(PUT))).toMatchObject({
      status: 403,
      text: expect.stringContaining("--console-actions"),
    });
  expect(await store.get("k")).toBeUndefined();
});

test("every route rejects a foreign Host, even with a matching Origin", async () => {
  const { port, server, store } = await openWithStore(true, { console: { actions: true } });
  const rebound = { host: `rebound.example:${port}`, origin: `http://rebound.example:${port}` };
  const refusal = { status: 421, text: expect.stringContaining("--console-hosts") };
  for (const path of consolePaths(server, "GET")) expect(await send(port, path, undefined, rebound)).toMatchObject(refusal);
  for (const path of consolePaths(server, "POST"))
    expect(await send(port, path, JSON.stringify(PUT), rebound)).toMatchObject(refusal);
  expect(await store.get("k")).toBeUndefined();
});

test("only IP addresses, localhost, the advertised host and listed names are accepted as Host", async () => {
  const { port } = await openWithStore(true, { console: { hosts: ["Ops.example"] }, advertiseClient: "http://a.example:1" });
  const statusFor = async (host: string) => [host, (await post(port, "cluster", { seconds: 0 }, { host })).status];
  for (const host of ["127.0.0.1:9", "[::1]:9", "192.0.2.1", "LOCALHOST:9", "ops.example", "ops.example.:9", "a.example:1"])
    expect(await statusFor(host)).toEqual([host, 200]);
  for (const host of ["127.0.0.1.example", "localhost.example", "x.ops.example", "x@127.0.0.1", "127.0.0.1:9@x", "[x]", "."])
    expect(await statusFor(host)).toEqual([host, 421]);
});

test("every call rejects cross-site requests", async () => {
  const { port, server, store } = await openWithStore(true, { console: { actions: true } });
  const foreign = [
    { origin: "https://other.example" },
    { origin: `http://127.0.0.1:${port + 1}` },
    { origin: "null" },
    { "sec-fetch-site": "same-site" },
    { "content-type": "text/plain" },
    { "content-type": "application/x-www-form-urlencoded" },
  ];
  for (const path of consolePaths(server, "POST")) {
    for (const headers of foreign)
      expect([path, headers, (await send(port, path, JSON.stringify(PUT), headers)).status]).toEqual([path, headers, 403]);
    expect((await send(port, path)).status).toBe(405);
  }
  expect(await store.get("k")).toBeUndefined();
  const own = await post(port, "put", PUT, { origin: `http://127.0.0.1:${port}`, "sec-fetch-site": "same-origin" });
  expect(own.headers).toMatchObject({ "cache-control": "no-store", "x-content-type-options": "nosniff" });
  expect(own.headers).not.toHaveProperty("access-control-allow-origin");
  expect(await store.get("k")).toBe("v");
});

test("an interceptor sees the console's inner calls, with the caller of the HTTP request", async () => {
  const deny = ({ path, caller, metadata }: CallContext): void => {
    if (!path.startsWith("/console"))
      throw new GrpcError(GrpcCode.UNAUTHENTICATED, `${path} ${caller.transport} ${String(metadata["authorization"])}`);
  };
  const { port } = await openWithStore(
    true,
    { console: { actions: true } },
    { interceptors: [(endpoint) => withCheck(endpoint, deny)] },
  );
  const calls = [
    ["keys", { prefix: "", from: null, through: null }, "KV/Range"],
    ["history", { key: PUT.key, revision: 0, known: null }, "KV/Range"],
    ["jobs", { filter: "" }, "KV/Range"],
    ["put", PUT, "KV/Txn"],
    ["delete", PUT, "KV/Txn"],
    ["add-member", { address: "127.0.0.1:1", learner: true }, "Cluster/MemberAdd"],
    ["promote-member", { id: "1" }, "Cluster/MemberPromote"],
    ["remove-member", { id: "1" }, "Cluster/MemberRemove"],
    ["disarm", { memberId: "0", type: "NOSPACE" }, "Maintenance/Alarm"],
    ["backup", {}, "Maintenance/Snapshot"],
  ] as const;
  for (const [name, body, method] of calls)
    expect(await post(port, name, body, { authorization: "t" })).toMatchObject({
      status: 401,
      text: `/etcdserverpb.${method} http t\n`,
    });
});

test("malformed requests get an explanation", async () => {
  const { port } = await openWithStore(true, { console: { actions: true } });
  const refusal = (text: string) => ({ status: 400, text: expect.stringContaining(text) });
  expect(await send(port, "/console/api/put", "{")).toMatchObject(refusal("not JSON"));
  expect(await post(port, "put", { ...PUT, key: "?" })).toMatchObject(refusal("key"));
  expect(await post(port, "put", { ...PUT, key: "" })).toMatchObject(refusal("key is not provided"));
  expect(await post(port, "put", { ...PUT, value: "A".repeat(3_000_000) })).toMatchObject(refusal("too large"));
  expect(await post(port, "cluster", { seconds: 301 })).toMatchObject(refusal("seconds"));
  expect(await post(port, "process", { action: "kill", name: "a" })).toMatchObject(refusal("quorate dev"));
});

test("openStore needs a client port for the console", async () => {
  await expect(openStore({ directory: "never-created", console: true })).rejects.toThrow("listenClient");
});
