/** The names that all entry points share, and the structured errors about options. */
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";
import { defineMachine, openRaftHost, openRaftNode, openReplica, RaftError } from "../../src/index.js";

const folder = mkdtempSync(join(tmpdir(), "quorate-names-"));
afterAll(() => rmSync(folder, { recursive: true }));

const stateMachine = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => ++state.count } });
let directories = 0;

async function base() {
  const [port] = await freePorts(1);
  const address = `127.0.0.1:${port}`;
  return { address, options: { directory: join(folder, String(directories++)), cluster: `a=${address}`, stateMachine } };
}

async function errorOf(opening: Promise<unknown>): Promise<RaftError> {
  const error = await opening.then(
    () => null,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(RaftError);
  return error as RaftError;
}

test("a directory that was created with the original option names opens with the shared option names", async () => {
  const { address, options } = await base();
  const first = await openRaftNode({ ...options, id: "a", cluster: [{ name: "a", address }] });
  const { clusterId } = first.status();
  await first.close();
  await using second = await openRaftNode({ ...options, name: "a", peerAddress: address, listenPeer: address });
  expect(second.status()).toMatchObject({ id: "a", clusterId });
});

test("an option and its alias must not differ", async () => {
  const { options } = await base();
  expect(await errorOf(openRaftNode({ ...options, id: "a", name: "b" }))).toMatchObject({ reason: "conflictingOptions" });
  await using node = await openRaftNode({ ...options, id: "a", name: "a" });
  expect(node.status().id).toBe("a");
});

test.each([{ clusterToken: "blue" }, { leases: true }])("%j must not be inherited", async (inherited) => {
  const options = Object.assign(Object.create(inherited) as object, (await base()).options, { name: "a" });
  expect((await errorOf(openRaftNode(options))).message).toContain("is part of the cluster's identity");
});

test("inherited options survive the translation", async () => {
  const options = Object.assign(Object.create({ secret: "short" }) as object, (await base()).options, { name: "a" });
  expect(await errorOf(openRaftNode(options))).toMatchObject({ option: "secret" });
});

test.each([
  [{ id: "" }, { reason: "invalidValue", option: "id", value: "" }, /^id is ""/],
  [{ name: "" }, { reason: "invalidValue", option: "name", value: "" }, /^name is ""/],
  [{ id: "d" }, { option: "id" }, /needs address,/],
  [{ name: "d" }, { option: "name" }, /needs peerAddress,/],
  [{ name: "a", listenPeer: "x" }, { option: "listenPeer", value: "x" }, /^listenPeer is "x"/],
  [{ name: "a", listenAddress: "x" }, { option: "listenAddress" }, /^listenAddress is "x"/],
  [{ name: "a", peerTls: {} }, { reason: "missingOption", option: "peerTls.certFile" }, /^peerTls\.certFile is missing/],
  [{ name: "a", peerTls: {}, secret: "x" }, { reason: "conflictingOptions", option: "secret" }, /^secret and peerTls are/],
  [{ name: "a", cluster: "a" }, { option: "cluster", value: "a" }, /^cluster contains "a": write each member as name=host:port/],
  [{ name: "a", cluster: "a=h" }, { option: "cluster", value: "h" }, /^cluster: address of a is "h"/],
  [{ name: "a", prioritiy: 2 }, { reason: "unknownOption", option: "prioritiy" }, /did you mean priority/],
])("the error for %j names the option as the caller does", async (more, subject, message) => {
  const options = { ...(await base()).options, ...more } as never;
  for (const opening of [() => openRaftNode(options), () => openRaftHost(options)])
    expect(await errorOf(opening())).toMatchObject({ ...subject, message: expect.stringMatching(message) });
});

test("a replica accepts the shared option names", async () => {
  const { cluster: _cluster, ...options } = (await base()).options;
  const error = await errorOf(openReplica({ ...options, discover: "127.0.0.1:1", insecure: true, peerAddress: "0.0.0.0:1" }));
  expect(error).toMatchObject({ option: "peerAddress", message: expect.stringMatching(/^peerAddress is .*; listenPeer may/) });
});

test("messageWith renames every option, but no value that resembles one", async () => {
  const { options } = await base();
  const rename = (option: string): string => `<${option}>`;
  const timing = await errorOf(openRaftNode({ ...options, name: "a", heartbeatIntervalMs: 900 }));
  expect(timing.messageWith(rename)).toMatch(/^<heartbeatIntervalMs> is 900: .* half of <electionTimeoutMs> \(1000\)/);
  const address = await errorOf(openRaftNode({ ...options, name: "a", listenPeer: "clusterToken" }));
  expect(address.messageWith(rename)).toMatch(/^<listenPeer> is "clusterToken"/);
});

test("an error does not carry the secret", async () => {
  const error = await errorOf(openRaftNode({ ...(await base()).options, name: "a", secret: "too short" }));
  expect(error).not.toHaveProperty("value");
});

test("a locked directory and another cluster's directory have their own reasons", async () => {
  const { options } = await base();
  const node = await openRaftNode({ ...options, name: "a" });
  const { clusterId } = node.status();
  const locked = await errorOf(openRaftNode({ ...options, name: "a" }));
  await node.close();
  expect(locked).toMatchObject({ code: "dataDirectory", reason: "directoryLocked" });
  const foreign = await errorOf(openRaftNode({ ...options, name: "a", clusterToken: "other" }));
  expect(foreign).toMatchObject({ code: "dataDirectory", reason: "otherCluster", value: clusterId });
});
