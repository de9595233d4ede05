/** The client's check of cluster IDs, against servers that report what a test tells them to. */
import { expect, test, vi } from "vitest";
import { connect } from "../../src/client/index.js";
import { StatusResponseSchema } from "../../src/protocol/gen/maintenance_pb.js";
import { encode } from "../../src/protocol/rpc.js";
import { frame } from "../server/single.js";
import { GRPC_HEADERS, type Handler, type MockServer, mockServer, refuse, relay, succeed } from "./mock-server.js";

const PATIENT = { timeout: 20_000 };
const QUIET = { debug() {}, info() {}, warn() {}, error() {} };

function memberOf(clusterId: bigint, hasLeader = true): Handler {
  return (stream, headers) => {
    if (!hasLeader && headers["hasleader"] !== undefined) return refuse(14, "etcdserver: no leader")(stream, headers);
    stream.respond(GRPC_HEADERS, { waitForTrailers: true });
    stream.once("wantTrailers", () => stream.sendTrailers({ "grpc-status": "0" }));
    stream.end(frame(encode(StatusResponseSchema, { header: { clusterId }, leader: hasLeader ? 1n : 0n })));
  };
}

async function server(status: Handler): Promise<MockServer & { questions: number }> {
  const mock = Object.assign(await mockServer(succeed), { questions: 0 });
  mock.status = (stream, headers) => {
    mock.questions += 1;
    status(stream, headers);
  };
  return mock;
}

const open = (...servers: MockServer[]) => connect({ endpoints: servers.map(({ address }) => address), logger: QUIET });

test("each connection is asked once, and a single endpoint is not asked", async () => {
  const [first, second, single] = await Promise.all([server(memberOf(1n)), server(memberOf(1n)), server(memberOf(1n))]);
  await using store = open(first, second);
  await using alone = open(single);
  await expect.poll(() => store.revision().then(() => Math.min(first.requests, second.requests)), PATIENT).toBeGreaterThan(1);
  for (let count = 0; count < 50; count += 1) await Promise.all([store.put("a", "1"), alone.put("a", "1")]);
  expect([first.questions, second.questions, single.questions]).toEqual([1, 1, 0]);
});

test("a member of another cluster gets no call, and new calls fail once it has a leader", async () => {
  const [right, leftover] = await Promise.all([server(memberOf(0xan)), server(memberOf(0xbn, false))]);
  await using store = open(right, leftover);
  await expect.poll(() => store.revision().then(() => Math.min(right.requests, leftover.questions)), PATIENT).toBeGreaterThan(2);
  leftover.requests = 0;
  for (let count = 0; count < 10; count += 1) await store.revision();
  leftover.status = memberOf(0xbn);
  await expect
    .poll(() => store.put("a", "1", { timeoutMs: 100 }).catch((error: unknown) => error), PATIENT)
    .toMatchObject({
      code: "unavailable",
      outcome: "not-executed",
      message: expect.stringContaining(`cluster a at ${right.address}; cluster b at ${leftover.address}`),
    });
  expect(leftover.requests).toBe(0);
});

test("a proxy's switch to a restored cluster does not cause a conflict, even just after the old cluster has responded", async () => {
  const [early, late] = await Promise.all([server(memberOf(0xan)), server(refuse(14, "unavailable"))]);
  const warn = vi.fn<() => void>();
  await using store = connect({ endpoints: [early.address, late.address], logger: { ...QUIET, warn } });
  await store.revision({ timeoutMs: PATIENT.timeout });
  for (const each of [early, late]) each.status = memberOf(0xbn);
  late.requests = 0;
  await expect.poll(() => store.revision().then(() => late.requests), PATIENT).toBeGreaterThan(0);
  expect(warn).not.toHaveBeenCalled();
});

test("connections that a load balancer has sent to a leftover member are replaced", async () => {
  const [right, leftover] = await Promise.all([server(memberOf(0xan)), server(memberOf(0xbn, false))]);
  const balancers = await Promise.all([relay(right.port), relay(right.port)]);
  await using store = connect({ endpoints: balancers.map(({ address }) => address), logger: QUIET });
  await expect.poll(() => store.revision().then(() => right.sessions.length), PATIENT).toBe(2);
  for (const balancer of balancers) balancer.target = leftover.port;
  for (const session of right.sessions) session.close();
  await expect.poll(() => store.revision({ timeoutMs: 100 }).catch(String), PATIENT).toMatch(/(belongs to cluster b.*){2}/);
  for (const balancer of balancers) balancer.target = right.port;
  await expect(store.revision()).resolves.toBe(7);
  expect(leftover.requests).toBe(0);
});

test.each<[string, Handler]>([
  ["is not implemented", refuse(12, "unknown method")],
  ["is denied", refuse(7, "etcdserver: permission denied")],
  ["needs a token", refuse(3, "etcdserver: user name is empty")],
  ["fails", refuse(14, "unavailable")],
  ["is not routed", (stream) => stream.respond({ ":status": 404 }, { endStream: true })],
  ["is reset", (stream) => stream.close(2)],
  ["has no ID", memberOf(0n)],
])("endpoints are used if Status %s", async (_what, status) => {
  await using store = open(await server(status), await server(status));
  await expect(store.put("a", "1")).resolves.toBeDefined();
});

test("endpoints are used if each connection serves only one request", async () => {
  const servers = await Promise.all([server(memberOf(1n)), server(memberOf(1n))]);
  for (const each of servers)
    each.status = (stream, headers) => {
      stream.session?.close();
      setImmediate(() => memberOf(1n)(stream, headers));
    };
  await using store = open(...servers);
  await expect(store.revision()).resolves.toBe(7);
});

test("a server that never reports its ID holds up no call to the others", async () => {
  const [right, silent] = await Promise.all([server(memberOf(1n)), server(() => undefined)]);
  await using store = open(right, silent);
  for (let count = 0; count < 4; count += 1) await store.revision({ timeoutMs: 1500 });
  expect(silent.requests).toBe(0);
});
