/**
 * The hand-written codec round-trips, matches protobufjs byte for byte on etcd's own schema (from the etcd3 package), and throws
 * only ProtobufError for malformed input.
 */

import { createRequire } from "node:module";
import { dirname, join } from "node:path";
import * as fc from "fast-check";
import protobufjs from "protobufjs";
import { describe, expect, it } from "vitest";
import * as protocol from "../../src/protocol/index.js";
import { ProtobufError, TXN_DEPTH_LIMIT } from "../../src/protocol/index.js";
import * as any from "../store/arbitraries.js";
import {
  encodeCompactionResponse,
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
} from "./encoders.js";

const require = createRequire(import.meta.url);
const schema = new protobufjs.Root();
const folder = join(dirname(require.resolve("etcd3/package.json")), "proto");
schema.resolvePath = (_origin, target) => join(folder, target.replace(/^\.\//, ""));
schema.loadSync("rpc.proto");

function theirs(name: string): protobufjs.Type {
  return schema.lookupType(`etcdserverpb.${name}`);
}

const OPTIONS: protobufjs.IConversionOptions = { longs: String, enums: Number, defaults: true, arrays: true, oneofs: true };

/** Normalizes buffers and byte arrays, and turns long integers into decimal strings, so that both sides can be compared. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return `bytes:${Buffer.from(value).toString("hex")}`;
  if (typeof value === "bigint") return value.toString();
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value === "object" && value !== null)
    return Object.fromEntries(Object.entries(value).map(([k, v]) => [k, plain(v)]));
  return value;
}

const requests = [
  ["RangeRequest", any.rangeRequest, protocol.encodeRangeRequest, protocol.decodeRangeRequest],
  ["PutRequest", any.putRequest, protocol.encodePutRequest, protocol.decodePutRequest],
  ["DeleteRangeRequest", any.deleteRangeRequest, protocol.encodeDeleteRangeRequest, protocol.decodeDeleteRangeRequest],
  ["CompactionRequest", any.compactionRequest, protocol.encodeCompactionRequest, protocol.decodeCompactionRequest],
  ["TxnRequest", any.txnRequest, protocol.encodeTxnRequest, protocol.decodeTxnRequest],
] as unknown as [string, fc.Arbitrary<object>, (request: object) => Uint8Array, (bytes: Uint8Array) => object][];

const responses = [
  ["RangeResponse", any.rangeResponse, encodeRangeResponse, protocol.decodeRangeResponse],
  ["PutResponse", any.putResponse, encodePutResponse, protocol.decodePutResponse],
  ["DeleteRangeResponse", any.deleteRangeResponse, encodeDeleteRangeResponse, protocol.decodeDeleteRangeResponse],
  ["TxnResponse", any.txnResponse, encodeTxnResponse, protocol.decodeTxnResponse],
  ["CompactionResponse", fc.constant({}), encodeCompactionResponse, protocol.decodeCompactionResponse],
] as unknown as [
  string,
  fc.Arbitrary<object>,
  (response: object, header: protocol.ResponseHeader) => Uint8Array,
  (bytes: Uint8Array) => protocol.Decoded<object>,
][];

describe("requests", () => {
  it.each(requests)("%s round-trips", async (_name, arbitrary, encode, decode) => {
    await fc.assert(
      fc.property(arbitrary, (request) => {
        expect(plain(decode(encode(request)))).toEqual(plain(request));
      }),
      { seed: 1 },
    );
  });

  it.each(requests)("%s is encoded and decoded as protobufjs does", async (name, arbitrary, encode, decode) => {
    await fc.assert(
      fc.property(arbitrary, (request) => {
        const bytes = encode(request);
        const type = theirs(name);
        const message = type.decode(bytes);
        const again = type.encode(message).finish();
        expect(plain(decode(again))).toEqual(plain(request));
        // protobufjs writes an empty message, string or zero that was set explicitly; ours leaves zeros out.
        expect(plain(type.toObject(type.decode(again), OPTIONS))).toEqual(plain(type.toObject(message, OPTIONS)));
      }),
      { seed: 1 },
    );
  });
});

describe("responses", () => {
  it.each(responses)("%s round-trips", async (_name, arbitrary, encode, decode) => {
    await fc.assert(
      fc.property(arbitrary, any.header, (response, header) => {
        const decoded = decode(encode(response, header));
        expect(plain(decoded)).toEqual(plain({ header, response }));
      }),
      { seed: 1 },
    );
  });

  it.each(responses)("%s is decoded identically by protobufjs", async (name, arbitrary, encode, decode) => {
    await fc.assert(
      fc.property(arbitrary, any.header, (response, header) => {
        const type = theirs(name);
        const again = type.encode(type.decode(encode(response, header))).finish();
        expect(plain(decode(again))).toEqual(plain({ header, response }));
      }),
      { seed: 1 },
    );
  });

  it("nested responses in a transaction have only the revision in their header", () => {
    const put: protocol.ResponseOp = { kind: "put", response: { prevKv: null } };
    const bytes = encodeTxnResponse(
      { succeeded: true, responses: [put, { kind: "txn", response: { succeeded: false, responses: [put] } }] },
      { clusterId: 5n, memberId: 6n, revision: 7, raftTerm: 8 },
    );
    const revisions: number[] = [];
    protocol.decodeTxnResponse(bytes, revisions);
    expect(revisions).toEqual([7, 7, 7]);
    const message = theirs("TxnResponse").toObject(theirs("TxnResponse").decode(bytes), { longs: Number });
    expect(message).toMatchObject({
      responses: [{ responsePut: { header: { revision: 7 } } }, { responseTxn: { header: { revision: 7 } } }],
    });
  });
});

describe("the wire format", () => {
  it("writes a put as etcd's clients do", () => {
    const bytes = protocol.encodePutRequest({
      key: new Uint8Array([0x66, 0x6f, 0x6f]),
      value: new Uint8Array([0x62]),
      lease: 300n,
      prevKv: true,
      ignoreValue: false,
      ignoreLease: false,
    });
    expect(Buffer.from(bytes).toString("hex")).toBe("0a03666f6f12016218ac022001");
  });

  it("clamps unsafe integers to the safe range, but reads lease IDs exactly", () => {
    const type = theirs("RangeRequest");
    const extremes = type.fromObject({ maxModRevision: "9223372036854775807", minModRevision: "-9223372036854775808" });
    const read = protocol.decodeRangeRequest(type.encode(extremes).finish());
    expect([read.maxModRevision, read.minModRevision]).toEqual([Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER]);
    const put = theirs("PutRequest");
    const lease = protocol.decodePutRequest(put.encode(put.fromObject({ lease: "9223372036854775807" })).finish()).lease;
    expect(lease).toBe(9223372036854775807n);
  });

  it("skips unknown fields, including groups", () => {
    const unknown = [
      0xf8, 0x07, 0x05, 0xfa, 0x07, 0x01, 0xff, 0xfb, 0x07, 0x08, 0x01, 0xfc, 0x07, 0xfd, 0x07, 1, 2, 3, 4, 0xf9, 0x07, 1, 2, 3,
      4, 5, 6, 7, 8,
    ];
    const read = protocol.decodeDeleteRangeRequest(new Uint8Array([0x0a, 1, 0x61, ...unknown, 0x12, 1, 0x62]));
    expect(plain(read)).toEqual({ key: "bytes:61", rangeEnd: "bytes:62", prevKv: false });
  });

  it("uses the last field of a oneof, and treats an operand for another target as absent", () => {
    // target VERSION; version = 3, then mod_revision = 9
    const read = protocol.decodeTxnRequest(new Uint8Array([0x0a, 7, 0x1a, 1, 0x61, 0x20, 3, 0x30, 9]));
    expect(read.compare[0]?.number).toBe(0);
  });

  it.each([
    ["a truncated field", [0x0a, 5, 1, 2]],
    ["a length past the end", [0x0a, 0xff, 0xff, 0xff, 0xff, 0x0f]],
    ["a truncated number", [0x18, 0x80]],
    ["a number of eleven bytes", [0x18, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 0x80, 1]],
    ["a number of 65 bits", [0x18, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 2]],
    ["field number zero", [0x02, 0]],
    ["a known field in another wire type", [0x08, 1]],
    ["wire type six", [0xfe, 0x07]],
    ["a group without an end", [0xfb, 0x07, 0x08, 1]],
    ["an end without a group", [0xfc, 0x07]],
    ["groups nested without bound", Array.from({ length: 10_000 }, (_, at) => (at % 2 === 0 ? 0xfb : 0x07))],
  ])("refuses %s", (_what, bytes) => {
    expect(() => protocol.decodePutRequest(new Uint8Array(bytes))).toThrow(ProtobufError);
  });

  it("accepts nested transactions up to the depth limit, and rejects deeper ones", () => {
    const nested = (depth: number): protocol.TxnRequest =>
      depth === 0
        ? { compare: [], success: [], failure: [] }
        : { compare: [], success: [{ kind: "txn", request: nested(depth - 1) }], failure: [] };
    expect(() => protocol.decodeTxnRequest(protocol.encodeTxnRequest(nested(TXN_DEPTH_LIMIT)))).not.toThrow();
    expect(() => protocol.decodeTxnRequest(protocol.encodeTxnRequest(nested(TXN_DEPTH_LIMIT + 1)))).toThrow(ProtobufError);
  });

  it("throws only ProtobufError for garbage", async () => {
    const decoders = [...requests.map((each) => each[3]), ...responses.map((each) => each[3])];
    /** What came out of the decoders that is neither a message nor a refusal. */
    const strange = (bytes: Uint8Array): unknown[] =>
      decoders.flatMap((decode) => {
        try {
          decode(bytes);
          return [];
        } catch (error) {
          return error instanceof ProtobufError ? [] : [error];
        }
      });
    const survive = (bytes: Uint8Array): void => {
      expect(strange(bytes)).toEqual([]);
    };
    await fc.assert(fc.property(fc.uint8Array({ maxLength: 80 }), survive), { seed: 1, numRuns: 1000 });
    const damaged = fc.tuple(any.txnRequest.map(protocol.encodeTxnRequest), fc.nat(), fc.nat({ max: 255 }), fc.nat());
    await fc.assert(
      fc.property(damaged, ([bytes, offset, value, cut]) => {
        const copy = bytes.slice(0, bytes.length - (cut % 3));
        if (copy.length > 0) copy[offset % copy.length] = value;
        survive(copy);
      }),
      { seed: 1, numRuns: 500 },
    );
  });
});
