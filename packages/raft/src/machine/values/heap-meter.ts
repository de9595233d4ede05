/**
 * Stops a copy that would take more than a quarter of the heap. The limits on encoded size cannot do that, because an object that takes
 * three bytes in the encoding takes twenty times as many in the heap.
 */
import { HEAP_LIMIT } from "../../platform/process/heap-limit.js";
import { mebibytes } from "../../runtime/api/heap-policy.js";
import { CommandError } from "./errors.js";
import { InvalidValue, isObject, type Meter } from "./values.js";

const MAX_BYTES = HEAP_LIMIT / 4;
/** What V8 needs for a reference, for an object, array or Date, and for a Map, Set or byte array, each without its members. */
const SLOT_BYTES = 8;
const OBJECT_BYTES = 64;
const COLLECTION_BYTES = 208;
const [QUOTE, BACKSLASH, COMMA, OPEN_ARRAY, OPEN_OBJECT] = Buffer.from('"\\,[{');

export class TooLargeForHeap extends InvalidValue {
  constructor() {
    super(
      `copying a value would take more than a quarter of the heap (${mebibytes(MAX_BYTES)}): pass or return less in one call, or raise --max-old-space-size`,
    );
  }
}

export function checkHeapCost(bytes: number): void {
  if (bytes > MAX_BYTES) throw new TooLargeForHeap();
}

/** Reports a query's result that does not fit as an error of that query. */
export function withinHeap<Result>(copy: () => Result): Result {
  try {
    return copy();
  } catch (error) {
    throw error instanceof TooLargeForHeap ? new CommandError(`the result of the query is too large: ${error.message}`) : error;
  }
}

export class HeapMeter implements Meter {
  /** What the copies take. They share their strings with the original. */
  heapBytes = 0;

  add(value: unknown): void {
    this.heapBytes += isObject(value) ? SLOT_BYTES + bytesOfObject(value) : SLOT_BYTES;
    checkHeapCost(this.heapBytes);
  }
}

function bytesOfObject(value: object): number {
  return value instanceof Map || value instanceof Set || ArrayBuffer.isView(value) ? COLLECTION_BYTES : OBJECT_BYTES;
}

/** Throws TooLargeForHeap instead of letting the default codec decode too many values. */
export function checkDecodedSize(json: Uint8Array): void {
  if (json.length * OBJECT_BYTES <= MAX_BYTES) return;
  let bytes = json.length;
  let isInString = false;
  for (let index = 0; index < json.length; index += 1) {
    const byte = json[index];
    if (byte === QUOTE) isInString = !isInString;
    else if (byte === BACKSLASH) index += 1;
    else if (!isInString) bytes += byte === COMMA ? SLOT_BYTES : byte === OPEN_ARRAY || byte === OPEN_OBJECT ? OBJECT_BYTES : 0;
  }
  checkHeapCost(bytes);
}
