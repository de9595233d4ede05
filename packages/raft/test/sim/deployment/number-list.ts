/** The state machine of the deployment simulation. It keeps every command, so that any lost write can be named. */
import type { CommittedEntry, StateMachine } from "../../../src/runtime/index.js";

const NO_RESULT = new Uint8Array(0);

export function appendCommand(number: number): Uint8Array {
  return new Uint8Array(Uint32Array.of(number).buffer);
}

export class NumberList implements StateMachine {
  readonly numbers: number[] = [];

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    for (const { data } of entries) this.restore(data);
    return entries.map(() => NO_RESULT);
  }

  snapshot(): Iterable<Uint8Array> {
    return this.numbers.length === 0 ? [] : [new Uint8Array(Uint32Array.from(this.numbers).buffer)];
  }

  restore(chunk: Uint8Array): void {
    for (const number of new Uint32Array(chunk.slice().buffer)) this.numbers.push(number);
  }
}
