/** How a member assembles the state of the cluster from the other members' reports. */
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import type { IncomingMessage } from "node:http";
import { request } from "node:https";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { RaftError } from "@quorate/raft";
import { CertificateFolder, freePorts, present, until } from "@quorate/test-support";
import { expect, onTestFinished, test } from "vitest";
import { NO_LEADER } from "../../../src/api/errors.js";
import { actionError } from "../../../src/server/console/actions.js";
import { HISTORY_SECONDS, SampleHistory } from "../../../src/server/console/samples.js";
import type { ClusterState } from "../../../src/server/console/wire.js";
import { openServer, type QuorateServer, type ServerOptions } from "../../../src/server/index.js";
import { statusFor } from "../../../src/transport/grpc/status.js";
import { httpStatusOf } from "../../../src/transport/http/route.js";
import { base64, openWithStore, post, query } from "./calls.js";

const portOf = (server: QuorateServer | undefined): number => Number(server?.clientAddress.split(":")[1]);

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), "quorate-console-"));
  onTestFinished(() => rmSync(directory, { recursive: true, force: true }));
  return directory;
}

async function open(options: ServerOptions): Promise<QuorateServer> {
  const server = await openServer(
    { listenClient: "127.0.0.1:0", electionTimeoutMs: 2000, heartbeatIntervalMs: 40, segmentBytes: 1024 * 1024, ...options },
    { warn: () => undefined },
  );
  onTestFinished(() => server.close({ leave: false }));
  return server;
}

async function openThree(optionsOf: (name: string) => Partial<ServerOptions>): Promise<QuorateServer[]> {
  const cluster = (await freePorts(3)).map((port, index) => ({ name: "abc".charAt(index), address: `127.0.0.1:${port}` }));
  return await Promise.all(
    cluster.map(({ name }) => open({ name, cluster, directory: temporaryDirectory(), ...optionsOf(name) })),
  );
}

async function stateWhen(read: () => Promise<ClusterState>, holds: (state: ClusterState) => boolean): Promise<ClusterState> {
  let state = await read();
  await until(
    async () => {
      state = await read();
      return holds(state);
    },
    () => `another state than ${JSON.stringify(state)}`,
    undefined,
    100,
  );
  return state;
}

test("a member without a console is still up, and the console works without a quorum", async () => {
  const [a, b, c] = await openThree((name) => ({ console: name !== "c" && { actions: true } }));
  const read = () => query(portOf(a), "cluster", { seconds: 10 });
  await stateWhen(read, ({ leader }) => leader !== null);
  expect((await post(portOf(a), "transfer", { name: "b" })).status).toBe(200);
  const state = await stateWhen(
    read,
    ({ leader, members: [, ofB, ofC] }) =>
      leader === "b" && (ofB?.samples.length ?? 0) > 0 && ofC?.lag === 0 && ofC.noDetails === "its console is not enabled",
  );
  expect(state.members).toMatchObject([
    { name: "a", up: true, details: { role: "follower", leader: "b" } },
    { name: "b", up: true, details: { role: "leader", syncMs: expect.any(Number) }, roundTripMs: expect.any(Number) },
    { name: "c", up: true, details: null, lastContactMs: expect.any(Number) },
  ]);

  await Promise.all([b?.close(), c?.close()]);
  const alone = await stateWhen(read, ({ leader, members }) => leader === null && members.filter(({ up }) => up).length === 1);
  expect(alone.members[0]?.disconnectedFrom).toEqual(["b", "c"]);
  expect((await query(portOf(a), "keys", { prefix: "", from: null, through: null })).count).toBe(0);
  expect((await query(portOf(a), "holders", { filter: "" })).locks.total).toBe(0);
});

test("a refused change of members has a reason and a remedy, and a write that may take effect is not called refused", async () => {
  const [a, b, c] = await openThree(() => ({ console: { actions: true } }));
  const read = () => query(portOf(a), "cluster", { seconds: 0 });
  await stateWhen(read, ({ leader, members }) => leader !== null && members.every(({ up }) => up));
  await post(portOf(a), "transfer", { name: "a" });
  const { members } = await stateWhen(read, ({ leader }) => leader === "a");
  const refused = async (name: string, request: object, text: RegExp): Promise<void> =>
    expect(await post(portOf(a), name, request)).toMatchObject({ status: 400, text: expect.stringMatching(text) });
  await refused("add-member", { address: "nowhere", learner: false }, /is "nowhere": write a host and a port/);
  await refused("add-member", { address: "d=127.0.0.1:1", learner: false }, /is "d=127.0.0.1:1": write a host and a port/);
  await refused("add-member", { address: "https://127.0.0.1:1", learner: false }, /asks for TLS/);
  await refused("add-member", { address: members[1]?.address, learner: false }, /already has the address 127.*: choose another/);
  await refused("remove-member", { id: "1" }, /already been removed/);

  const [first, second] = (await freePorts(2)).map((port) => `127.0.0.1:${port}`);
  expect((await post(portOf(a), "add-member", { address: first, learner: false })).status).toBe(200);
  await refused(
    "add-member",
    { address: second, learner: false },
    new RegExp(`waiting for ${first}: start that member, or remove it`),
  );

  await c?.close({ leave: false });
  await stateWhen(read, (state) => state.members.some(({ name, up }) => name === "c" && !up));
  await refused("remove-member", { id: members[1]?.id }, /without b, only 1 of 2 voters would be up.*restart or remove c/);

  // The leader appends the write, and then loses its quorum.
  await b?.close({ leave: false });
  const put = await post(portOf(a), "put", { key: base64("k"), value: "", modRevision: 0 });
  expect(put).toMatchObject({ status: 503, text: expect.stringContaining("request timed out") });
});

test.each([
  [new RaftError("transferFailed", "it took too long", { outcome: "unknown", retry: "now" }), 503],
  [new RaftError("notVoter", "d is a learner", { outcome: "not-executed", retry: "never" }), 400],
  [NO_LEADER, 400],
])("an action that ends with %s has the status %i", (error, status) => {
  expect(httpStatusOf(statusFor(actionError(error)))).toBe(status);
});

test("members exchange reports when client certificates are required", async () => {
  const folder = new CertificateFolder();
  onTestFinished(() => rmSync(folder.path, { recursive: true, force: true }));
  const authority = folder.authority("ca");
  const [a] = await openThree((name) => ({ console: true, clientTls: authority.issue(name) }));
  const { certFile, keyFile } = authority.issue("operator");
  const ask = (identity: object) =>
    new Promise<IncomingMessage>((resolve, reject) => {
      const options = {
        ...identity,
        ca: readFileSync(authority.certFile),
        method: "POST",
        headers: { "content-type": "application/json" },
      };
      request(`https://${a?.clientAddress}/console/api/cluster`, options, resolve).on("error", reject).end('{"seconds":0}');
    });
  await expect(ask({})).rejects.toMatchObject({ code: "ECONNRESET" });
  const read = async () => (await json(await ask({ cert: readFileSync(certFile), key: readFileSync(keyFile) }))) as ClusterState;
  const { members } = await stateWhen(read, (state) => state.members.every(({ details }) => details !== null));
  expect(members).toHaveLength(3);
});

test("before bootstrap, the console lists the members that are expected", async () => {
  const { port } = await openWithStore(false, { console: true });
  expect((await query(port, "cluster", { seconds: 0 })).members).toMatchObject([
    { name: "a", up: true, details: { state: "founding" } },
    { name: "other0", up: false },
    { name: "other1", up: false },
  ]);
});

test("a replica that is still looking for its cluster says what it is waiting for", async () => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`);
  const peerAddress = present(addresses[0], "address");
  const server = await open({
    directory: temporaryDirectory(),
    discover: addresses.join(),
    peerAddress,
    insecure: true,
    console: true,
  });
  const state = await query(portOf(server), "cluster", { seconds: 0 });
  expect(state).toMatchObject({ servedBy: null, usesDiscovery: true, members: [], notReady: expect.any(String) });
  expect((await post(portOf(server), "holders", { filter: "" })).status).toBe(503);
});

test("the history is bounded, and stays in order when the clock is set back", () => {
  const history = new SampleHistory();
  const now = Math.round(Date.now() / 1000);
  const add = (time: number): void =>
    history.add({ time, term: 1, appliedPerSecond: 0, syncMs: null, memoryBytes: 0, dataBytes: 0 });
  for (let age = 2 * HISTORY_SECONDS; age >= 0; age -= 1) add(now - age);
  expect(history.latest(Number.POSITIVE_INFINITY)).toHaveLength(HISTORY_SECONDS);
  add(now - HISTORY_SECONDS + 2);
  expect(history.latest(Number.POSITIVE_INFINITY).map(({ time }) => now - time)).toEqual([
    HISTORY_SECONDS - 1,
    HISTORY_SECONDS - 2,
  ]);
});
