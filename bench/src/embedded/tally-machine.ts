/** A state machine that does next to nothing, and yet tells whether three of them were given the same commands. */
import type { CommittedEntry, StateMachine } from "@quorate/raft";

const NOTHING = new Uint8Array(0);

export interface Tally {
  applied: number;
  /** Over the number that each command begins with, in order. */
  checksum: number;
}

function addToTally(tally: Tally, command: Uint8Array): void {
  const number = (command[0] ?? 0) | ((command[1] ?? 0) << 8) | ((command[2] ?? 0) << 16) | ((command[3] ?? 0) << 24);
  tally.checksum = (Math.imul(tally.checksum, 31) + number) | 0;
  tally.applied += 1;
}

export class TallyMachine implements StateMachine, Tally {
  applied = 0;
  checksum = 0;

  apply(entries: readonly CommittedEntry[]): Uint8Array[] {
    return entries.map(({ data }) => {
      addToTally(this, data);
      return NOTHING;
    });
  }

  snapshot(): Uint8Array[] {
    const chunk = new Uint8Array(12);
    const view = new DataView(chunk.buffer);
    view.setFloat64(0, this.applied);
    view.setInt32(8, this.checksum);
    return [chunk];
  }

  restore(chunk: Uint8Array): void {
    const view = new DataView(chunk.buffer, chunk.byteOffset, chunk.byteLength);
    this.applied = view.getFloat64(0);
    this.checksum = view.getInt32(8);
  }
}
