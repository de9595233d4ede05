/**
 * The storage of a simulated on-disk state machine. It keeps one version of the state per transaction. A kill preserves the
 * latest version, and a power loss may roll back to any version since the last sync. Transactions are always atomic, because the
 * subject of the test is how the node uses them.
 */
import type { Micros } from "../../core/types.js";
import type { DurableStorage, KeptRecord } from "../../runtime/api/state-machine.js";
import type { SeededRandom } from "./random.js";

/** The state after a transaction. */
export interface Version {
  readonly records: ReadonlyMap<string, Uint8Array>;
  readonly chunks: readonly Uint8Array[];
}

export class StateMachineDisk {
  /** The first version is durable. */
  #versions: Version[] = [];
  /** How many versions were lost in power failures. */
  lost = 0;

  get newest(): Version | null {
    return this.#versions.at(-1) ?? null;
  }

  add(version: Version): void {
    this.#versions.push(version);
  }

  synced(version: Version): void {
    const at = this.#versions.indexOf(version);
    if (at > 0) this.#versions.splice(0, at);
  }

  losePower(random: SeededRandom): void {
    if (this.#versions.length > 0) this.lose(this.#versions.length - random.between(1, this.#versions.length));
  }

  /** How many versions a power loss could discard. */
  get unsynced(): number {
    return Math.max(0, this.#versions.length - 1);
  }

  /** Drops the newest versions. */
  lose(count: number): void {
    this.lost += count;
    this.#versions.length -= count;
  }

  /** The same versions on another disk. */
  copy(): StateMachineDisk {
    const other = new StateMachineDisk();
    other.#versions = [...this.#versions];
    return other;
  }

  wipe(): void {
    this.#versions = [];
  }
}

/** How the storage reads and writes the whole state of a machine. */
export interface WholeState {
  chunks(): Iterable<Uint8Array>;
  fill(chunks: readonly Uint8Array[]): void;
  beginRestore(): void;
}

export interface StateMachineDiskTiming {
  /** Calls back after this time, if the process still runs. */
  readonly later: (delay: Micros, body: () => void) => void;
  readonly syncMicros: Micros;
}

/** The storage as one run of the process sees it. */
export function storageOn(
  disk: StateMachineDisk,
  state: WholeState,
  { later, syncMicros }: StateMachineDiskTiming,
): DurableStorage {
  let records: ReadonlyMap<string, Uint8Array> = new Map();
  let isInTransaction = false;
  const outside = (what: string): void => {
    if (isInTransaction) throw new Error(`${what} was called while a transaction is open`);
  };
  const commit = (changed: readonly KeptRecord[]): void => {
    const next = new Map(records);
    for (const { key, value } of changed) {
      if (value === null) next.delete(key);
      else next.set(key, value);
    }
    records = next;
    disk.add({ records, chunks: [...state.chunks()] });
  };
  return {
    open() {
      const { newest } = disk;
      if (newest === null) return [];
      state.fill(newest.chunks);
      ({ records } = newest);
      return [...records].map(([key, value]): KeptRecord => ({ key, value }));
    },
    transaction(body) {
      outside("transaction");
      commit(body());
    },
    beginTransaction() {
      outside("beginTransaction");
      isInTransaction = true;
      return (changed) => {
        isInTransaction = false;
        commit(changed);
      };
    },
    sync(done) {
      outside("sync");
      const upTo = disk.newest;
      later(syncMicros, () => {
        if (upTo !== null) disk.synced(upTo);
        done(null);
      });
    },
    beginRestore() {
      outside("beginRestore");
      state.beginRestore();
    },
    close: () => undefined,
  };
}
