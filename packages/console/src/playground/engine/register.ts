/** The playground's state machine: one variable, x. Every write stores a new number, so a value identifies its write. */
import { type CommittedEntry, numbered, type StateMachine } from "./raft.js";

/** Commands span several disk sectors, so that a power loss can tear one. */
export const COMMAND_BYTES = 2000;

export function writeCommand(value: number, bytes: number): Uint8Array {
  const command = new Uint8Array(bytes).fill(1);
  new DataView(command.buffer).setUint32(0, value);
  return numbered(value, command);
}

const valueIn = (bytes: Uint8Array): number => new DataView(bytes.buffer, bytes.byteOffset).getUint32(0);

export class Register implements StateMachine {
  x = 0;

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data }) => {
      this.x = valueIn(data);
      return new Uint8Array(0);
    });
  }

  snapshot(): Iterable<Uint8Array> {
    const chunk = new Uint8Array(4);
    new DataView(chunk.buffer).setUint32(0, this.x);
    return [chunk];
  }

  restore(chunk: Uint8Array): void {
    this.x = valueIn(chunk);
  }
}
