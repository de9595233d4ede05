/** The hand-written codecs of the hot paths agree with the code that is generated from the .proto files. */

import { type DescMessage, fromBinary, toBinary } from "@bufbuild/protobuf";
import * as fc from "fast-check";
import { expect, test } from "vitest";
import * as kv from "../../src/protocol/gen/kv_pb.js";
import * as watch from "../../src/protocol/gen/watch_pb.js";
import * as protocol from "../../src/protocol/index.js";
import * as any from "../store/arbitraries.js";
import {
  encodeDeleteRangeResponse,
  encodePutResponse,
  encodeRangeResponse,
  encodeTxnResponse,
  encodeWatchResponse,
} from "./encoders.js";

const RUNS = { seed: 1, numRuns: 100 };

/** Makes the two representations comparable: integers of any type, bytes of any class, and absent messages. */
function plain(value: unknown): unknown {
  if (value instanceof Uint8Array) return Buffer.from(value).toString("hex");
  if (typeof value === "number" || typeof value === "bigint") return String(value);
  if (Array.isArray(value)) return value.map(plain);
  if (typeof value !== "object" || value === null) return value;
  const fields = Object.entries(value).filter(([name, field]) => name !== "$typeName" && field !== null && field !== undefined);
  return Object.fromEntries(fields.map(([name, field]) => [name, plain(field)]));
}

const capitalized = (word: string): string => word.charAt(0).toUpperCase() + word.slice(1);

/** The generated shape of a transaction, whose oneofs the hand-written types flatten. */
function txnFields({ compare, success, failure }: protocol.TxnRequest): object {
  const operation = (each: protocol.RequestOp): object => {
    if (each.kind === "empty") return { request: { case: undefined } };
    return {
      request: { case: `request${capitalized(each.kind)}`, value: each.kind === "txn" ? txnFields(each.request) : each.request },
    };
  };
  const comparison = ({ number, value, lease, ...rest }: protocol.Compare): object => {
    const name = ["version", "createRevision", "modRevision", "value", "lease"][rest.target];
    const operand = name === "value" ? value : name === "lease" ? lease : number;
    // The hand-written encoder omits an operand that is zero, which etcd reads the same way.
    const isOmitted = operand === 0 || operand === 0n;
    return { ...rest, targetUnion: isOmitted ? {} : { case: name, value: operand } };
  };
  return { compare: compare.map(comparison), success: success.map(operation), failure: failure.map(operation) };
}

function txnResponseFields({ succeeded, responses }: protocol.TxnResponse): object {
  const operation = ({ kind, response }: protocol.ResponseOp): object => ({
    response: { case: `response${capitalized(kind)}`, value: kind === "txn" ? txnResponseFields(response) : response },
  });
  return { succeeded, responses: responses.map(operation) };
}

function watchRequestFields(request: protocol.WatchRequest): object {
  if (request.kind === "empty") return { requestUnion: { case: undefined } };
  const value = request.kind === "create" ? request.request : request.kind === "cancel" ? { watchId: request.watchId } : {};
  return { requestUnion: { case: `${request.kind}Request`, value } };
}

/** The generated code must read the same fields from our bytes, and we must read the same value from its bytes. */
function agree<Value>(
  schema: DescMessage,
  arbitrary: fc.Arbitrary<Value>,
  encode: (value: Value) => Uint8Array,
  decode: (bytes: Uint8Array) => Value,
  fields: (value: Value) => unknown = (value) => value,
): void {
  test(schema.name, async () => {
    const property = fc.property(arbitrary, (value) => {
      const generated = fromBinary(schema, encode(value));
      expect(plain(generated)).toMatchObject(plain(fields(value)) as object);
      expect(plain(decode(toBinary(schema, generated, { writeUnknownFields: false })))).toEqual(plain(value));
    });
    await fc.assert(property, RUNS);
  });
}

function agreeOnResponse<Response extends object>(
  schema: DescMessage,
  arbitrary: fc.Arbitrary<Response>,
  encode: (response: Response, header: protocol.ResponseHeader) => Uint8Array,
  decode: (bytes: Uint8Array) => protocol.Decoded<Response>,
  fields: (response: Response) => object = (response) => response,
): void {
  agree<protocol.Decoded<Response>>(
    schema,
    fc.record({ header: any.header, response: arbitrary }),
    ({ header, response }) => encode(response, header),
    decode,
    ({ header, response }) => ({ header, ...fields(response) }),
  );
}

agree(kv.RangeRequestSchema, any.rangeRequest, protocol.encodeRangeRequest, protocol.decodeRangeRequest);
agree(kv.PutRequestSchema, any.putRequest, protocol.encodePutRequest, protocol.decodePutRequest);
agree(kv.DeleteRangeRequestSchema, any.deleteRangeRequest, protocol.encodeDeleteRangeRequest, protocol.decodeDeleteRangeRequest);
agree(kv.CompactionRequestSchema, any.compactionRequest, protocol.encodeCompactionRequest, protocol.decodeCompactionRequest);
agree(kv.TxnRequestSchema, any.txnRequest, protocol.encodeTxnRequest, protocol.decodeTxnRequest, txnFields);
agreeOnResponse(kv.RangeResponseSchema, any.rangeResponse, encodeRangeResponse, protocol.decodeRangeResponse);
agreeOnResponse(kv.PutResponseSchema, any.putResponse, encodePutResponse, protocol.decodePutResponse);
agreeOnResponse(
  kv.DeleteRangeResponseSchema,
  any.deleteRangeResponse,
  encodeDeleteRangeResponse,
  protocol.decodeDeleteRangeResponse,
);
agreeOnResponse(
  kv.TxnResponseSchema,
  any.txnResponse,
  encodeTxnResponse,
  (bytes) => protocol.decodeTxnResponse(bytes),
  txnResponseFields,
);
agree(watch.WatchRequestSchema, any.watchRequest, protocol.encodeWatchRequest, protocol.decodeWatchRequest, watchRequestFields);
agree(watch.WatchResponseSchema, any.watchResponse, encodeWatchResponse, protocol.decodeWatchResponse);
