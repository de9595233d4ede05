/** grpc.health.v1.Health/Watch. */
import { afterEach, expect, test, vi } from "vitest";
import { healthRoutes } from "../../src/api/health.js";
import type { Backend } from "../../src/api/index.js";
import { Health, HealthCheckResponse_ServingStatus as Status } from "../../src/protocol/gen/health_pb.js";
import { decode, encode } from "../../src/protocol/rpc.js";
import { IN_PROCESS } from "../../src/server/index.js";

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
