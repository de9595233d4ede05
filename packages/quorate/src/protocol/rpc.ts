/**
 * Encodes and decodes the messages that are generated from `proto/`.
 *
 * This file and `gen/` are not exported from index.ts, so that the state machine does not load the protobuf runtime.
 */
import {
  create,
  type DescMessage,
  type DescMethod,
  fromBinary,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from "@bufbuild/protobuf";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { ProtobufError } from "./wire-format.js";

/** The `:path` of a method's calls, such as `/etcdserverpb.KV/Put`. */
export function pathOf({ parent, name }: DescMethod): string {
  return `/${parent.typeName}/${name}`;
}

export function encode<Schema extends DescMessage>(schema: Schema, fields: MessageInitShape<Schema>): Uint8Array {
  return toBinary(schema, create(schema, fields));
}

/** Throws a ProtobufError, like the hand-written codecs. Byte fields are views of `bytes`. */
export function decode<Schema extends DescMessage>(schema: Schema, bytes: Uint8Array): MessageShape<Schema> {
  try {
    return fromBinary(schema, bytes, { readUnknownFields: false });
  } catch (error) {
    throw new ProtobufError(errorMessage(error));
  }
}
