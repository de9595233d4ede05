/** Users and permissions apply to the gateway and to RangeStream as they do to other gRPC calls. */
import { afterAll, beforeAll, expect, test } from "vitest";
import { KV } from "../../../src/protocol/gen/kv_pb.js";
import { encode, pathOf } from "../../../src/protocol/rpc.js";
import { GrpcCode } from "../../../src/server/index.js";
import { call, frame, introduced, openSingle, type Single } from "../single.js";
import { base64, Exchange, post } from "./client.js";

const OWN = { key: base64("app/key") };
const FOREIGN = { key: base64("secret") };

let single: Single;
let authorization = "";

async function succeed(path: string, body: object): Promise<string> {
  const { status, text } = await post(single.port, `/v3${path}`, body);
  if (status !== 200) throw new Error(`${path}: ${text}`);
  return text;
}

beforeAll(async () => {
  single = await openSingle(true, { auth: { bcryptCost: 4 } });
  await introduced(single);
  for (const key of [OWN, FOREIGN]) await succeed("/kv/put", key);
  for (const name of ["root", "app"]) {
    await succeed("/auth/role/add", { name });
    await succeed("/auth/user/add", { name, password: `${name} pässword` });
    await succeed("/auth/user/grant", { user: name, role: name });
  }
  await succeed("/auth/role/grant", { name: "app", perm: { permType: "READ", key: base64("app/"), range_end: base64("app0") } });
  await succeed("/auth/enable", {});
  authorization = (
    JSON.parse(await succeed("/auth/authenticate", { name: "app", password: "app pässword" })) as { token: string }
  ).token;
});
afterAll(() => single.close());

test("a token gives exactly its user's permissions", async () => {
  const status = async (path: string, body: object, headers = {}) =>
    (await post(single.port, `/v3${path}`, body, headers)).status;
  expect(await status("/kv/range", OWN, { authorization })).toBe(200);
  expect(await status("/kv/range", OWN, { authorization: `Bearer ${authorization}` })).toBe(200);
  expect(await status("/kv/range", OWN)).toBe(400);
  expect(await status("/kv/range", OWN, { authorization: "wrong" })).toBe(401);
  expect(await status("/kv/range", FOREIGN, { authorization })).toBe(403);
  for (const path of ["/kv/put", "/maintenance/snapshot", "/auth/disable"])
    expect(await status(path, OWN, { authorization }), path).toBe(403);
});

test("each watcher of a stream is checked", async () => {
  const watch = new Exchange(single.port, "/v3/watch", { authorization });
  watch.send({ create_request: FOREIGN }, { create_request: { ...OWN, start_revision: 1 } });
  expect(await watch.lines(3)).toMatchObject([
    { result: { canceled: true, cancel_reason: expect.stringContaining("permission denied") } },
    { result: { created: true } },
    { result: { events: [{ kv: OWN }] } },
  ]);
  watch.request.destroy();
});

test("RangeStream needs permission for the whole range", async () => {
  const stream = (rangeEnd: string) => {
    const request = encode(KV.method.range.input, { key: Buffer.from("app/"), rangeEnd: Buffer.from(rangeEnd) });
    return call(single.port, pathOf(KV.method.rangeStream), frame(request), { token: authorization });
  };
  expect(Buffer.from((await stream("app0")).message).toString("latin1")).toContain("app/key");
  const { code, message } = await stream("z");
  expect([code, message.length]).toEqual([GrpcCode.PERMISSION_DENIED, 0]);
});
