/**
 * Runs migrations, and cuts a whole state into the parts that replace the applied one.
 *
 * A migration may touch the whole state, which would block the leader for seconds on drafts, so it runs on a plain copy. If it
 * changes little, its changes are logged like those of a command. Otherwise the copy is logged in parts.
 */

import type { PathRecord } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { MODIFIED_BUILT_IN, saveBuiltIns } from "../drafts/built-ins.js";
import { checkState } from "../drafts/stored-tree.js";
import { type Capture, emptyLike, type SliceListener, TOO_LARGE } from "../values/capture.js";
import type { Change } from "../values/change.js";
import type { MachineCodec } from "../values/codec.js";
import { copyLeaf } from "../values/leaves.js";
import { localized } from "../values/realms.js";
import { checkedMembers } from "../values/round-trip.js";
import { put, StateTree } from "../values/state-tree.js";
import { entriesOf, haveOneType, InvalidValue, isObject, isPromise, kindOf } from "../values/values.js";
import type { Cell } from "./cell.js";
import type { VersionedDefinition } from "./definition.js";
import { type Difference, differences } from "./difference.js";
import { addedPaths, lacksPath, NO_KEYS, pathsText } from "./key-paths.js";
import type { Migration } from "./options.js";
import { Scope, type ScopeRules } from "./scope.js";
import { cut, stateRecords } from "./snapshot.js";
import { StagedBacklog } from "./staged-backlog.js";
import type { Step } from "./steps.js";

const RETURN_REMEDY = "either modify the state and return nothing, or leave it unchanged and return a new one";

export interface Migrator {
  /** The version that it produces. */
  readonly version: number;
  /** The key paths that the old state has recorded. */
  readonly record: PathRecord | undefined;
  readonly rules: ScopeRules;
  /** Calls its argument under the time limit. Throws if that has overrun. */
  readonly limited: (call: (stopwatch: Stopwatch) => void) => void;
  readonly onCopied?: SliceListener | undefined;
  /** False if the whole state is going to be logged anyway. */
  readonly needsChanges?: boolean;
  readonly saveBuiltIns?: typeof saveBuiltIns;
}

export interface Migrated {
  readonly tree: StateTree;
  /** Null if the whole state has to be logged. */
  readonly changes: readonly Change[] | null;
  /** The changes to timers and events. */
  readonly steps: readonly Step[];
}

/** Calls the migration to a version once, and leaves the cell unchanged. Yields between the slices that it copies and checks. */
export function* migrateCell(definition: VersionedDefinition, cell: Cell, migrator: Migrator): Generator<null, Migrated> {
  const migration = definition.versioning.migrations.get(migrator.version) as Migration;
  const scope = new Scope(new StagedBacklog({ base: cell }), migrator.rules);
  const migrate: Migration = (state) => {
    let result: unknown;
    migrator.limited((stopwatch) => {
      result = stopwatch.time(() => definition.within(scope, () => migration.call(definition.repairContext, state), stopwatch));
      stopwatch.checkTotal();
    });
    return result;
  };
  const { tree, changes } = yield* runMigration(definition, cell.tree, migrate, migrator);
  const { excess, steps } = scope;
  if (excess !== null) throw excess;
  return { tree, changes, steps };
}

function* runMigration(
  { codec, initial, paths, versioning }: VersionedDefinition,
  tree: StateTree,
  migrate: Migration,
  migrator: Migrator,
): Generator<null, Omit<Migrated, "steps">> {
  const root = yield* writableCopy(codec, tree, migrator.onCopied);
  const result = withoutPollution((migrator.saveBuiltIns ?? saveBuiltIns)(), () => migrate(root));
  const migrated = isNewState(result, root) ? localized(result as object) : root;
  const isCompared = migrator.needsChanges !== false || (isObject(result) && result !== root);
  const found = isCompared ? yield* differences(codec, tree.root, root) : null;
  const expected = initial.outline;
  const isLast = !versioning.migrations.keys().some((each) => each > migrator.version && each <= versioning.initialVersion);
  // Arrow functions return values by accident, as in `(state) => state.list.map(update)`, and that must not replace the state.
  const refuse = (what: string): never => {
    throw new InvalidValue(`it ${what}: ${RETURN_REMEDY}`);
  };
  if (migrated !== root) {
    if (found?.length !== 0) refuse("both modified the state and returned another");
    if ((yield* checkState(root)).has(result as object)) refuse("returned a part of the state");
    if (Array.isArray(migrated) && !Array.isArray(expected)) refuse("returned an array, but initial is not one");
    if (entriesOf(migrated).length === 0 && entriesOf(root).length > 0) refuse("returned an empty container");
  } else if (isObject(result) && result !== root && found?.length === 0) {
    // `(state) => (state.list ??= [])` is harmless, but `(state) => state.data` was meant to replace the state.
    const missing = keysMissingFrom(root, expected);
    // A later migration may add what is missing, so an earlier one is refused only if its result would have supplied that.
    const isCloser = haveOneType(root, expected)
      ? missing.some((key) => Object.hasOwn(result, key))
      : haveOneType(result, expected);
    if (isLast ? !haveOneType(root, expected) || missing.length > 0 : isCloser)
      refuse("changed nothing, and returned a part of the state or an instance of a class");
  }
  // A later migration may bring back a key that this one has deleted on purpose.
  const lost = keysMissingFrom(migrated, expected).find((key) => kindOf(tree.root) === "object" && Object.hasOwn(tree.root, key));
  if (lost !== undefined && (isLast || migrated !== root))
    throw new InvalidValue(
      `its result lacks the key ${shown(lost)}, which both the old state and initial have: keep that key, or remove it from initial`,
    );
  if (isLast)
    checkNewPaths(
      migrated,
      kindOf(tree.root) === "object" ? migrator.record?.paths : NO_KEYS,
      paths.get(versioning.initialVersion),
    );
  yield* checkState(migrated);
  const next = new StateTree(migrated, false);
  const isWhole = found === null || migrated !== root || migrator.needsChanges === false;
  return { tree: next, changes: isWhole ? null : checkedIfSmall(codec, next, found) };
}

/** Only new paths are required, because a command may have deleted an older one. */
function checkNewPaths(migrated: object, before = "", after = ""): void {
  const missing = addedPaths(before, after).filter((path) => lacksPath(migrated, path));
  if (missing.length > 0)
    throw new InvalidValue(
      `its result lacks ${pathsText(missing)}, which initial has gained: assign every new key in the migration`,
    );
}

/** Returns plain data that shares nothing with the state. Yields between slices. */
export function* writableCopy(codec: MachineCodec, tree: StateTree, onSlice?: SliceListener): Generator<null, object> {
  const capture = tree.capture((leaf) => copyLeaf(codec, leaf), onSlice);
  const root = yield* copyOf(capture, capture.root, 0);
  capture.release();
  return root;
}

function* copyOf(capture: Capture, container: object, depth: number): Generator<null, object> {
  const copy = emptyLike(container);
  for (const slice of capture.slices(container, depth)) {
    if ("large" in slice) put(copy, slice.key, yield* copyOf(capture, slice.large, depth + 1));
    else for (const [key, value] of slice.members) put(copy, key, value);
    yield null;
  }
  return copy;
}

function withoutPollution(restoreBuiltIns: () => boolean, migrate: () => unknown): unknown {
  let result: unknown;
  try {
    result = migrate();
  } catch (error) {
    restoreBuiltIns();
    throw error;
  }
  if (restoreBuiltIns()) throw new InvalidValue(MODIFIED_BUILT_IN);
  return result;
}

/** Checking a large value in one step would block the leader. Throws InvalidValue. */
function checkedIfSmall(codec: MachineCodec, tree: StateTree, found: readonly Difference[]): Change[] | null {
  const values = found.flatMap(({ members }) => members.map(([, value]) => value));
  if (tree.capture().copy(values, -1) === TOO_LARGE) return null;
  return found.map((change) => {
    const { kind, path, deleted, members, length, name } = change;
    return {
      path,
      deleted: kind === "array" ? [] : deleted,
      members: checkedMembers(codec, kind, members, name, path.length),
      length,
    };
  });
}

function isNewState(result: unknown, state: object): boolean {
  if (isPromise(result)) throw new InvalidValue("it returned a promise, but migrations must be synchronous");
  if (kindOf(localized(result)) === null || result === state) return false;
  // `(state) => (state.list = [])` returns a member of the state.
  return !(state instanceof Map ? [...state.values()] : Object.values(state)).includes(result);
}

/** The keys of a Map or an array are data, so only those of an object count. */
function keysMissingFrom(state: object, initial: object): string[] {
  return kindOf(initial) === "object" ? Object.keys(initial).filter((key) => !Object.hasOwn(state, key)) : [];
}

/** Yields the records `before`, and then the state, in chunks of at most `maxBytes`. Throws InvalidValue for a value that the codec would change. */
export function* stateChunks(
  codec: MachineCodec,
  before: Iterable<Uint8Array>,
  tree: StateTree,
  maxBytes: number,
  onSlice?: SliceListener,
): Generator<Uint8Array, void> {
  let small: Uint8Array = new Uint8Array(0);
  function* records(): Generator<Uint8Array, void> {
    yield* before;
    yield* stateRecords(codec, tree.capture(undefined, onSlice), true);
  }
  for (const record of records()) {
    // Short records are joined, so that a small state takes one entry.
    small = small.length === 0 ? record : Buffer.concat([small, record]);
    if (small.length < maxBytes / 8) continue;
    yield* small.length <= maxBytes ? [small] : cut(small, maxBytes);
    small = new Uint8Array(0);
  }
  yield* cut(small, maxBytes);
}
