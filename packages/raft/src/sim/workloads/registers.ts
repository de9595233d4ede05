/**
 * An example workload: a few registers that all clients read, write and compare-and-swap. Every value is written once, so that it
 * identifies its write. Each write returns the value it replaced.
 */
import { casRegisterModel, type RegisterState } from "../../check/index.js";
import { ByteReader, ByteWriter } from "../../core/bytes.js";
import type { CommittedEntry, StateMachine } from "../../runtime/api/state-machine.js";
import type { SeededRandom } from "../ports/random.js";
import type { ClientOperation, ClientView, Workload } from "./workload.js";

const WRITE = 1;
const SWAP = 2;
const KEYS = 4;
const CHUNK_KEYS = 2;

/** A state machine of numbered registers. */
export class Registers implements StateMachine {
  readonly values = new Map<number, number>();

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data }) => {
      const reader = new ByteReader(data);
      const kind = reader.u8();
      const key = reader.u8();
      const expected = reader.u64();
      const value = reader.u64();
      const before = this.values.get(key) ?? 0;
      const done = kind === WRITE || before === expected;
      if (done) this.values.set(key, value);
      const response = new ByteWriter(9);
      response.u8(done ? 1 : 0);
      response.u64(before);
      return response.finish();
    });
  }

  snapshot(): Iterable<Uint8Array> {
    const all = [...this.values].sort(([a], [b]) => a - b);
    return (function* () {
      for (let at = 0; at < all.length; at += CHUNK_KEYS) {
        const chunk = new ByteWriter();
        for (const [key, value] of all.slice(at, at + CHUNK_KEYS)) {
          chunk.u8(key);
          chunk.u64(value);
        }
        yield chunk.finish();
      }
    })();
  }

  restore(chunk: Uint8Array): void {
    const reader = new ByteReader(chunk);
    while (reader.remaining > 0) this.values.set(reader.u8(), reader.u64());
  }
}

/** Registers with a deliberate bug: their snapshots omit the first key. Use them to see what a failure report looks like. */
class ForgetfulRegisters extends Registers {
  override snapshot(): Iterable<Uint8Array> {
    const incomplete = new Registers();
    for (const [key, value] of this.values) if (key > 0) incomplete.values.set(key, value);
    return incomplete.snapshot();
  }
}

function command(kind: number, key: number, expected: number, value: number, paddingBytes: number): Uint8Array {
  const writer = new ByteWriter(18 + paddingBytes);
  writer.u8(kind);
  writer.u8(key);
  writer.u64(expected);
  writer.u64(value);
  // Some commands are all zeros, which the log must not mistake for unwritten space.
  const padding = new Uint8Array(paddingBytes);
  if (value % 3 !== 0) padding.fill(1 + (value % 255));
  writer.raw(padding);
  return writer.finish();
}

/** @internal The simulator's default workload. */
export const registers: Workload<Registers, RegisterState> = {
  name: "registers",
  stateMachine: () => new Registers(),
  model: casRegisterModel({ initial: 0 }),
  operation(random: SeededRandom, { number }: ClientView): ClientOperation<Registers> {
    const key = random.below(KEYS);
    const kind = random.below(10);
    if (kind < 4) return { f: "read", key, query: (machine) => machine.values.get(key) ?? 0 };
    const paddingBytes = random.chance(60) ? random.below(6000) : random.below(120);
    if (kind < 8) return { f: "write", key, input: number, command: command(WRITE, key, 0, number, paddingBytes) };
    // A guess at the current value, which is sometimes right.
    const expected = Math.max(0, number - random.between(1, 12));
    return {
      f: "cas",
      key,
      input: [expected, number],
      command: command(SWAP, key, expected, number, paddingBytes),
      answer: (result) => new ByteReader(result).u8() === 1,
    };
  },
};

/** @internal The default workload with a deliberate bug in its snapshots. Use it to see what a failure report looks like. */
export const forgetfulRegisters: Workload<Registers, RegisterState> = {
  ...registers,
  name: "forgetful-registers",
  stateMachine: () => new ForgetfulRegisters(),
};
