/**
 * Splits a request body into JSON objects as its chunks arrive. The limits are enforced on the way, so that JSON.parse and the
 * encoder only see input that they can process quickly and without overflowing the stack.
 */
import { isUtf8 } from "node:buffer";
import { TXN_DEPTH_LIMIT } from "../../protocol/index.js";
import type { ReceiveBudget } from "../../transport/grpc/frame.js";
import { GrpcCode, GrpcError } from "../../transport/grpc/status.js";

/** A nested transaction takes three levels: the list of operations, the operation and the transaction. */
export const MAX_DEPTH = 3 * TXN_DEPTH_LIMIT;
/** A transaction with 128 comparisons and 128 operations in each branch has about 2,500. */
export const MAX_VALUES = 65_536;
/** A double cannot represent every integer of this length, such as a lease ID. */
const LONG_NUMBER_LENGTH = 16;

const code = (character: string): number => character.charCodeAt(0);
const QUOTE = code('"');
const BACKSLASH = code("\\");
const COMMA = code(",");
const OPEN_BRACE = code("{");
const CLOSE_BRACE = code("}");
const OPEN_BRACKET = code("[");
const CLOSE_BRACKET = code("]");
const NUMBER_BYTES: ReadonlySet<number> = new Set(Buffer.from("0123456789+-.eE"));
/** White space, and the bytes of a byte order mark. */
const SEPARATORS: ReadonlySet<number> = new Set(Buffer.from(" \t\r\n\uFEFF"));
const EMPTY = Buffer.alloc(0);

export class JsonReader {
  readonly #maxBytes: number;
  readonly #budget: ReceiveBudget;
  /** The part of the current object that arrived in earlier chunks. */
  #held = EMPTY;
  #heldBytes = 0;
  #depth = 0;
  #values = 0;
  #isInString = false;
  #isEscaped = false;
  #numberLength = 0;
  /** The start and end offsets of the long numbers in the current object. */
  #longNumbers: (readonly [number, number])[] = [];

  constructor(maxBytes: number, budget: ReceiveBudget) {
    this.#maxBytes = maxBytes;
    this.#budget = budget;
  }

  get midObject(): boolean {
    return this.#depth > 0;
  }

  /** Yields the objects that `chunk` completes. Long integers in them are strings. Throws a GrpcError. */
  *read(chunk: Buffer): Generator<unknown, void> {
    let start = 0;
    while (start < chunk.length) {
      if (!this.midObject && !startsObject(chunk[start] ?? 0)) {
        start += 1;
        continue;
      }
      const end = this.#scan(chunk, start);
      const part = chunk.subarray(start, end);
      if (this.#heldBytes + part.length > this.#maxBytes)
        throw new GrpcError(GrpcCode.RESOURCE_EXHAUSTED, `the request exceeds the limit of ${this.#maxBytes} bytes of JSON`);
      if (this.midObject) this.#hold(part);
      else yield this.#complete(part);
      start = end;
    }
  }

  /** Frees the buffer. Must be called when the call ends. */
  release(): void {
    this.#budget.giveBack(this.#held.length);
    this.#held = EMPTY;
    this.#heldBytes = 0;
  }

  /** Returns the offset after the current object, or the length of the chunk if the object continues. */
  #scan(chunk: Buffer, start: number): number {
    for (let at = start; at < chunk.length; at += 1) {
      const byte = chunk[at] ?? 0;
      if (this.#isInString) {
        this.#isInString = this.#isEscaped || byte !== QUOTE;
        this.#isEscaped = !this.#isEscaped && byte === BACKSLASH;
      } else if (NUMBER_BYTES.has(byte)) {
        this.#numberLength += 1;
      } else {
        this.#endNumber(this.#heldBytes + at - start);
        this.#punctuation(byte);
        if (!this.midObject) return at + 1;
      }
    }
    return chunk.length;
  }

  #endNumber(offset: number): void {
    if (this.#numberLength >= LONG_NUMBER_LENGTH && this.#longNumbers.length < MAX_VALUES)
      this.#longNumbers.push([offset - this.#numberLength, offset]);
    this.#numberLength = 0;
  }

  #punctuation(byte: number): void {
    const opens = byte === OPEN_BRACE || byte === OPEN_BRACKET;
    if (byte === QUOTE) this.#isInString = true;
    else if (byte === CLOSE_BRACE || byte === CLOSE_BRACKET) this.#depth -= 1;
    else if (opens) this.#depth += 1;
    if (opens || byte === COMMA) this.#values += 1;
    if (this.#depth > MAX_DEPTH) throw malformed(`the request is nested more than ${MAX_DEPTH} levels deep`);
    if (this.#values > MAX_VALUES) throw malformed(`the request has more than ${MAX_VALUES} JSON values`);
  }

  #hold(part: Buffer): void {
    const needed = this.#heldBytes + part.length;
    if (needed > this.#held.length) {
      const capacity = Math.min(Math.max(needed, 2 * this.#held.length), this.#maxBytes);
      this.#budget.take(capacity - this.#held.length);
      const grown = Buffer.allocUnsafeSlow(capacity);
      this.#held.copy(grown, 0, 0, this.#heldBytes);
      this.#held = grown;
    }
    part.copy(this.#held, this.#heldBytes);
    this.#heldBytes = needed;
  }

  #complete(last: Buffer): unknown {
    const bytes = this.#heldBytes === 0 ? last : Buffer.concat([this.#held.subarray(0, this.#heldBytes), last]);
    const longNumbers = this.#longNumbers;
    this.release();
    this.#longNumbers = [];
    this.#values = 0;
    if (!isUtf8(bytes)) throw malformed("the request is not valid UTF-8");
    try {
      return JSON.parse(withQuotedNumbers(bytes, longNumbers));
    } catch (error) {
      // Only a message that gives a position is passed on. The others quote the request, which may contain a password.
      const { message } = error as Error;
      throw malformed(
        `the request is not valid JSON: ${message.includes('"') ? "check its quotes, commas and values" : message}`,
      );
    }
  }
}

function startsObject(byte: number): boolean {
  if (SEPARATORS.has(byte)) return false;
  if (byte === OPEN_BRACE) return true;
  throw malformed(`the request must be a JSON object, but starts with ${JSON.stringify(String.fromCharCode(byte))}`);
}

function withQuotedNumbers(bytes: Buffer, numbers: readonly (readonly [number, number])[]): string {
  let text = "";
  let copied = 0;
  for (const [start, end] of numbers) {
    text += `${bytes.toString("utf8", copied, start)}"${bytes.toString("latin1", start, end)}"`;
    copied = end;
  }
  return text + bytes.toString("utf8", copied);
}

export function malformed(message: string): GrpcError {
  return new GrpcError(GrpcCode.INVALID_ARGUMENT, message);
}
