/** Fills a state machine from a snapshot's file. */
import type { LogPosition } from "../../../core/types.js";
import type { StateMachine } from "../../api/state-machine.js";
import { perform, type Task } from "../../task.js";
import type { SnapshotChunk } from "../machine/machine-runner.js";
import { guard } from "../machine/user-code.js";
import type { SessionTable } from "../session-table/table.js";
import { SessionRestore } from "../session-table/table-codec.js";
import type { EarlyRestore } from "./snapshot-file.js";
import type { SnapshotStore } from "./snapshot-store.js";

export interface Restored {
  readonly sessions: SessionTable;
  /** Passes the last chunk to the state machine, which completes its state. */
  readonly lastChunk: () => void;
}

/**
 * Feeds a durable snapshot to a state machine, one chunk per turn. Returns the restored sessions, and leaves the last chunk for
 * the caller to deliver.
 */
export function* restoreFrom(
  files: SnapshotStore,
  position: LogPosition,
  machine: StateMachine,
  inTurn: (body: () => void) => void,
  beforeChunk?: (bytes: number) => void,
): Task<Restored> {
  const feed = new Feed(machine);
  guard("durable.beginRestore", () => machine.durable?.beginRestore());
  const take = (chunk: SnapshotChunk): void => {
    beforeChunk?.(chunk.bytes.length);
    feed.take(chunk);
  };
  yield* perform((loaded) => files.load(position, take, inTurn, loaded));
  return feed.finish();
}

/** Distributes a snapshot's chunks, and always holds back the state machine's latest one. */
export class Feed<Machine extends StateMachine> {
  readonly machine: Machine;
  readonly #sessions = new SessionRestore();
  #held: Uint8Array | null = null;

  constructor(machine: Machine) {
    this.machine = machine;
  }

  take({ part, bytes }: SnapshotChunk): void {
    if (part === "sessions") return this.#sessions.chunk(bytes);
    const before = this.#held;
    this.#held = bytes;
    if (before !== null) guard("restore", () => this.machine.restore(before, false));
  }

  finish(): Restored {
    const { machine } = this;
    const last = this.#held ?? new Uint8Array(0);
    return { sessions: this.#sessions.finish(), lastChunk: () => guard("restore", () => machine.restore(last, true)) };
  }
}

/**
 * Restores a new in-memory state machine while its snapshot is being verified. Nothing can observe that instance, and it does not
 * get its last chunk, until the whole file has proved valid.
 *
 * An exception only discards the attempt, because an invalid file must not fail the node. If the file is valid, `restoreFrom`
 * then meets the same exception, and reports it.
 */
export class TentativeRestore<Machine extends StateMachine> implements EarlyRestore {
  readonly #newMachine: () => Machine | null;
  readonly #isAffordable: () => boolean;
  #feed: Feed<Machine> | null = null;

  /** `newMachine` returns null to decline. The attempt is discarded as soon as `isAffordable` returns false. */
  constructor(newMachine: () => Machine | null, isAffordable = (): boolean => true) {
    this.#isAffordable = isAffordable;
    this.#newMachine = newMachine;
  }

  begin(): boolean {
    const machine = this.#isAffordable() ? this.#attempt(this.#newMachine) : null;
    this.#feed = machine === null ? null : new Feed(machine);
    return machine !== null;
  }

  take(chunk: SnapshotChunk): void {
    if (this.#feed !== null && !this.#isAffordable()) this.discard();
    this.#attempt(() => this.#feed?.take(chunk));
  }

  discard(): void {
    this.#feed = null;
  }

  /** To be called once, after the file has been verified. Null if the snapshot has yet to be restored. */
  finish(): (Restored & { readonly machine: Machine }) | null {
    const feed = this.#feed;
    this.discard();
    return feed === null ? null : this.#attempt(() => ({ ...feed.finish(), machine: feed.machine }));
  }

  #attempt<T>(body: () => T): T | null {
    try {
      return body();
    } catch {
      this.discard();
      return null;
    }
  }
}
