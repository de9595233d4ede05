// The state machines of the heap suite. Each has a command that adds about a MiB of records, or none.
import { defineMachine } from "@quorate/raft";

/** @typedef {Map<number, { memo: string, fee?: number }>} Records */
/** @typedef {"versioned" | "small records" | "hand-written"} Kind */

/** @param {Records} records @param {number} count @param {number} length */
function add(records, count, length) {
  for (let left = count; left > 0; left -= 1)
    records.set(records.size, { memo: Buffer.alloc(length, `${records.size} `).toString() });
}

/** Decodes nothing before its last chunk, as the simplest machines do. */
class HandWritten {
  /** @type {Records} */
  state = new Map();
  /** @type {Buffer[]} */
  #chunks = [];

  /** @param {readonly import("@quorate/raft").CommittedEntry[]} entries */
  apply(entries) {
    for (const { data } of entries) add(this.state, 256 * (data[0] ?? 0), 4000);
    return entries.map(() => undefined);
  }

  snapshot() {
    return Array.from(this.state.values(), ({ memo }) => Buffer.from(memo));
  }

  /** @param {Uint8Array} chunk @param {boolean} last */
  restore(chunk, last) {
    this.#chunks.push(Buffer.from(chunk));
    if (last) for (const each of this.#chunks.splice(0)) this.state.set(this.state.size, { memo: each.toString() });
  }
}

/** Blocks the thread with data that lives just long enough to reach the old generation. */
function churn() {
  const held = [];
  for (let round = 0, end = performance.now() + 2000; performance.now() < end; round += 1)
    held[round % 8] = Array.from({ length: 1024 }, () => Array.from({ length: 122 }, () => round));
}

/**
 * @param {Kind} kind
 * @returns {{ stateMachine: () => import("@quorate/raft").StateMachine & { state: Records }, command: (mib: 0 | 1) => Uint8Array }}
 */
export function machineOf(kind, version = 1, blocks = false) {
  if (kind === "hand-written") return { stateMachine: () => new HandWritten(), command: (mib) => Uint8Array.of(mib) };
  const common = { initial: /** @type {Records} */ (new Map()), commands: { add } };
  /** @param {Records} records */
  const addFees = (records) => {
    for (const record of records.values()) Object.assign(record, { fee: 0, currency: "USD" });
    if (blocks) churn();
  };
  const migrations = version === 1 ? {} : { 2: addFees };
  const stateMachine = defineMachine({ ...common, version, migrations, timeLimitMs: 60_000 });
  const [count, length] = kind === "small records" ? [8192, 40] : [256, 4000];
  return { stateMachine, command: (mib) => stateMachine.prepare("add", mib * count, length).command };
}
