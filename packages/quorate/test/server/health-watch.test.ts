/** grpc.health.v1.Health/Watch. */
import { afterEach, expect, onTestFinished, test, vi } from "vitest";
import { healthRoutes } from "../../src/api/health.js";
import type { Backend } from "../../src/api/index.js";
import { Health, HealthCheckResponse_ServingStatus as Status } from "../../src/protocol/gen/health_pb.js";
import { decode, encode } from "../../src/protocol/rpc.js";
import { IN_PROCESS } from "../../src/server/index.js";
import { Caller } from "./auth/caller.js";
import { openSingle } from "./single.js";

afterEach(() => vi.useRealTimers());

test("a watcher gets the current status and every change", () => {
  vi.useFakeTimers();
  let status: object | null = null;
  const backendNow = (): Backend => {
    if (status === null) throw new Error("starting");
    return { status: () => status } as unknown as Backend;
  };
  const method = healthRoutes(backendNow).find(({ descriptor }) => descriptor === Health.method.watch);
  if (method?.kind !== "stream") throw new Error("Watch is not a stream");
  const ended = vi.fn<() => void>();
  const watch = (service: string) => {
    const seen: Status[] = [];
    const listener = method.open({
      context: { path: method.path, caller: IN_PROCESS, metadata: {}, timeoutMs: null },
      send: (message) => seen.push(decode(Health.method.watch.output, message as Uint8Array).status) > 0,
      end: ended,
      fail: ended,
      pause() {},
      resume() {},
    });
    listener.message(encode(Health.method.watch.input, { service }));
    listener.halfClosed();
    return { seen, listener };
  };

  const early = watch("");
  const unknown = watch("etcdserverpb.KV");
  status = { state: "running", leader: { name: "a" } };
  const late = watch("");
  vi.advanceTimersByTime(1000);
  late.listener.ended();
  status = { state: "running", leader: null };
  vi.advanceTimersByTime(1000);

  expect(early.seen).toEqual([Status.NOT_SERVING, Status.SERVING, Status.NOT_SERVING]);
  expect(late.seen).toEqual([Status.SERVING]);
  expect(unknown.seen).toEqual([Status.SERVICE_UNKNOWN]);
  expect(ended).not.toHaveBeenCalled();
  early.listener.ended();
  expect(vi.getTimerCount()).toBe(0);
});

test.each([
  [true, Status.SERVING],
  [false, Status.NOT_SERVING],
])("a real server reports whether it has a leader (%s), and ends the stream when it stops", async (hasLeader, status) => {
  const single = await openSingle(hasLeader);
  onTestFinished(() => single.close());
  const stream = new Caller(single.port).open(Health.method.watch);
  stream.send({});
  stream.finish();
  expect((await stream.response(0)).status).toBe(status);
  await single.server.close();
  expect(await stream.ended).toBe("etcdserver: server stopped");
});
