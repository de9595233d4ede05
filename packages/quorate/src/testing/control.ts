/**
 * Memory shared between the test and all node threads. It records which nodes are paused and which links are partitioned. Unlike
 * a message, a change here is visible immediately, even to a paused node.
 */
export class Control {
  readonly #words: Int32Array;
  readonly #nodes: number;

  constructor(memory: SharedArrayBuffer, nodes: number) {
    this.#words = new Int32Array(memory);
    this.#nodes = nodes;
  }

  static memoryFor(nodes: number): SharedArrayBuffer {
    return new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT * (nodes + nodes * nodes));
  }

  pause(node: number): void {
    Atomics.store(this.#words, node, 1);
  }

  resume(node: number): void {
    Atomics.store(this.#words, node, 0);
    Atomics.notify(this.#words, node);
  }

  /** Called in the node's thread, which is blocked until `resume`. */
  blockWhilePaused(node: number): void {
    while (Atomics.load(this.#words, node) === 1) Atomics.wait(this.#words, node, 1);
  }

  cut(from: number, to: number, isCut: boolean): void {
    Atomics.store(this.#words, this.#link(from, to), isCut ? 1 : 0);
  }

  isCut(from: number, to: number): boolean {
    return Atomics.load(this.#words, this.#link(from, to)) === 1;
  }

  #link(from: number, to: number): number {
    return this.#nodes + from * this.#nodes + to;
  }
}
