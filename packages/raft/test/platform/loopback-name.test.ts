/** A node whose own name resolves to loopback. Names and interfaces are faked, and 127.0.0.9 stands for the external address. */
import dns from "node:dns";
import { once } from "node:events";
import { mkdtempSync, rmSync } from "node:fs";
import { connect } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from "vitest";
import { defineMachine, openRaftNode } from "../../src/index.js";
import { isLoopbackByName } from "../../src/platform/tcp/loopback-name.js";
import { TcpTransport } from "../../src/platform/tcp/transport.js";
import { Endpoint, helloOf } from "./tcp-world.js";

const EXTERNAL = "127.0.0.9";

const unresolved = vi.hoisted(() => new Set<string>());

vi.mock("node:os", async (original) => ({
  ...(await original<object>()),
  networkInterfaces: () => ({ eth0: [{ address: "127.0.0.9", internal: false }] }),
}));
vi.mock(import("../../src/platform/tcp/names.js"), async (original) => ({
  ...(await original()),
  async resolveName(name: string) {
    if (unresolved.has(name)) throw new Error("ENOTFOUND");
    return [{ address: name.endsWith("remote.test") ? "elsewhere" : "127.0.1.1", family: 4 }];
  },
}));
// Whatever the code under test believes, its sockets stay on loopback.
vi.mock(import("../../src/platform/tcp/dial.js"), () => ({ dial: ({ port }: { port: number }) => connect(port, "127.0.0.1") }));

// Listeners use this function.
beforeEach(() => {
  const real = dns.lookup as (...all: unknown[]) => void;
  const fake = (name: string, ...rest: unknown[]): void => real(name.endsWith(".test") ? "127.0.0.1" : name, ...rest);
  vi.spyOn(dns, "lookup").mockImplementation(fake);
});
afterEach(() => vi.restoreAllMocks());

async function start(name: string, host: string, insecure = true): Promise<Endpoint> {
  // The mocks do not reach the built transport, which tcp-world.ts imports under `npm test`.
  const endpoint = new Endpoint(helloOf(name), { listen: { host, port: 0 }, insecure }, TcpTransport);
  onTestFinished(() => endpoint.close());
  return await endpoint.start();
}

async function acceptsExternally(port: number | null): Promise<boolean> {
  const socket = connect(port ?? 0, EXTERNAL);
  const [result] = await Promise.allSettled([once(socket, "connect")]);
  socket.destroy();
  return result.status === "fulfilled";
}

/** Other systems have only 127.0.0.1. */
const isLinux = process.platform === "linux";

test.runIf(isLinux).each(["member", "discovered address"])(
  "a remote %s makes the node listen on the external address too",
  async (kind) => {
    const [a, b] = await Promise.all([start("a", "own.test"), start("b", "127.0.0.1")]);
    const { port } = a.transport;
    const address = `remote.test:${b.transport.port}`;
    expect(await acceptsExternally(port)).toBe(false);
    if (kind === "member") a.transport.setPeers([{ name: "b", address }]);
    else a.transport.probe(address, new Uint8Array(), () => undefined);
    await a.until("a warning", () => a.warnings.length > 0);
    expect(a.warnings).toEqual([
      expect.stringMatching(/^own\.test resolves to the loopback address .* also listens on 127\.0\.0\.9/),
    ]);
    b.transport.setPeers([{ name: "a", address: `${EXTERNAL}:${port}` }]);
    await b.connected("a");
    await a.close();
    expect(await acceptsExternally(port)).toBe(false);
  },
);

test.runIf(isLinux).each([
  ["its peers are on loopback too", "own.test", "alias.test"],
  ["it was told to listen on loopback", "127.0.0.1", "remote.test"],
])("the node listens only on loopback if %s", async (_why, host, peerHost) => {
  const [a, b] = await Promise.all([start("a", host), start("b", "127.0.0.1")]);
  a.transport.setPeers([{ name: "b", address: `${peerHost}:${b.transport.port}` }]);
  await a.connected("b");
  expect([await acceptsExternally(a.transport.port), a.warnings]).toEqual([false, []]);
});

test.runIf(isLinux)("the node listens only on loopback, and says so, until the name of a remote member resolves", async () => {
  const [a, b] = await Promise.all([start("a", "own.test"), start("b", "127.0.0.1")]);
  unresolved.add("late-remote.test");
  a.transport.setPeers([{ name: "b", address: `late-remote.test:${b.transport.port}` }]);
  await a.connected("b");
  await a.until("a warning", () => a.warnings.length > 0);
  expect(a.warnings).toEqual([expect.stringContaining("does not resolve, so this node listens only on loopback")]);
  expect(await acceptsExternally(a.transport.port)).toBe(false);
  unresolved.delete("late-remote.test");
  await b.close();
  await a.until("a warning", () => a.warnings.some((warning) => warning.includes("also listens on")));
});

test.runIf(isLinux)("a node without credentials stays on loopback, and says so, if a remote peer appears later", async () => {
  const [a, b] = await Promise.all([start("a", "own.test", false), start("b", "127.0.0.1")]);
  a.transport.setPeers([{ name: "b", address: `remote.test:${b.transport.port}` }]);
  await a.until("a warning", () => a.warnings.length > 0);
  expect(a.warnings).toEqual([expect.stringContaining("would have to listen beyond loopback")]);
  expect(await acceptsExternally(a.transport.port)).toBe(false);
});

test("a node without credentials refuses to add a remote member, and to start with one", async () => {
  const directory = mkdtempSync(join(tmpdir(), "quorate-test-"));
  onTestFinished(() => rmSync(directory, { recursive: true }));
  const [port, other] = await freePorts(2);
  const stateMachine = defineMachine({ version: 1, initial: {}, commands: { nothing() {} } });
  const open = (more = {}) => openRaftNode({ name: "a", cluster: `a=own.test:${port}`, directory, stateMachine, ...more });
  const refusal = { code: "invalidArgument", message: expect.stringMatching(/remote\.test.* cannot reach.*secret.*listenPeer/) };
  const remote = { name: "b", address: `remote.test:${other}` };
  const options = { learner: true, waitFor: "committed" } as const;
  {
    await using node = await open();
    await expect.poll(() => node.readiness().ready).toBe(true);
    await expect(node.membership.add(remote, options)).rejects.toMatchObject(refusal);
    await expect(node.membership.readdress("a", remote.address)).rejects.toMatchObject(refusal);
    await node.membership.add({ name: "c", address: `alias.test:${other}` }, options);
    expect(node.status().members.map(({ name }) => name)).toEqual(["a", "c"]);
  }
  {
    // An explicit address to listen on is not judged, because a sidecar may forward to it.
    await using node = await open({ listenPeer: `own.test:${port}` });
    await expect.poll(() => node.readiness().ready).toBe(true);
    await node.membership.add(remote, options);
  }
  // The remote member is only in the log.
  await expect(open()).rejects.toMatchObject(refusal);
  await (await open({ insecure: true })).close();
});

test.runIf(isLinux)(
  "a node that joins a remote cluster needs credentials, and then listens on the external address",
  async () => {
    const directory = mkdtempSync(join(tmpdir(), "quorate-test-"));
    onTestFinished(() => rmSync(directory, { recursive: true }));
    const [port = 0, other] = await freePorts(2);
    const stateMachine = defineMachine({ version: 1, initial: {}, commands: { nothing() {} } });
    const options = {
      name: "b",
      peerAddress: `own.test:${port}`,
      cluster: `a=remote.test:${other}`,
      directory,
      stateMachine,
    };
    for (const join of [{}, { join: true }])
      await expect(openRaftNode({ ...options, ...join })).rejects.toThrow(/remote\.test.* cannot reach.*secret/);
    await using _node = await openRaftNode({ ...options, secret: "0123456789abcdef".repeat(2) });
    await expect.poll(() => acceptsExternally(port)).toBe(true);
  },
);

test("aliases of localhost select loopback", () => {
  const names = ["localhost", "LOCALHOST.", "a.localhost", "localhost.localdomain", "ip6-localhost", "notlocalhost"];
  expect(names.filter((name) => isLoopbackByName(name, "::1"))).toEqual(["notlocalhost"]);
});
