/** etcdserverpb.Maintenance, as current etcd clients call it. */
import { afterAll, beforeAll, describe, expect, test } from "vitest";
import { LENGTH_DELIMITED, WireReader, WireWriter } from "../../src/protocol/index.js";
import { GrpcCode } from "../../src/server/index.js";
import { type Answer, call, frame, openSingle, type Single } from "./single.js";

const EMPTY = new Uint8Array(0);

let single: Single;
beforeAll(async () => {
  single = await openSingle();
});
afterAll(() => single.close());

const maintenance = (method: string, request: Uint8Array = EMPTY): Promise<Answer> =>
  call(single.port, `/etcdserverpb.Maintenance/${method}`, frame(request));

/** A message's field numbers, with the values of its numeric fields. */
function fieldsOf(message: Uint8Array): ReadonlyMap<number, number | null> {
  const fields = new Map<number, number | null>();
  const reader = new WireReader(message);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const isNumber = tag % 8 !== LENGTH_DELIMITED;
    fields.set(tag >> 3, isNumber ? reader.int64() : null);
    if (!isNumber) reader.skip(tag);
  }
  return fields;
}

describe("Alarm, which etcdctl endpoint health calls on every member", () => {
  test("a GET returns a header and no alarms", async () => {
    const answer = await maintenance("Alarm");
    expect(answer.code).toBe(GrpcCode.OK);
    expect([...fieldsOf(answer.message).keys()]).toEqual([1]);
  });

  test("disarming when there are no alarms is not an error", async () => {
    const writer = new WireWriter(8);
    writer.int64Field(1, 2);
    expect((await maintenance("Alarm", writer.finish())).code).toBe(GrpcCode.OK);
  });
});

test("an empty store has a nonzero size, because etcdctl divides by it", async () => {
  const answer = await maintenance("Status");
  expect(fieldsOf(answer.message).get(3)).toBeGreaterThan(0);
});
