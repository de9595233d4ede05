/**
 * Runs migrations, and cuts a whole state into the parts that replace the applied one.
 *
 * A small migration runs on a draft, like a command. A large one would block the leader for seconds that way, and its changes would
 * not fit in an entry. It runs on a plain copy of the state instead, which is then logged in parts.
 */

import { cut } from "../classic-snapshot.js";
import type { MachineCodec } from "../codec.js";
import { Draft, type DraftChange } from "../draft.js";
import { StateTree } from "../state-tree.js";
import { InvalidValue, isPromise, kindOf } from "../values.js";
import type { Migration } from "./options.js";
import { RecordReader, stateRecords } from "./snapshot.js";

/** This many accesses to a draft take some tens of milliseconds. */
const MAX_DRAFT_ACCESSES = 20_000;

/** Returns null if the migration is too large for a draft. */
export function migrateDraft(codec: MachineCodec, tree: StateTree, migration: Migration): DraftChange[] | null {
  let accesses = 0;
  const onAccess = (): void => {
    accesses += 1;
    if (accesses > MAX_DRAFT_ACCESSES) throw new Error("the migration is restarted on a copy of the state");
  };
  const draft = new Draft(tree.draftBase, { codec, onAccess });
  try {
    run(migration, draft.view as object);
    // The migration may have caught the exception.
    return accesses > MAX_DRAFT_ACCESSES ? null : draft.changes();
  } catch (error) {
    if (accesses > MAX_DRAFT_ACCESSES) return null;
    throw error;
  }
}

/** Returns the migrated copy. Yields between the slices that it copies. */
export function* migrateCopy(codec: MachineCodec, tree: StateTree, migration: Migration): Generator<null, StateTree> {
  const reader = new RecordReader(codec, "copy");
  for (const record of stateRecords(codec, tree.capture(), false)) {
    reader.push(record, false);
    yield null;
  }
  const { root } = reader.tree as StateTree;
  run(migration, root);
  return new StateTree(root, false);
}

function run(migration: Migration, state: object): void {
  const result = migration(state);
  if (isPromise(result)) throw new InvalidValue("it returned a promise, but migrations must be synchronous");
  if (kindOf(result) === null || result === state) return;
  // `(state) => (state.list = [])` returns a member of the state. Any other container is a new state, which would be ignored.
  if (!(state instanceof Map ? [...state.values()] : Object.values(state)).includes(result))
    throw new InvalidValue("it returned a new object: a migration must modify the state that it receives, and return nothing");
}

/** Yields the state in chunks of at most `maxBytes`. Throws InvalidValue for a value that the codec would change. */
export function* stateChunks(codec: MachineCodec, tree: StateTree, maxBytes: number): Generator<Uint8Array, void> {
  let small: Uint8Array = new Uint8Array(0);
  for (const record of stateRecords(codec, tree.capture(), true)) {
    // Short records are joined, so that a small state takes one entry.
    small = Buffer.concat([small, record]);
    if (small.length < maxBytes / 8) continue;
    yield* cut(small, maxBytes);
    small = new Uint8Array(0);
  }
  yield* cut(small, maxBytes);
}
