/** The timing of lease renewals and of a lease's abort signal, on a fake clock. */
import { afterEach, beforeEach, expect, test, vi } from "vitest";
import { now as moment, SYSTEM_CLOCK } from "../../src/client/basics/clock.js";
import { deadlinesOn, type Expiry } from "../../src/client/basics/expiry.js";
import { Calls } from "../../src/client/calls/calls.js";
import { type Lease, Leases } from "../../src/client/data/lease.js";
import { CallCode, CallError, type Channel, type ClientStream, type StreamListener } from "../../src/client/transport/channel.js";
import { WireWriter } from "../../src/protocol/index.js";

const TTL_MS = 9000;
const ID = 7n;

function answer(ttl: number): Uint8Array {
  const writer = new WireWriter();
  writer.int64ExactField(2, ID);
  writer.int64Field(3, ttl);
  return writer.finish();
}

interface Stream {
  readonly listener: StreamListener;
  /** When renewals came, since the test began. */
  readonly renewals: number[];
  end: string | null;
}

/** A server that grants the lease at once, and answers renewals when the test says so. */
class Server implements Channel {
  readonly streams: Stream[] = [];
  readonly #begin = performance.now();

  get streamNow(): Stream {
    return this.streams.at(-1) ?? expect.unreachable("there is no stream");
  }

  grantDelayMs = 0;

  /** Called when a request to revoke the lease arrives. */
  onRevoke = (): void => undefined;

  unary(path: string): Promise<Uint8Array> {
    if (path.endsWith("/LeaseRevoke")) this.onRevoke();
    vi.advanceTimersByTime(this.grantDelayMs);
    return Promise.resolve(answer(TTL_MS / 1000));
  }

  stream(_path: string, listener: StreamListener): ClientStream {
    const stream: Stream = { listener, renewals: [], end: null };
    this.streams.push(stream);
    return {
      send: () => stream.renewals.push(Math.round(performance.now() - this.#begin)),
      pause() {},
      resume() {},
      cancel(reason) {
        stream.end = reason ?? "cancelled";
      },
    };
  }

  close(): void {}
}

let server: Server;
let lease: Lease;
let lostAt: number | null;
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ["setTimeout", "clearTimeout", "performance", "Date"] });
  server = new Server();
  lease = await new Leases(new Calls(server)).grant({ ttlMs: TTL_MS });
  const begin = performance.now();
  lostAt = null;
  lease.signal.addEventListener("abort", () => {
    lostAt = Math.round(performance.now() - begin);
  });
});
afterEach(async () => {
  await lease.release();
  vi.useRealTimers();
});

test("a lease is renewed every third of its TTL", () => {
  for (let round = 0; round < 10; round += 1) {
    vi.advanceTimersByTime(TTL_MS / 3);
    server.streamNow.listener.message(answer(TTL_MS / 1000));
  }
  expect(server.streams).toHaveLength(1);
  expect(server.streamNow.renewals).toEqual(Array.from({ length: 10 }, (_, round) => ((round + 1) * TTL_MS) / 3));
  expect(lostAt).toBeNull();
});

test("the TTL counts from when the last renewal was sent, and the signal fires 10 percent early", () => {
  vi.advanceTimersByTime(3000);
  vi.advanceTimersByTime(2500);
  server.streamNow.listener.message(answer(TTL_MS / 1000));
  vi.advanceTimersByTime(20_000);
  expect(lostAt).toBe(3000 + 0.9 * TTL_MS);
  expect(() => lease.check()).toThrow("could not be renewed in time");
});

test("a renewal without a response is retried on another server in time", () => {
  vi.advanceTimersByTime(3000);
  vi.advanceTimersByTime(3100);
  expect(server.streams.map(({ end }) => end)).toEqual(["silent", null]);
  expect(server.streamNow.renewals).toHaveLength(1);
  server.streamNow.listener.message(answer(TTL_MS / 1000));
  vi.advanceTimersByTime(3000);
  expect(lostAt).toBeNull();
});

test("a lease survives renewals that each take almost a third of its TTL", () => {
  for (let ms = 100; ms <= 3 * TTL_MS; ms += 100) {
    vi.advanceTimersByTime(100);
    if (server.streams[0]?.renewals.includes(ms - 2900) === true) server.streamNow.listener.message(answer(TTL_MS / 1000));
  }
  expect(lostAt).toBeNull();
});

test("a slow grant does not postpone the first renewal", async () => {
  await lease.release();
  server.grantDelayMs = 2000;
  lease = await new Leases(new Calls(server)).grant({ ttlMs: TTL_MS });
  vi.advanceTimersByTime(TTL_MS / 3);
  expect(server.streamNow.renewals).toEqual([TTL_MS / 3]);
});

test("a keep-alive stream that ends is reopened", () => {
  vi.advanceTimersByTime(3000);
  server.streamNow.listener.ended(new CallError(CallCode.UNAVAILABLE, "etcdserver: no leader"));
  vi.advanceTimersByTime(100);
  expect(server.streams).toHaveLength(2);
  expect(server.streamNow.renewals).toHaveLength(1);
});

test("a lease that the cluster does not know is lost at once", () => {
  vi.advanceTimersByTime(3000);
  server.streamNow.listener.message(answer(0));
  expect(lostAt).toBe(3000);
});

test("the signal fires after the machine was suspended, even if its clock had been set back", () => {
  const setBack = Date.now() - 3_600_000;
  vi.setSystemTime(setBack);
  vi.advanceTimersByTime(3000);
  server.streamNow.listener.message(answer(TTL_MS / 1000));
  // Asleep: the monotonic clock stands still.
  vi.setSystemTime(setBack + 60_000);
  expect(() => lease.check()).toThrow("could not be renewed in time");
});

test("the first deadline counts from the grant's request, not from its response", async () => {
  await lease.release();
  server.grantDelayMs = 2000;
  lease = await new Leases(new Calls(server)).grant({ ttlMs: TTL_MS });
  vi.advanceTimersByTime(0.9 * TTL_MS - 2000 - 1);
  expect(lease.signal.aborted).toBe(false);
  vi.advanceTimersByTime(1);
  expect(lease.signal.aborted).toBe(true);
});

test("a timer that fires early is armed again", () => {
  const now = performance.now.bind(performance);
  vi.advanceTimersByTime(0.9 * TTL_MS - 10);
  // The clock falls behind the timers.
  const wall = Date.now.bind(Date);
  const spies = [
    vi.spyOn(performance, "now").mockImplementation(() => now() - 5),
    vi.spyOn(Date, "now").mockImplementation(() => wall() - 5),
  ];
  vi.advanceTimersByTime(10);
  expect(lostAt).toBeNull();
  vi.advanceTimersByTime(5);
  expect(lostAt).toBe(0.9 * TTL_MS);
  for (const spy of spies) spy.mockRestore();
});

test("an idle process notices within a second that the machine was suspended", () => {
  vi.setSystemTime(Date.now() + 60_000);
  vi.advanceTimersByTime(1000);
  expect(lostAt).toBe(1000);
});

// No callback runs between the pause and the check, as on a runtime without async hooks.
test.each<[string, (signal: AbortSignal) => void]>([
  ["aborted", (signal) => expect(signal.aborted).toBe(true)],
  ["throwIfAborted()", (signal) => expect(() => signal.throwIfAborted()).toThrow("could not be renewed in time")],
])("%s checks the clock", (_, check) => {
  vi.setSystemTime(Date.now() + TTL_MS);
  expect(lostAt).toBeNull();
  check(lease.signal);
  expect(lostAt).toBe(0);
});

test("the granted TTL counts, not the requested one", async () => {
  await lease.release();
  lease = await new Leases(new Calls(server)).grant({ ttlMs: 10 * TTL_MS });
  vi.advanceTimersByTime(0.9 * TTL_MS);
  expect(lease.signal.aborted).toBe(true);
});

test("a renewal counts with the TTL in its response", () => {
  vi.advanceTimersByTime(3000);
  server.streamNow.listener.message(answer(7));
  vi.advanceTimersByTime(20_000);
  expect(lostAt).toBe(3000 + 0.9 * 7000);
});

test("a keep-alive response that was not requested extends nothing", () => {
  vi.advanceTimersByTime(3000);
  server.streamNow.listener.message(answer(TTL_MS / 1000));
  vi.advanceTimersByTime(2000);
  server.streamNow.listener.message(answer(TTL_MS / 1000));
  vi.advanceTimersByTime(20_000);
  expect(lostAt).toBe(3000 + 0.9 * TTL_MS);
});

test("closing the store aborts its leases, including one whose grant is in flight", async () => {
  const calls = new Calls(server);
  const leases = new Leases(calls);
  const [granted, inFlight] = [await leases.grant(), leases.grant()];
  calls.beginToClose();
  leases.lose();
  expect([granted.signal.reason, (await inFlight).signal.reason]).toMatchObject([{ code: "closed" }, { code: "closed" }]);
});

test("release aborts the signal before it revokes the lease", async () => {
  const aborted: boolean[] = [];
  server.onRevoke = () => void aborted.push(lease.signal.aborted);
  await lease.release();
  expect(aborted).toEqual([true]);
});

test("a lease that may have expired is neither renewed nor revoked", () => {
  const onRevoke = vi.fn<() => void>();
  server.onRevoke = onRevoke;
  const renewals = (): number[] => server.streams.flatMap((stream) => stream.renewals);
  vi.advanceTimersByTime(0.9 * TTL_MS);
  const before = renewals();
  vi.advanceTimersByTime(20_000);
  expect(renewals()).toEqual(before);
  expect(onRevoke).not.toHaveBeenCalled();
});

test("setting the wall clock back does not extend a lease", () => {
  vi.setSystemTime(Date.now() - 3_600_000);
  vi.advanceTimersByTime(20_000);
  expect(lostAt).toBe(0.9 * TTL_MS);
});

test("each of several deadlines fires on time, whatever happens to the others", () => {
  const start = performance.now();
  const fired: number[] = [];
  const add = (ms: number): Expiry =>
    deadlinesOn(SYSTEM_CLOCK).add(moment(SYSTEM_CLOCK), ms, () => fired.push(performance.now() - start));
  add(2500);
  add(500);
  add(1500).stop();
  vi.advanceTimersByTime(20_000);
  expect([fired, lostAt]).toEqual([[500, 2500], 0.9 * TTL_MS]);
});
