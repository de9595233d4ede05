/** Decodes clients' requests, and gives malformed ones the status that gRPC for Go gives them. */
import { create, type DescField, type DescMessage, type MessageShape, ScalarType } from "@bufbuild/protobuf";
import { LENGTH_DELIMITED, ProtobufError, VARINT, WireReader, WireWriter } from "../../protocol/index.js";
import { decode } from "../../protocol/rpc.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

/** Decodes with a hand-written codec. */
export function decodeWith<T>(codec: (bytes: Uint8Array) => T, bytes: Uint8Array): T {
  try {
    return codec(bytes);
  } catch (error) {
    if (!(error instanceof ProtobufError)) throw error;
    throw new GrpcError(GrpcCode.INTERNAL, `grpc: error unmarshalling request: ${error.message}`);
  }
}

/** Quorate's own fields in etcd's messages start at this number. */
const FIRST_EXTENSION = 1000;

/** Decodes a generated message. If etcd defines no fields for the request type, malformed bytes are ignored. */
export function decodeRequest<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> {
  if (schema.fields.length === 0) return create(schema);
  try {
    return decodeWith((request) => decode(schema, normalized(schema, request)), bytes);
  } catch (error) {
    if (schema.fields.every(({ number }) => number >= FIRST_EXTENSION)) return create(schema);
    throw error;
  }
}

/** Converts an int64 field. Values beyond the safe integers, which revisions never reach, become the nearest safe integer. */
export function clampedNumber(value: bigint): number {
  return Math.max(Math.min(Number(value), Number.MAX_SAFE_INTEGER), -Number.MAX_SAFE_INTEGER);
}

/**
 * Validates a message, and rewrites it to contain only what the generated decoder reads correctly. That decoder ignores wire
 * types, so it would misread a field of the wrong type and everything after it, and it throws on invalid UTF-8. This server skips
 * such a field as unknown, and replaces invalid UTF-8 with U+FFFD.
 */
function normalized(schema: DescMessage, bytes: Uint8Array): Uint8Array {
  const reader = new WireReader(bytes);
  const writer = new WireWriter(bytes.length + 20);
  for (let tag = reader.tag(); tag !== 0; tag = reader.tag()) {
    const field = schema.fields.find(({ number }) => number === tag >>> 3);
    if (field === undefined || (tag & 7) !== wireTypeOf(field)) {
      reader.skip(tag);
    } else if ((tag & 7) === VARINT) {
      writer.varint(tag);
      writer.exactVarint(reader.uint64Exact());
    } else {
      const value = normalizedValue(field, reader.view());
      writer.alwaysBytesField(field.number, value, 0, value.length);
    }
  }
  return writer.finish();
}

function normalizedValue(field: DescField, value: Uint8Array): Uint8Array {
  if (field.message !== undefined) return normalized(field.message, value);
  return field.scalar === ScalarType.STRING ? Buffer.from(Buffer.from(value).toString("utf8")) : value;
}

/** The requests that are decoded here have no fixed-width numbers, packed lists or maps. A test checks that. */
function wireTypeOf({ message, scalar }: DescField): number {
  return message !== undefined || scalar === ScalarType.STRING || scalar === ScalarType.BYTES ? LENGTH_DELIMITED : VARINT;
}
