/** Turns the effects of a leader's commands into entries, and stages them in the pipeline once they are known to fit. */
import type { Entries, Slot } from "../../runtime/api/executor.js";
import { MAX_SLOTS } from "../../runtime/api/slots.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { defaultCodec } from "../values/codec.js";
import { MAX_NAME_BYTES } from "../values/messages.js";
import type { Applied } from "./applied.js";
import { BatchEncoder, type CommandEffects } from "./batch-entry.js";
import { type Effects, encodeChanges, encodeEffects } from "./entries.js";
import type { Pipeline } from "./pipeline.js";

/** Members pause only between entries, so a batch entry is closed at this size. */
const FULL_BYTES = 64 * 1024;
/** For the same reason, it is closed once applying it means unpacking this much. */
const FULL_PACKED_BYTES = 512 * 1024;

export interface WriterParts {
  readonly applied: Applied;
  readonly pipeline: Pipeline;
  readonly arena: PayloadArena;
  readonly maxEntryBytes: number;
}

/** The size of an entry that exceeds `maxEntryBytes`, and its parts. */
export interface Oversize {
  readonly bytes: number;
  readonly effects: Effects;
}

export class EntryWriter {
  readonly #parts: WriterParts;
  #open: BatchEncoder | null = null;
  #closed: { readonly entries: Uint8Array[]; readonly counts: number[] } = { entries: [], counts: [] };
  #closedBytes = 0;
  /** Of the objects in the open entry. */
  #packedBytes = 0;

  constructor(parts: WriterParts) {
    this.#parts = parts;
  }

  /** The size of everything that has been added. */
  get bytes(): number {
    return this.#closedBytes + (this.#open?.minSize ?? 0);
  }

  /** Adds a command to a batch entry. If it does not fit, nothing changes. Throws what a custom codec throws. */
  addToBatch(command: CommandEffects, slot: Slot): Oversize | null {
    const { applied, pipeline, arena, maxEntryBytes } = this.#parts;
    const { codec } = applied.definition;
    const encoded = codec === defaultCodec ? null : encodeChanges(codec, command.changes);
    if (slot.revealsIndex && this.#open?.revealsIndex === true) this.#close();
    if (this.#open?.add(command, encoded, slot, maxEntryBytes) === false) this.#close();
    if (this.#open === null) {
      const open = new BatchEncoder(command, encoded, slot);
      if (open.maxSize > maxEntryBytes) return this.#addLarge(open.finish(pipeline.link, arena), command, slot);
      this.#open = open;
    }
    pipeline.stage(command);
    if (command.object !== undefined) this.#packedBytes += applied.packedBytesOf?.(command.object) ?? 0;
    if (this.#open.count === MAX_SLOTS || this.#open.minSize >= FULL_BYTES || this.#packedBytes >= FULL_PACKED_BYTES)
      this.#close();
    return null;
  }

  /** A float can be shorter in JSON, and a command that fits in format 2 must not fail because of an upgrade. */
  #addLarge(entry: Uint8Array, command: CommandEffects, slot: Slot): Oversize | null {
    const { pipeline, arena, maxEntryBytes } = this.#parts;
    if (entry.length <= maxEntryBytes) return this.#stage(entry, command);
    if (slot.session === null && command.object === undefined && command.creation === undefined) return this.addAlone(command);
    // Only a batch entry has space for those.
    const effects = this.#effectsOf(command);
    const second = new BatchEncoder(command, effects.changes, slot).finish(pipeline.link, arena);
    return second.length <= maxEntryBytes ? this.#stage(second, command) : { bytes: second.length, effects };
  }

  /** Like `addToBatch`, for an entry of format 2. */
  addAlone(command: CommandEffects): Oversize | null {
    const { pipeline, arena, maxEntryBytes } = this.#parts;
    this.#close();
    const effects = this.#effectsOf(command);
    const entry = encodeEffects(pipeline.link, effects, arena);
    return entry.length <= maxEntryBytes ? this.#stage(entry, command) : { bytes: entry.length, effects };
  }

  #effectsOf({ name, result, changes, steps }: CommandEffects): Effects {
    const hasMoves = changes.some(({ moves = [] }) => moves.length > 0);
    return {
      name: Buffer.from(name).subarray(0, MAX_NAME_BYTES),
      result,
      changes: encodeChanges(this.#parts.applied.definition.codec, changes),
      steps: hasMoves ? [{ kind: "moves" }, ...steps] : steps,
    };
  }

  /** Closes the open entry, and returns the entries since the last call. */
  take(): Entries {
    this.#close();
    const closed = this.#closed;
    this.#closed = { entries: [], counts: [] };
    return closed;
  }

  #stage(entry: Uint8Array, command: CommandEffects): null {
    this.#parts.pipeline.stage(command);
    this.#seal(entry, 1);
    return null;
  }

  #close(): void {
    const open = this.#open;
    this.#open = null;
    this.#packedBytes = 0;
    if (open !== null) this.#seal(open.finish(this.#parts.pipeline.link, this.#parts.arena), open.count);
  }

  #seal(entry: Uint8Array, count: number): void {
    this.#closed.entries.push(this.#parts.pipeline.seal(entry));
    this.#closed.counts.push(count);
    this.#closedBytes += entry.length;
  }
}
