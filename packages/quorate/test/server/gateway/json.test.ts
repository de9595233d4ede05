/** The gateway's conversions, with the protobuf runtime as the reference. */
import * as protobuf from "@bufbuild/protobuf";
import { type DescField, type DescMessage, type JsonValue, ScalarType } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import { Auth } from "../../../src/protocol/gen/auth_pb.js";
import { Cluster } from "../../../src/protocol/gen/cluster_pb.js";
import { Election } from "../../../src/protocol/gen/election_pb.js";
import { KV, PutRequestSchema, RangeRequestSchema, TxnRequestSchema } from "../../../src/protocol/gen/kv_pb.js";
import { Lease } from "../../../src/protocol/gen/lease_pb.js";
import { Lock } from "../../../src/protocol/gen/lock_pb.js";
import { Maintenance } from "../../../src/protocol/gen/maintenance_pb.js";
import { Watch } from "../../../src/protocol/gen/watch_pb.js";
import { fromJson } from "../../../src/server/gateway/from-json.js";
import { JsonReader, MAX_DEPTH, MAX_VALUES } from "../../../src/server/gateway/json-reader.js";
import { PATHS } from "../../../src/server/gateway/paths.js";
import { JsonText } from "../../../src/server/gateway/to-json.js";
import { ReceiveBudget } from "../../../src/transport/grpc/frame.js";

const SERVICES = [KV, Watch, Lease, Cluster, Maintenance, Auth, Lock, Election];
const METHODS = SERVICES.flatMap(({ methods }) => methods);
const RUNS = { seed: 25, numRuns: 25 };

const SCALARS: Partial<Record<ScalarType, fc.Arbitrary<JsonValue>>> = {
  [ScalarType.BOOL]: fc.boolean(),
  [ScalarType.STRING]: fc.string({ unit: "binary" }),
  [ScalarType.BYTES]: fc.uint8Array().map((bytes) => Buffer.from(bytes).toString("base64")),
  [ScalarType.INT32]: fc.integer(),
  [ScalarType.UINT32]: fc.nat(2 ** 32 - 1),
  [ScalarType.INT64]: fc.oneof(fc.nat(300), fc.bigInt(-(2n ** 63n), 2n ** 63n - 1n).map(String)),
  [ScalarType.UINT64]: fc.oneof(fc.maxSafeNat(), fc.bigInt(0n, 2n ** 64n - 1n).map(String)),
};

function valuesOf(field: DescField, depth: number): fc.Arbitrary<JsonValue> {
  if (field.message !== undefined) return depth === 0 ? fc.constant({}) : messagesOf(field.message, depth - 1);
  if (field.enum !== undefined) return fc.constantFrom<JsonValue>(-7, ...field.enum.values.map(({ name }) => name));
  const values = field.scalar === undefined ? undefined : SCALARS[field.scalar];
  if (values === undefined || field.fieldKind === "map") throw new Error(`the gateway cannot convert ${field.toString()}`);
  return values;
}

function messagesOf(schema: DescMessage, depth = 4): fc.Arbitrary<JsonValue> {
  const entries = schema.members.map((member) =>
    fc.oneof(
      fc.constant([]),
      ...(member.kind === "oneof" ? member.fields : [member]).map((field) => {
        const values = field.fieldKind === "list" ? fc.array(valuesOf(field, depth), { maxLength: 3 }) : valuesOf(field, depth);
        return { weight: 3, arbitrary: fc.tuple(fc.tuple(fc.constantFrom(field.name, field.jsonName), values)) };
      }),
    ),
  );
  return fc.tuple(...entries).map((pairs) => Object.fromEntries(pairs.flat()));
}

function split(bytes: Uint8Array, size: number): Buffer[] {
  return Array.from({ length: Math.ceil(bytes.length / size) }, (_, at) =>
    Buffer.from(bytes.subarray(at * size, (at + 1) * size)),
  );
}

function readAll(text: string | Uint8Array, size = 65_536): unknown[] {
  const budget = new ReceiveBudget(2 ** 24);
  const reader = new JsonReader(2 ** 20, budget);
  const values = split(Buffer.from(text), size).flatMap((chunk) => [...reader.read(chunk)]);
  expect([reader.midObject, budget.usedBytes]).toEqual([false, 0]);
  return values;
}

test("every method of etcd's services has a path, except RangeStream", () => {
  const declared = Object.entries(PATHS).flatMap(([service, methods]) =>
    Object.keys(methods).map((name) => `${service}/${name}`),
  );
  const defined = METHODS.filter((method) => method !== KV.method.rangeStream).map(
    ({ parent, name }) => `${parent.typeName}/${name}`,
  );
  expect(declared.toSorted()).toEqual(defined.toSorted());
  const paths = Object.values(PATHS).flatMap((methods) => Object.values(methods).flat());
  expect(new Set(paths).size).toBe(paths.length);
});

test("every request type is encoded as the protobuf runtime encodes it", async () => {
  for (const { input } of METHODS) {
    const property = fc.property(messagesOf(input), fc.integer({ min: 1, max: 200 }), (json, size) => {
      const [parsed] = readAll(JSON.stringify(json), size);
      const encoded = fromJson(input, parsed);
      expect(protobuf.equals(input, protobuf.fromBinary(input, encoded), protobuf.fromJson(input, json))).toBe(true);
    });
    await fc.assert(property, RUNS);
  }
});

test("every response type is converted as the protobuf runtime converts it, however it is split", async () => {
  for (const { output } of METHODS) {
    const property = fc.property(messagesOf(output), fc.integer({ min: 1, max: 50 }), (json, size) => {
      const message = protobuf.fromJson(output, json);
      const converter = new JsonText(output, split(protobuf.toBinary(output, message), size));
      let text = "";
      while (!converter.isComplete) text += converter.take(size);
      expect(JSON.parse(text)).toEqual(protobuf.toJson(output, message, { useProtoFieldName: true }));
    });
    await fc.assert(property, RUNS);
  }
});

test("a body is split into its objects, and long integers stay exact", () => {
  const body = '\uFEFF{"a":"}\\"{é\\\\"}\r\n {"ID":9223372036854775807,"b":[-9007199254740993, 5],"c":"12345678901234567"}{}';
  for (const size of [1, 2, 7, 1000])
    expect(readAll(body, size)).toEqual([
      { a: '}"{é\\' },
      { ID: "9223372036854775807", b: ["-9007199254740993", 5], c: "12345678901234567" },
      {},
    ]);
});

test.each([
  ["[]", 'must be a JSON object, but starts with "["'],
  ["{'key':1}", "not valid JSON"],
  ['{"key":1]', "not valid JSON"],
  [Buffer.from('{"key":"\xff"}', "latin1"), "not valid UTF-8"],
  [`{"a":${"[".repeat(MAX_DEPTH)}`, "nested more than 480 levels deep"],
  [`{"a":[${"0,".repeat(MAX_VALUES)}`, "more than 65536 JSON values"],
  [`{"a":"${"x".repeat(2 ** 20)}`, "exceeds the limit of 1048576 bytes"],
])("malformed body %# is rejected", (body, message) => {
  expect(() => readAll(body)).toThrow(message);
});

test.each<[DescMessage, object, string]>([
  [PutRequestSchema, { key: "a b" }, '"key" is "a b": it must be a base64 string'],
  [PutRequestSchema, { key: "hello" }, "base64"],
  [PutRequestSchema, { key: "YQ=" }, "base64"],
  [PutRequestSchema, { key: "YQ==YQ==" }, "base64"],
  [PutRequestSchema, { key: 5 }, "base64"],
  [PutRequestSchema, { lease: 1.5 }, '"lease" is 1.5: it must be an integer'],
  [PutRequestSchema, { lease: "" }, "an integer"],
  [PutRequestSchema, { lease: "0x10" }, "an integer"],
  [PutRequestSchema, { lease: "9223372036854775808" }, "an integer from -9223372036854775808 to 9223372036854775807"],
  [PutRequestSchema, { prev_kv: "true" }, "true or false"],
  [RangeRequestSchema, { sort_order: "descend" }, "one of NONE, ASCEND, DESCEND"],
  [TxnRequestSchema, { success: {} }, "an array"],
  [TxnRequestSchema, { success: [null] }, "an object"],
  [TxnRequestSchema, { compare: [{ version: 1, value: "" }] }, '"version" and "value" are both given'],
  [Auth.method.authenticate.input, { password: 123_456 }, '"password" must be a string'],
])("invalid value %# is rejected", (schema, json, message) => {
  expect(() => fromJson(schema, json)).toThrow(message);
});

test("other spellings of values are accepted, and unknown fields are ignored", () => {
  const canonical = fromJson(PutRequestSchema, { key: "+/8=", value: "YWJjZA==", lease: "1000" });
  expect(fromJson(PutRequestSchema, { key: "-_8", value: "YWJj\r\nZA==\n", lease: "1e3", prevKv: null, other: [1] })).toEqual(
    canonical,
  );
});

test.each(['{"password":hunter2}', `{"name":"a","password":'hunter2'}`, '{"password":"hunter2\\x"}'])(
  "the error for %s does not quote the request",
  (body) => {
    expect(() => readAll(body)).toThrow("not valid JSON");
    expect(() => readAll(body)).not.toThrow(/hunter/);
  },
);
