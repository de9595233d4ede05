/**
 * Stops the copying of a value that cannot fit its size limit. A small value can have a huge encoding, because it can refer to one text
 * or container many times, so measuring the encoded bytes would come too late for the heap and for the event loop.
 *
 * It counts no more bytes than the default codec writes. The exact limit is still checked on the encoded bytes.
 */

import { headOf } from "./arrays.js";
import { defaultCodec, type MachineCodec } from "./codec.js";
import { checkHeapCost, HeapMeter } from "./heap-meter.js";
import { temporalTypeOf } from "./temporal.js";
import { InvalidValue, isObject, type Meter } from "./values.js";

/** A custom codec may be more compact by this factor. */
const CUSTOM_CODEC_SLACK = 4;
/** A round trip holds a copy, the codec's own form of it, and the decoded value. */
const COPIES_IN_ROUND_TRIP = 3;

export class TooLarge extends InvalidValue {}

export class SizeMeter extends HeapMeter implements Meter {
  /** Whether the default codec will write a Temporal value. */
  hasTemporal = false;
  #left: number;
  readonly #limit: number;
  readonly #isDefaultCodec: boolean;

  constructor(codec: MachineCodec, maxBytes: number) {
    super();
    this.#isDefaultCodec = codec === defaultCodec;
    this.#limit = this.#isDefaultCodec ? maxBytes : CUSTOM_CODEC_SLACK * maxBytes;
    this.#left = this.#limit;
  }

  get used(): number {
    return this.#limit - this.#left;
  }

  /** Counts a key or a value, without its members. Throws TooLarge or TooLargeForHeap. */
  override add(value: unknown): void {
    if (typeof value === "string") this.#left -= value.length + 2;
    else if (typeof value === "bigint") this.#left -= value.toString(16).length;
    else if (!isObject(value)) this.#left -= 1;
    else if (Array.isArray(value)) this.#left -= value.length - headOf(value) + 1;
    else this.#left -= ArrayBuffer.isView(value) ? value.byteLength : 2;
    if (this.#left < 0) throw new TooLarge("the value is too large");
    super.add(value);
  }

  /** The default codec also holds the encoding in the heap, as text. */
  beforeRoundTrip(): void {
    checkHeapCost(COPIES_IN_ROUND_TRIP * (this.heapBytes + (this.#isDefaultCodec ? this.used : 0)));
  }

  /** The default codec writes all of a class instance before that is refused. What a custom codec writes is unknown. */
  addInside(leaf: object): void {
    if (!this.#isDefaultCodec || leaf instanceof Date || ArrayBuffer.isView(leaf)) return;
    const type = temporalTypeOf(leaf);
    if (type !== null) {
      this.hasTemporal = true;
      return this.add(type);
    }
    const objects = new Set([leaf]);
    for (const object of objects)
      for (const member of Object.values(object) as unknown[]) {
        this.add(member);
        if (isObject(member) && !ArrayBuffer.isView(member)) objects.add(member);
      }
  }
}
