/**
 * The state machine for crash-point tests. It stores every operation number in order, plus a chained checksum, so that any two
 * different histories end in different states. Each operation returns the checksum so far.
 */
import { ByteReader, ByteWriter } from "../../../src/core/bytes.js";
import type { CommittedEntry, StateMachine } from "../../../src/runtime/api/state-machine.js";
import { crc32c } from "../../../src/runtime/crc32c.js";

/** A command: the number of the operation, and padding. */
export function encodeOperation(operation: number, filling: number): Uint8Array {
  const writer = new ByteWriter(8 + filling);
  writer.u64(operation);
  // Some commands are all zeros, which the log must not mistake for unwritten space.
  const bytes = new Uint8Array(filling);
  if (operation % 3 !== 0) bytes.fill(1 + (operation % 255));
  writer.raw(bytes);
  return writer.finish();
}

export function operationOf(command: Uint8Array): number {
  return new ByteReader(command).u64();
}

/** Small, so that a snapshot takes many turns. */
const OPERATIONS_PER_CHUNK = 64;

export class RecordMachine implements StateMachine {
  readonly operations: number[] = [];
  chain = 0;
  /** Index of the newest entry that was applied or restored. */
  appliedIndex = 0;

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map((entry) => {
      this.operations.push(operationOf(entry.data));
      this.chain = crc32c(entry.data, 0, entry.data.length, this.chain);
      this.appliedIndex = entry.index;
      const writer = new ByteWriter(4);
      writer.u32(this.chain);
      return writer.finish();
    });
  }

  snapshot(): Iterable<Uint8Array> {
    const { chain, appliedIndex } = this;
    const operations = this.operations.slice();
    return (function* () {
      const head = new ByteWriter();
      head.u32(chain);
      head.u64(appliedIndex);
      yield head.finish();
      for (let at = 0; at < operations.length; at += OPERATIONS_PER_CHUNK) {
        const chunk = new ByteWriter();
        for (const operation of operations.slice(at, at + OPERATIONS_PER_CHUNK)) chunk.u64(operation);
        yield chunk.finish();
      }
    })();
  }

  #isHead = true;

  restore(chunk: Uint8Array): void {
    const reader = new ByteReader(chunk);
    if (this.#isHead) {
      this.#isHead = false;
      this.chain = reader.u32();
      this.appliedIndex = reader.u64();
    } else {
      while (reader.remaining > 0) this.operations.push(reader.u64());
    }
    reader.end();
  }
}
