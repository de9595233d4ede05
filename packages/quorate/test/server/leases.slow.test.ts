/** etcdserverpb.Lease on a single server: responses, errors, and keep-alive streams. */
import { type ClientHttp2Session, connect } from "node:http2";
import { until } from "@quorate/test-support";
import { afterAll, beforeAll, expect, test } from "vitest";
import { decodeRangeResponse, encodePutRequest, encodeRangeRequest, WireReader, WireWriter } from "../../src/protocol/index.js";
import { GrpcCode } from "../../src/server/index.js";
import { putRequest, rangeRequest } from "../store/harness.js";
import { type Answer, call, frame, openSingle, type Single } from "./single.js";

let single: Single;
beforeAll(async () => {
  single = await openSingle();
});
afterAll(() => single.close());

/** Fields by number: varints as bigints, everything else as bytes. */
type Fields = ReadonlyMap<number, readonly (bigint | Uint8Array)[]>;

function fieldsOf(message: Uint8Array): Fields {
  const fields = new Map<number, (bigint | Uint8Array)[]>();
  const reader = new WireReader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const value = (tag & 7) === 0 ? reader.int64Exact() : reader.view();
    fields.set(tag >>> 3, [...(fields.get(tag >>> 3) ?? []), value]);
  }
  return fields;
}

/** A message of varints. */
function message(...values: readonly bigint[]): Uint8Array {
  const writer = new WireWriter();
  for (const [index, value] of values.entries()) writer.int64ExactField(index + 1, value);
  return writer.finish();
}

const lease = (method: string, ...values: readonly bigint[]): Promise<Answer> =>
  call(single.port, `/etcdserverpb.Lease/${method}`, frame(message(...values)));
const numbers = ({ message: bytes }: Answer, ...fields: readonly number[]): unknown[] =>
  fields.map((field) => fieldsOf(bytes).get(field)?.[0] ?? 0n);
const put = (key: string, id: bigint): Promise<Answer> =>
  call(single.port, "/etcdserverpb.KV/Put", frame(encodePutRequest(putRequest({ key, lease: id }))));
const count = async (key: string): Promise<number> => {
  const { message: bytes } = await call(
    single.port,
    "/etcdserverpb.KV/Range",
    frame(encodeRangeRequest(rangeRequest({ key, rangeEnd: "\xff" }))),
  );
  return decodeRangeResponse(bytes).response.count;
};

test("a lease can be granted, inspected, listed, and revoked with its keys", async () => {
  const begun = performance.now();
  const granted = await lease("LeaseGrant", 100n);
  const [id = 0n] = numbers(granted, 2) as bigint[];
  expect([granted.code, id > 0n, ...numbers(granted, 3)]).toEqual([0, true, 100n]);
  await put("granted/b", id);
  await put("granted/a", id);
  const asked = await lease("LeaseTimeToLive", id, 1n);
  const passedSeconds = Math.ceil((performance.now() - begun) / 1000);
  expect(numbers(asked, 2, 4)).toEqual([id, 100n]);
  // Rounded down: exactly 99, unless these calls took more than a second.
  const left = Number(numbers(asked, 3)[0]);
  expect(left).toBeLessThanOrEqual(99);
  expect(left).toBeGreaterThanOrEqual(100 - passedSeconds);
  expect(fieldsOf(asked.message).get(5)).toHaveLength(2);
  expect(fieldsOf((await lease("LeaseTimeToLive", id)).message).get(5)).toBeUndefined();
  const listed = fieldsOf((await lease("LeaseLeases")).message).get(2) as Uint8Array[];
  expect(listed.map((each) => fieldsOf(each).get(1)?.[0])).toContain(id);
  expect((await lease("LeaseRevoke", id)).code).toBe(0);
  expect(await count("granted/")).toBe(0);
  expect(numbers(await lease("LeaseTimeToLive", id), 2, 3, 4)).toEqual([id, -1n, 0n]);
});

test("invalid lease requests are rejected with etcd's messages", async () => {
  expect(await lease("LeaseRevoke", 1234n)).toMatchObject({
    code: GrpcCode.NOT_FOUND,
    text: "etcdserver: requested lease not found",
  });
  expect(await put("a", 1234n)).toMatchObject({ code: GrpcCode.NOT_FOUND });
  expect(numbers(await lease("LeaseGrant", -5n, 77n), 2, 3)).toEqual([77n, 1n]);
  await lease("LeaseGrant", 600n, 78n);
  expect(await lease("LeaseGrant", 9n, 78n)).toMatchObject({
    code: GrpcCode.FAILED_PRECONDITION,
    text: "etcdserver: lease already exists",
  });
  expect(await lease("LeaseGrant", 9_000_000_001n)).toMatchObject({
    code: GrpcCode.OUT_OF_RANGE,
    text: "etcdserver: too large lease TTL",
  });
});

test("when space runs out, grants are rejected, but existing leases can be renewed and revoked", async () => {
  const NOSPACE = 1n;
  await lease("LeaseGrant", 100n, 88n);
  await call(single.port, "/etcdserverpb.Maintenance/Alarm", frame(message(1n, 0n, NOSPACE)));
  expect(await lease("LeaseGrant", 100n)).toMatchObject({
    code: GrpcCode.RESOURCE_EXHAUSTED,
    text: "etcdserver: mvcc: database space exceeded",
  });
  expect(numbers(await lease("LeaseKeepAlive", 88n), 2, 3)).toEqual([88n, 100n]);
  expect((await lease("LeaseRevoke", 88n)).code).toBe(0);
  await call(single.port, "/etcdserverpb.Maintenance/Alarm", frame(message(2n, 0n, NOSPACE)));
  expect((await lease("LeaseGrant", 100n)).code).toBe(0);
});

/** Keep-alives on one stream, and the answers as they come: id and time to live. */
function keepAlive(session: ClientHttp2Session): { ask: (ids: readonly bigint[]) => void; answers: string[]; end: () => void } {
  const stream = session.request({
    ":method": "POST",
    ":path": "/etcdserverpb.Lease/LeaseKeepAlive",
    "content-type": "application/grpc",
    te: "trailers",
  });
  const answers: string[] = [];
  let rest = Buffer.alloc(0);
  stream.on("data", (chunk: Buffer) => {
    rest = Buffer.concat([rest, chunk]);
    while (rest.length >= 5 && rest.length >= 5 + rest.readUInt32BE(1)) {
      const end = 5 + rest.readUInt32BE(1);
      const fields = fieldsOf(rest.subarray(5, end));
      answers.push(`${fields.get(2)?.[0] ?? 0n} ${fields.get(3)?.[0] ?? 0n}`);
      rest = rest.subarray(end);
    }
  });
  stream.on("trailers", (trailers: Readonly<Record<string, unknown>>) =>
    answers.push(`status ${String(trailers["grpc-status"])}`),
  );
  return { ask: (ids) => stream.write(Buffer.concat(ids.map((id) => frame(message(id))))), answers, end: () => stream.end() };
}

test("a lease lives as long as it is renewed, and its keys are deleted soon after it expires", async () => {
  const session = connect(`http://127.0.0.1:${single.port}`);
  try {
    await lease("LeaseGrant", 1n, 5n);
    await put("renewed", 5n);
    const { ask, answers, end } = keepAlive(session);
    const begun = performance.now();
    while (performance.now() < begun + 2000) {
      const expected = answers.length + 3;
      ask([5n, 404n, 5n]);
      await until(
        () => answers.length === expected,
        () => "the answers",
      );
      expect(answers.slice(-3)).toEqual(["5 1", "404 0", "5 1"]);
    }
    expect(await count("renewed")).toBe(1);
    end();
    await until(
      () => answers.at(-1) === "status 0",
      () => "the stream to end",
    );
    let left = 1;
    const poll = async (): Promise<void> => {
      while (left > 0) left = await count("renewed");
    };
    void poll();
    await until(
      () => left === 0,
      () => "the lease to end",
    );
    expect(numbers(await lease("LeaseTimeToLive", 5n), 3)).toEqual([-1n]);
  } finally {
    session.destroy();
  }
});
