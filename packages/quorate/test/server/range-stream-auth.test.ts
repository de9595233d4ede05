/** A RangeStream that is already running when users and roles change. */
import { setImmediate } from "node:timers/promises";
import { until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, test } from "vitest";
import { Auth } from "../../src/protocol/gen/auth_pb.js";
import { KV, RangeRequest_SortTarget as SortTarget } from "../../src/protocol/gen/kv_pb.js";
import { encode, pathOf } from "../../src/protocol/rpc.js";
import { IN_PROCESS } from "../../src/server/index.js";
import { Caller, DENIED, FAST, prefix } from "./auth/caller.js";
import { introduced, openSingle, type Single } from "./single.js";

const PATH = pathOf(KV.method.rangeStream);

let single: Single;
let root: Caller;

beforeAll(async () => {
  single = await openSingle(true, { auth: FAST });
  await introduced(single);
  root = await new Caller(single.port).enable();
  for (const key of ["app/a", "app/b", "app/c"])
    await root.call(KV.method.put, { key: Buffer.from(key), value: Buffer.alloc(1_100_000) });
});
afterAll(() => single.close());

/** Makes a change after the first chunk, and resolves with the number of chunks and the outcome. */
async function streamAround(
  { token }: Caller,
  sortTarget: SortTarget,
  change: () => Promise<unknown>,
): Promise<[number, string]> {
  const method = single.server.routes.get(PATH);
  if (method?.kind !== "stream") throw new Error("RangeStream is not a stream");
  const seen = { chunks: 0, outcome: "" };
  const listener = method.open({
    context: { path: PATH, caller: { ...IN_PROCESS, transport: "grpc" }, metadata: { token }, timeoutMs: null },
    send: () => {
      seen.chunks += 1;
      return false;
    },
    end: () => {
      seen.outcome = "ok";
    },
    fail: (error) => {
      seen.outcome = (error as Error).message;
    },
    pause() {},
    resume() {},
  });
  listener.message(encode(KV.method.range.input, { ...prefix("app/"), sortTarget }));
  await until(
    () => seen.chunks > 0,
    () => `the first chunk; the outcome is: ${seen.outcome}`,
  );
  await change();
  for (; seen.outcome === ""; await setImmediate()) listener.drained();
  return [seen.chunks, seen.outcome];
}

test.each([
  ["key", SortTarget.KEY],
  ["version", SortTarget.VERSION],
])("a stream that is sorted by %s ends at its next chunk if its permission is revoked", async (name, sortTarget) => {
  const user = await root.addUser(name, { "app/": "read" });
  const unrelated = () => root.call(Auth.method.roleAdd, { name: `other-${name}` });
  expect(await streamAround(user, sortTarget, unrelated)).toEqual([3, "ok"]);
  const revoke = () => root.call(Auth.method.userRevokeRole, { name, role: name });
  expect(await streamAround(user, sortTarget, revoke)).toEqual([1, DENIED]);
});
