/**
 * A state of any size that takes no memory: a command says how many pieces of 1 MiB it has, and each is made anew when a snapshot
 * wants it. So the memory of the processes is that of the library alone. Whoever restores it looks whether each piece is right.
 */
import type { CommittedEntry, StateMachine } from "@quorate/raft";

const CHUNK_BYTES = 1024 * 1024;
const NOTHING = new Uint8Array(0);

/** Noise that no other piece has, and that nothing on the way could make smaller. */
function chunkOf(number: number): Uint8Array {
  const words = new Uint32Array(CHUNK_BYTES / 4);
  let word = (number + 1) * 0x9e3779b1;
  for (let index = 0; index < words.length; index += 1) {
    word ^= word << 13;
    word ^= word >>> 17;
    word ^= word << 5;
    words[index] = word;
  }
  words[0] = number;
  return new Uint8Array(words.buffer);
}

export class LargeMachine implements StateMachine {
  pieces = 0;

  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map(({ data }) => {
      if (data.length === 4) this.pieces = new DataView(data.buffer, data.byteOffset).getUint32(0);
      return NOTHING;
    });
  }

  *snapshot(): Generator<Uint8Array> {
    for (let number = 0; number < this.pieces; number += 1) yield chunkOf(number);
  }

  restore(chunk: Uint8Array): void {
    const number = new DataView(chunk.buffer, chunk.byteOffset).getUint32(0, true);
    if (number !== this.pieces || chunk.length !== CHUNK_BYTES)
      throw new Error(`piece ${number} came in the place of ${this.pieces}`);
    this.pieces += 1;
  }
}
