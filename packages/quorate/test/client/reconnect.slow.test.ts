/** The client fails over from connections and members that cannot serve it. */
import dns from "node:dns";
import { type ClientHttp2Session, connect as connectHttp2, type ServerHttp2Session } from "node:http2";
import { connect } from "quorate";
import { expect, onTestFinished, test, vi } from "vitest";
import { CallCode, Endpoint, RemoteChannel, Store, text } from "../../src/client/index.js";
import { openSingle } from "../server/single.js";
import { type Handler, mockServer, refuse, relay, succeed } from "./mock-server.js";

const NO_LEADER = refuse(CallCode.UNAVAILABLE, "etcdserver: no leader");
/** Serves only calls that do not require a leader. */
const partitioned: Handler = (stream, headers) => (headers["hasleader"] === "true" ? NO_LEADER : succeed)(stream, headers);

test("behind one address, the client leaves a member without a leader, even while stale reads succeed there", async () => {
  const [stuck, healthy] = [await mockServer(partitioned), await mockServer(succeed)];
  const balancer = await relay(stuck.port);
  await using store = connect({ endpoints: balancer.address });
  await store.get("a", { stale: true });
  balancer.target = healthy.port;
  let isWritten = false;
  const write = store.put("a", "1", { timeoutMs: 60_000 }).finally(() => {
    isWritten = true;
  });
  while (!isWritten) await store.get("a", { stale: true });
  expect(await write).toBe(7);
});

test.skipIf(process.platform !== "linux")("the client tries the other DNS records of a host name", async () => {
  const stuck = await mockServer(partitioned);
  await mockServer(succeed, "127.0.0.2", stuck.port);
  const records = ["127.0.0.1", "127.0.0.2"].map((address) => ({ address, family: 4 }));
  const resolve = (_name: string, _options: unknown, callback: (error: null, found: typeof records) => void): void =>
    void setImmediate(callback, null, records);
  const lookup = vi.spyOn(dns, "lookup").mockImplementation(resolve as never);
  onTestFinished(() => lookup.mockRestore());
  await using store = connect({ endpoints: `members.test:${stuck.port}` });
  expect(await store.put("a", "1", { timeoutMs: 60_000 })).toBe(7);
  expect(stuck.requests).toBeGreaterThan(0);
});

test("the client reports a slow lookup, does not repeat it, and uses its late answer", async () => {
  const server = await mockServer(succeed);
  const lookup = vi.spyOn(dns, "lookup").mockImplementation(() => undefined);
  onTestFinished(() => lookup.mockRestore());
  const endpoint = new Endpoint(`slow.test:${server.port}`, { connectTimeoutMs: 300 });
  onTestFinished(() => endpoint.close());
  for (let dial = 0; dial < 2; dial += 1)
    await expect(endpoint.connect({ skipsBackoff: true })).rejects.toThrow("the DNS lookup of slow.test did not finish");
  expect(lookup).toHaveBeenCalledOnce();
  const answer = lookup.mock.calls[0]?.at(-1) as (error: null, records: unknown) => void;
  answer(null, [{ address: "127.0.0.1", family: 4 }]);
  await using store = connect({ endpoints: endpoint.address });
  expect(await store.put("a", "1", { timeoutMs: 20_000 })).toBe(7);
});

test("a brief election causes no redial", async () => {
  const server = await mockServer((stream, headers) => (server.requests === 1 ? NO_LEADER : succeed)(stream, headers));
  await using store = connect({ endpoints: server.address });
  await store.put("a", "1");
  expect(server.sessions).toHaveLength(1);
});

test("a learner is avoided", async () => {
  const learner = await mockServer(refuse(CallCode.FAILED_PRECONDITION, "etcdserver: rpc not supported for learner"));
  const voter = await mockServer(succeed);
  await using store = connect({ endpoints: [learner.address, voter.address] });
  await expect
    .poll(async () => (await store.put("a", "1")) && learner.requests, { timeout: 30_000, interval: 5 })
    .toBeGreaterThan(0);
  // The clock is frozen, so the learner is not due for another try however slow the machine is.
  const clock = vi.spyOn(performance, "now").mockReturnValue(0);
  onTestFinished(() => clock.mockRestore());
  const before = learner.requests;
  for (let round = 0; round < 20; round += 1) await store.put("a", "1");
  expect(learner.requests).toBe(before);
});

test("the client reconnects when the stream IDs of a connection run out", async () => {
  const server = await mockServer(succeed);
  const sample = connectHttp2(`http://${server.address}`).on("error", () => undefined);
  const request = vi.spyOn(Object.getPrototypeOf(sample) as ClientHttp2Session, "request");
  onTestFinished(() => request.mockRestore());
  sample.destroy();
  await using store = connect({ endpoints: server.address });
  await store.put("a", "1");
  (request.mock.contexts[0] as { setNextStreamID(id: number): void }).setNextStreamID(2 ** 31 - 5);
  for (let round = 0; round < 6; round += 1) expect(await store.put("a", "1")).toBe(7);
  expect(new Set(request.mock.contexts).size).toBe(2);
});

test("after GOAWAY, a write in flight finishes and a watch moves to a new connection", async () => {
  let finish = (): void => undefined;
  const paths: string[] = [];
  const server = await mockServer((stream, headers) => {
    paths.push(`${server.sessions.indexOf(stream.session as ServerHttp2Session)} ${headers[":path"]?.split("/").at(-1)}`);
    if (headers[":path"]?.endsWith("Put") !== true) return;
    stream.session?.goaway(0, stream.id);
    finish = () => succeed(stream, headers);
  });
  await using store = connect({ endpoints: server.address });
  void store.watch("a", { after: 1 }).next();
  await expect.poll(() => paths, { timeout: 30_000 }).toEqual(["0 Watch"]);
  const write = store.put("a", "1", { timeoutMs: 60_000 });
  await expect.poll(() => paths, { timeout: 30_000 }).toEqual(["0 Watch", "0 Put", "1 Watch"]);
  finish();
  expect(await write).toBe(7);
});

/** Intervals are the connection's own clock for silence. Sockets and all other timers stay real. */
function fakeIntervals(): void {
  vi.useFakeTimers({ toFake: ["setInterval", "clearInterval"] });
  onTestFinished(() => void vi.useRealTimers());
}

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

async function advanceUntil<T>(pending: Promise<T>): Promise<T> {
  let isSettled = false;
  const settled = pending.finally(() => {
    isSettled = true;
  });
  for (let ms = 0; !isSettled && ms < 60_000; ms += 500) {
    vi.advanceTimersByTime(500);
    await turn();
  }
  return settled;
}

const FOREVER = { timeoutMs: Number.POSITIVE_INFINITY };

test("a server that freezes with writes pending fails them, and does not crash the process", async () => {
  fakeIntervals();
  const server = await mockServer(succeed);
  const front = await relay(server.port);
  await using store = connect({ endpoints: front.address });
  // Large flow control windows let the writes fill the socket's buffers.
  await store.put("a", "");
  server.sessions[0]?.setLocalWindowSize(64 * 1024 * 1024);
  await new Promise((resolve) => server.sessions[0]?.settings({ initialWindowSize: 2 * 1024 * 1024 }, resolve));
  front.freeze();
  const writes = Promise.allSettled(Array.from({ length: 24 }, () => store.put("a", "x".repeat(1e6), FOREVER)));
  for (const write of await advanceUntil(writes))
    expect(write).toMatchObject({ reason: { outcome: "unknown", message: expect.stringContaining("stopped responding") } });
  // The old connection's timer must be gone: a ping on its destroyed session would throw.
  expect(vi.getTimerCount()).toBe(0);
  expect(await store.revision()).toBe(7);
});

/** A channel with a working connection through each of `count` relays. */
async function connectedThrough(count: number) {
  fakeIntervals();
  const servers = await Promise.all(Array.from({ length: count }, () => mockServer(succeed)));
  const fronts = await Promise.all(servers.map(({ port }) => relay(port)));
  const endpoints = fronts.map(({ address }) => new Endpoint(address, { connectTimeoutMs: 30_000 }));
  const channel = new RemoteChannel(endpoints);
  onTestFinished(() => channel.close());
  const call = (timeoutMs: number): Promise<string> =>
    channel.unary("/call", new Uint8Array(1), { timeoutMs }).then(
      () => "ok",
      (error: Error) => error.message,
    );
  while (servers.some(({ requests }) => requests === 0)) await call(30_000);
  return { fronts, endpoints, call };
}

test.each([
  [3, 3000, "no response within"],
  [1, 3000, "no response within"],
  [3, 6000, "stopped responding"],
])("if a NAT forgets %i connections, the attempt after %i ms of silence uses a new one", async (count, silenceMs, failure) => {
  const { fronts, call } = await connectedThrough(count);
  for (const front of fronts) front.freeze();
  const first = call(failure === "stopped responding" ? 30_000 : 1);
  vi.advanceTimersByTime(silenceMs);
  expect(await first).toContain(failure);
  expect(await call(10_000)).toBe("ok");
});

test("a short timeout casts no doubt on idle connections", async () => {
  const { fronts, endpoints, call } = await connectedThrough(3);
  vi.advanceTimersByTime(10_000);
  for (const front of fronts) front.freeze();
  expect(await call(1)).toContain("no response within");
  expect(endpoints.filter(({ isHealthy }) => isHealthy)).toHaveLength(2);
});

test("silence after GOAWAY is noticed", async () => {
  fakeIntervals();
  const server = await mockServer(() => undefined);
  const front = await relay(server.port);
  await using store = connect({ endpoints: front.address });
  const write = store.put("a", "1", FOREVER).catch((error: unknown) => error);
  while (server.requests === 0) await turn();
  // GOAWAY with the last stream ID 3, which is the write's, and no error.
  front.freeze(Uint8Array.of(0, 0, 8, 7, 0, 0, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0));
  expect(await advanceUntil(write)).toMatchObject({ outcome: "unknown", message: expect.stringContaining("stopped responding") });
});

test("a stale page that reaches a lagging member is retried", async () => {
  const lagging = refuse(CallCode.OUT_OF_RANGE, "etcdserver: mvcc: required revision is a future revision");
  const server = await mockServer((stream, headers) => (server.requests === 1 ? lagging : succeed)(stream, headers));
  await using store = connect({ endpoints: server.address });
  expect(await store.list("a/", { stale: true })).toEqual([]);
});

test("a lock with a timeout reports an outage as an outage", async () => {
  const server = await mockServer(NO_LEADER);
  await using store = connect({ endpoints: server.address });
  await expect(store.lock("job", { timeoutMs: 0 })).rejects.toMatchObject({
    code: "unavailable",
    outcome: "not-executed",
    message: expect.stringContaining("because the cluster is unavailable"),
  });
});

test("a host that is not valid in a URL fails the call and nothing else", async () => {
  await using store = connect({ endpoints: "127.0.0.256:2379" });
  await expect(store.put("a", "1", { timeoutMs: 200 })).rejects.toMatchObject({
    outcome: "not-executed",
    message: expect.stringContaining("127.0.0.256:2379: it is not a valid address"),
  });
});

test("a holder gives up its lock when it sees its key's deletion event, even if reads stall", async () => {
  const server = await openSingle();
  onTestFinished(server.close);
  const channel = RemoteChannel.to([`127.0.0.1:${server.port}`]);
  const unary = channel.unary.bind(channel);
  vi.spyOn(channel, "unary").mockImplementation((path, ...rest) =>
    path.endsWith("/Range") ? new Promise(() => {}) : unary(path, ...rest),
  );
  await using store = Store.over(channel, text);
  const lock = await store.lock("job", { ttlMs: 600_000 });
  const lost = new Promise((resolve) => lock.signal.addEventListener("abort", resolve));
  await store.deleteAll("job/");
  await lost;
  expect(lock.signal.reason).toMatchObject({ code: "lost" });
});
