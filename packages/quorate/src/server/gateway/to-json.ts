/**
 * Converts a protobuf response to JSON, by its descriptor and a part at a time. Converting a large range at once, as the protobuf
 * runtime does, would take several times its size in memory, and block the event loop long enough to cause an election.
 *
 * The input comes from this server's own encoders, which write each field once and the items of a list consecutively.
 *
 * Source: "ProtoJSON Format" in the documentation of Protocol Buffers, with the original field names, as in etcd.
 */
import { type DescField, type DescMessage, ScalarType } from "@bufbuild/protobuf";
import { VARINT } from "../../protocol/index.js";
import { bytesOf, type Reply } from "../../transport/grpc/frame.js";

interface OpenMessage {
  readonly schema: DescMessage;
  /** The offset at which the message ends. */
  readonly end: number;
  /** The field that was written last. */
  last: DescField | null;
}

export class JsonText {
  readonly #input: ChunkReader;
  /** The innermost message is last. */
  readonly #open: OpenMessage[];
  readonly #suffix: string;
  #text: string;

  constructor(schema: DescMessage, message: Reply, prefix = "", suffix = "") {
    this.#input = new ChunkReader(message instanceof Uint8Array ? [message] : message);
    this.#open = [{ schema, end: bytesOf(message), last: null }];
    this.#text = `${prefix}{`;
    this.#suffix = suffix;
  }

  get isComplete(): boolean {
    return this.#open.length === 0;
  }

  /** Returns the next part of the text. It exceeds `length` by at most one value. */
  take(length: number): string {
    for (let message = this.#open.at(-1); message !== undefined && this.#text.length < length; message = this.#open.at(-1)) {
      if (this.#input.offset < message.end) {
        this.#addField(message);
      } else {
        this.#text += message.last?.fieldKind === "list" ? "]}" : "}";
        this.#open.pop();
      }
    }
    const text = this.#text;
    this.#text = "";
    return this.isComplete ? text + this.#suffix : text;
  }

  #addField(message: OpenMessage): void {
    const tag = Number(this.#input.varint());
    const field = message.schema.fields.find(({ number }) => number === tag >>> 3);
    if (field === undefined) throw new Error(`${message.schema.typeName} has no field ${tag >>> 3}`);
    // The value of a number, or the length of anything else.
    const varint = this.#input.varint();
    if (varint === 0 && field.fieldKind !== "message" && field.fieldKind !== "list" && field.oneof === undefined) return;
    this.#text += separator(message.last, field);
    message.last = field;
    if (field.message !== undefined) {
      this.#text += "{";
      this.#open.push({ schema: field.message, end: this.#input.offset + Number(varint), last: null });
    } else {
      this.#text += (tag & 7) === VARINT ? numberText(field, varint) : stringText(field, this.#input.bytes(Number(varint)));
    }
  }
}

/** The text between the previous value and the next one. */
function separator(last: DescField | null, field: DescField): string {
  if (field === last) return ",";
  const closing = last === null ? "" : last.fieldKind === "list" ? "]," : ",";
  return `${closing}"${field.name}":${field.fieldKind === "list" ? "[" : ""}`;
}

function numberText(field: DescField, value: number | bigint): string {
  if (field.scalar === ScalarType.BOOL) return String(value !== 0);
  if (field.scalar === ScalarType.UINT64) return `"${value}"`;
  if (field.scalar === ScalarType.INT64) return `"${typeof value === "bigint" ? BigInt.asIntN(64, value) : value}"`;
  if (field.scalar === ScalarType.UINT32) return String(value);
  const int32 = Number(BigInt.asIntN(32, BigInt(value)));
  return JSON.stringify(field.enum?.values.find(({ number }) => number === int32)?.name ?? int32);
}

function stringText(field: DescField, bytes: Buffer): string {
  if (field.scalar === ScalarType.BYTES) return `"${bytes.toString("base64")}"`;
  if (field.scalar === ScalarType.STRING) return JSON.stringify(bytes.toString("utf8"));
  throw new Error(`the gateway does not support the type of ${field.toString()}`);
}

/** Reads a message that is split anywhere, without joining its chunks. */
class ChunkReader {
  offset = 0;
  readonly #chunks: Iterator<Uint8Array>;
  #chunk: Buffer = Buffer.alloc(0);
  #at = 0;

  constructor(chunks: readonly Uint8Array[]) {
    this.#chunks = chunks.values();
  }

  /** Returns a bigint only if the value takes more than seven bytes. */
  varint(): number | bigint {
    let low = 0;
    for (let factor = 1; factor < 2 ** 49; factor *= 128) {
      const byte = this.#byte();
      low += (byte & 127) * factor;
      if (byte < 128) return low;
    }
    let value = BigInt(low);
    for (let shift = 49n; ; shift += 7n) {
      const byte = this.#byte();
      value |= BigInt(byte & 127) << shift;
      if (byte < 128) return value;
    }
  }

  bytes(length: number): Buffer {
    const parts: Buffer[] = [];
    for (let missing = length; missing > 0;) {
      this.#refill();
      const part = this.#chunk.subarray(this.#at, this.#at + missing);
      parts.push(part);
      this.#at += part.length;
      missing -= part.length;
    }
    this.offset += length;
    return parts.length === 1 && parts[0] !== undefined ? parts[0] : Buffer.concat(parts);
  }

  #byte(): number {
    this.#refill();
    this.offset += 1;
    this.#at += 1;
    return this.#chunk[this.#at - 1] ?? 0;
  }

  #refill(): void {
    while (this.#at === this.#chunk.length) {
      const next = this.#chunks.next();
      if (next.done === true) throw new Error("the response ends inside a field");
      this.#chunk = Buffer.from(next.value.buffer, next.value.byteOffset, next.value.length);
      this.#at = 0;
    }
  }
}
