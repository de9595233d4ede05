/**
 * Runs migrations, and cuts a whole state into the parts that replace the applied one.
 *
 * A small migration runs on a draft, like a command. A large one would block the leader for seconds that way, and its changes would
 * not fit in an entry. It runs on a plain copy of the state instead, which is then logged in parts.
 */

import { createHash } from "node:crypto";
import { cut } from "../classic/snapshot.js";
import { AFTER_ITS_CALL, callWithDrafts } from "../drafts/call.js";
import type { DraftChange } from "../drafts/draft.js";
import { Placement, walk } from "../drafts/placement.js";
import type { MachineCodec } from "../values/codec.js";
import { decode } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import { checkShape, entriesOf, InvalidValue, isPromise, kindOf } from "../values/values.js";
import type { VersionedDefinition } from "./definition.js";
import type { Migration } from "./options.js";
import { RecordReader, stateRecords } from "./snapshot.js";

/** This many accesses to a draft take some tens of milliseconds. */
const MAX_DRAFT_ACCESSES = 20_000;
/** Visiting this many containers takes a few milliseconds. */
const CONTAINERS_PER_STEP = 4096;

const RETURN_REMEDY = "either modify the state and return nothing, or leave it unchanged and return a new one";

export interface Migrator {
  readonly migrate: Migration;
  warn(message: string): void;
}

/** Returns null if the migration is too large for a draft, or may replace the root. */
export function migrateDraft(
  { codec }: VersionedDefinition,
  tree: StateTree,
  migrator: Migrator,
  mayMove: boolean,
): DraftChange[] | null {
  const options = { codec, purpose: "command", mayMove, maxAccesses: MAX_DRAFT_ACCESSES } as const;
  const outcome = callWithDrafts(tree.draftBase, options, migrator.migrate);
  const { drafts } = outcome;
  try {
    // The migration may have caught the exception.
    if (drafts.isExhausted) return null;
    if (!outcome.ok) throw outcome.error;
    const returned = meaningOf(outcome.result, drafts.state);
    if (returned === "a container") return null;
    const changes = drafts.changes();
    if (returned === "a member" && changes.length === 0)
      migrator.warn(`the state is unchanged, because the migration only returned a part of it: ${RETURN_REMEDY}`);
    const { alias } = Placement.of(drafts);
    if (alias !== null) migrator.warn(alias);
    return changes;
  } catch (error) {
    if (drafts.isExhausted) return null;
    throw error;
  } finally {
    drafts.close(AFTER_ITS_CALL);
  }
}

/** Returns the migrated copy. Yields between the slices that it copies and checks. */
export function* migrateCopy(
  { codec, initial }: VersionedDefinition,
  tree: StateTree,
  migrator: Migrator,
): Generator<null, StateTree> {
  const reader = new RecordReader(codec, "copy");
  const before = yield* digestOf(codec, tree, (record) => reader.push(record, false));
  const copy = reader.tree as StateTree;
  const { root } = copy;
  const result = migrator.migrate(root);
  const migrated = meaningOf(result, root) === "a container" ? (result as object) : root;
  if (migrated !== root) {
    // Arrow functions return values by accident, as in `(state) => state.list.map(update)`, and that must not replace the state.
    const refuse = (what: string): never => {
      throw new InvalidValue(`it ${what}: ${RETURN_REMEDY}`);
    };
    if ((yield* digestOf(codec, copy)) !== before) refuse("both modified the state and returned another");
    if ((yield* placementOf(root)).containers.has(migrated)) refuse("returned a part of the state");
    if (Array.isArray(migrated) && !Array.isArray(decode(codec, initial))) refuse("returned an array, but initial is not one");
    if (entriesOf(migrated).length === 0 && entriesOf(root).length > 0) refuse("returned an empty container");
  }
  const { alias } = yield* placementOf(migrated, checkShape);
  if (alias !== null) migrator.warn(alias);
  return new StateTree(migrated, false);
}

function* digestOf(codec: MachineCodec, tree: StateTree, read?: (record: Uint8Array) => void): Generator<null, string> {
  const hash = createHash("sha256");
  for (const record of stateRecords(codec, tree.capture(), false)) {
    hash.update(record);
    read?.(record);
    yield null;
  }
  return hash.digest("hex");
}

function meaningOf(result: unknown, state: object): "nothing" | "a member" | "a container" {
  if (isPromise(result)) throw new InvalidValue("it returned a promise, but migrations must be synchronous");
  if (kindOf(result) === null || result === state) return "nothing";
  // `(state) => (state.list = [])` returns a member of the state.
  return (state instanceof Map ? [...state.values()] : Object.values(state)).includes(result) ? "a member" : "a container";
}

function* placementOf(root: object, check?: typeof checkShape): Generator<null, Placement> {
  const placement = new Placement();
  const visit = (container: object, path: () => string): boolean => {
    check?.(container, path);
    return placement.add(container, path);
  };
  for (const _ of walk(root, () => "state", visit)) if (placement.containers.size % CONTAINERS_PER_STEP === 0) yield null;
  return placement;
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
