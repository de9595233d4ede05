/**
 * Entry format 3, in which consecutive commands share one entry. Logs store it, so it must not change
 * (docs/internals/versioned-machines.md).
 *
 * It starts like an effects entry without a name or changes, whose result has the outcome of every slot (runtime/api/slots.ts). The rest
 * is a step of kind 6, at which release 0.13.0 stops: it would skip an entry with a new first byte, and silently fall behind. The step is
 * a binary document (values/binary.ts) with one record per slot: the command's name, its object, its changes and its steps.
 */
import { ByteWriter, DecodeError } from "../../core/bytes.js";
import type { Slot } from "../../runtime/api/executor.js";
import { bytesOfSlot, countSlots, SLOTS_HEADER_BYTES, SlotOutcome, Slots, writeSlots } from "../../runtime/api/slots.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { BinaryReader, BinaryWriter } from "../values/binary.js";
import { type Change, NONE } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import type { StateTree } from "../values/state-tree.js";
import { applyBinaryChanges, readBinaryChanges, writeBinaryChanges } from "./binary-changes.js";
import { applyChanges, EFFECTS, type Link } from "./entries.js";
import { BATCH, type Create, decodeSteps, encodeSteps, type Step } from "./steps.js";

/** What a command, a timer or an acknowledgement has done. */
export interface CommandEffects {
  /** For tools. Empty if it is not a command. */
  readonly name: string;
  /** Present if it concerns an object in a shard. */
  readonly object?: string | undefined;
  /** Present if the command has created its object. It precedes the changes. */
  readonly creation?: Create | undefined;
  readonly result: Uint8Array;
  readonly changes: readonly Change[];
  readonly steps: readonly Step[];
}

/** The offsets of the name's length and of the result. */
const NAME_AT = 17;
const RESULT_AT = 22;
/** Everything but the result and the document. */
const HEADER_BYTES = 27;
/** The bits of a record's first byte say which parts follow. Encoded changes are those of `encodeChanges`. */
const BINARY_CHANGES = 1;
const ENCODED_CHANGES = 2;
const STEPS = 4;
/** These two need entry format 4. */
const OBJECT = 8;
const CREATION = 16;

/** The number of slots in an entry, without decoding it. 0 if it has a single result. */
export function slotsIn(data: Uint8Array): number {
  const count = data[0] === EFFECTS && data[NAME_AT] === 0 ? countSlots(data, RESULT_AT) : 0;
  // A migration has an empty result, so the length of its changes is in that place.
  for (let at = NAME_AT + 1; count > 0 && at < RESULT_AT; at += 1) if (data[at] !== 0) return count;
  return 0;
}

export class BatchEncoder {
  /** Whether a caller will see the entry's index. */
  revealsIndex = false;
  readonly #writer = new BinaryWriter();
  readonly #slots: SlotOutcome[] = [];
  #slotBytes = SLOTS_HEADER_BYTES;

  /** `encoded` replaces the binary form of the changes, which only the default codec's values have. */
  constructor(command: CommandEffects, encoded: Uint8Array | null, slot: Slot) {
    this.add(command, encoded, slot, Number.POSITIVE_INFINITY);
  }

  get count(): number {
    return this.#slots.length;
  }

  get minSize(): number {
    return HEADER_BYTES + this.#slotBytes + this.#writer.minSize;
  }

  get maxSize(): number {
    return HEADER_BYTES + this.#slotBytes + this.#writer.maxSize;
  }

  /** Returns false, and adds nothing, if the entry might then exceed `maxBytes`. */
  add(command: CommandEffects, encoded: Uint8Array | null, slot: Slot, maxBytes: number): boolean {
    const { name, object, creation, result, changes, steps } = command;
    const writer = this.#writer;
    const outcome = new SlotOutcome(slot.session, result);
    const slotBytes = bytesOfSlot(outcome);
    const form = changes.length === 0 ? 0 : encoded === null ? BINARY_CHANGES : ENCODED_CHANGES;
    writer.mark();
    writer.byte(
      form | (steps.length === 0 ? 0 : STEPS) | (object === undefined ? 0 : OBJECT) | (creation === undefined ? 0 : CREATION),
    );
    writer.string(name);
    if (object !== undefined) writer.string(object);
    if (creation !== undefined) writer.blob(encodeSteps([creation]));
    if (form === BINARY_CHANGES) writeBinaryChanges(writer, changes);
    else if (form === ENCODED_CHANGES) writer.blob(encoded as Uint8Array);
    if (steps.length > 0) writer.blob(encodeSteps(steps));
    if (this.maxSize + slotBytes > maxBytes) {
      writer.rewind();
      return false;
    }
    this.#slots.push(outcome);
    this.#slotBytes += slotBytes;
    this.revealsIndex ||= slot.revealsIndex;
    return true;
  }

  finish({ base, stamp }: Link, arena: PayloadArena): Uint8Array {
    const slots = this.#slots;
    const single = slots.length === 1 && slots[0]?.session === null ? slots[0].result : null;
    const resultBytes = single?.length ?? this.#slotBytes;
    const document = this.#writer.finish();
    const writer = new ByteWriter(arena.allocate(HEADER_BYTES + resultBytes + document.length));
    writer.u8(EFFECTS);
    writer.u64(base);
    writer.u64(stamp);
    writer.u8(0);
    writer.u32(resultBytes);
    if (single === null) writeSlots(writer, slots);
    else writer.raw(single);
    writer.u32(0);
    writer.u8(BATCH);
    writer.raw(document);
    return writer.finish();
  }
}

/** The parts of a batch entry. */
interface Batch {
  readonly result: Uint8Array;
  readonly records: Uint8Array;
}

/** The machine to which a batch is applied. `object` is undefined unless it is a shard. */
export interface BatchTarget {
  readonly codec: MachineCodec;
  treeOf(object: string | undefined): StateTree;
  applySteps(object: string | undefined, steps: readonly Step[]): void;
}

/** Applies the records in order. Throws a DecodeError, after which the machine must not be used. */
export function applyBatch(batch: Batch, target: BatchTarget): void {
  const reader = new BinaryReader(batch.records);
  for (let left = countSlots(batch.result) || 1; left > 0; left -= 1) {
    const parts = readParts(reader);
    reader.string();
    const object = parts & OBJECT ? reader.string() : undefined;
    if (parts & CREATION) target.applySteps(object, decodeSteps(reader.blob()));
    if (parts & BINARY_CHANGES) applyBinaryChanges(reader, target.treeOf(object));
    else if (parts & ENCODED_CHANGES) applyChanges(target.codec, reader.blob(), target.treeOf(object));
    if (parts & STEPS) target.applySteps(object, decodeSteps(reader.blob()));
  }
  if (!reader.isDone) throw new DecodeError("has more records than slots");
}

/** A slot as tools show it. Its changes are bytes if they were encoded with the machine's codec. */
export interface SlotRecord extends SlotOutcome {
  readonly name: string;
  readonly object?: string | undefined;
  readonly changes: readonly Change[] | Uint8Array;
  readonly steps: readonly Step[];
}

export function readBatch({ result, records }: Batch): SlotRecord[] {
  const reader = new BinaryReader(records);
  const slots = countSlots(result) === 0 ? null : new Slots(result);
  return Array.from({ length: slots?.count ?? 1 }, (_, slot) => {
    const parts = readParts(reader);
    const name = reader.string();
    const object = parts & OBJECT ? reader.string() : undefined;
    const creation = parts & CREATION ? decodeSteps(reader.blob()) : NONE;
    return {
      session: slots?.sessions?.[slot] ?? null,
      result: slots?.resultAt(slot) ?? result,
      name,
      object,
      changes: parts & BINARY_CHANGES ? readBinaryChanges(reader) : parts & ENCODED_CHANGES ? reader.blob() : NONE,
      steps: [...creation, ...(parts & STEPS ? decodeSteps(reader.blob()) : NONE)],
    };
  });
}

function readParts(reader: BinaryReader): number {
  const parts = reader.byte();
  if (parts >= 2 * CREATION || (parts & BINARY_CHANGES && parts & ENCODED_CHANGES))
    throw new DecodeError(`has a record of the unknown kind ${parts}`);
  return parts;
}
