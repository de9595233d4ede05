/** Unsupported parts of etcd's API return a readable error, and each is logged once. */
import { Buffer } from "node:buffer";
import { afterAll, beforeAll, expect, test } from "vitest";
import { GrpcCode } from "../../src/server/index.js";
import { call, frame, openSingle, type Single } from "./single.js";

const log: string[] = [];
let single: Single;
beforeAll(async () => {
  single = await openSingle(true, {}, { warn: (message) => log.push(message) });
});
afterAll(() => single.close());

test("every downgrade request is rejected as unsupported, and logged only once", async () => {
  const text = "quorate does not have this part of etcd's API: downgrades";
  for (let attempt = 0; attempt < 2; attempt += 1) {
    const answer = await call(single.port, "/etcdserverpb.Maintenance/Downgrade", frame(Buffer.alloc(0)));
    expect(answer).toMatchObject({ code: GrpcCode.UNIMPLEMENTED, text });
  }
  expect(log.splice(0)).toEqual([`a client asked for /etcdserverpb.Maintenance/Downgrade, and ${text}`]);
});

test("a client of the v2 API gets an error that it can read", async () => {
  const ask = (path: string) => fetch(`http://127.0.0.1:${single.port}${path}`, { method: "POST", body: "{}" });
  const text = "quorate does not have this part of etcd's API: version 2 of the API";
  for (const path of ["/v2/keys/a", "/v2/members"]) {
    const answer = await ask(path);
    expect(answer.status).toBe(501);
    expect(await answer.json()).toEqual({ error: text, code: GrpcCode.UNIMPLEMENTED, message: text });
  }
  expect(log.splice(0)).toEqual([`a client asked for /v2/keys/a, and ${text}`]);
  expect((await ask("/v4/kv/range")).status).toBe(404);
  expect(log).toEqual([]);
});
