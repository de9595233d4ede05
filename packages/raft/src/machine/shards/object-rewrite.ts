/** Migrates a private copy of one object, and turns an object into the steps that store it. */
import type { LeaderContext, PathRecord } from "../../runtime/api/executor.js";
import type { Stopwatch } from "../../runtime/api/time-limit.js";
import { TOO_LARGE } from "../values/capture.js";
import { encodeState } from "../values/round-trip.js";
import { Cell } from "../versioned/cell.js";
import { partBytesOf } from "../versioned/command-batch.js";
import type { VersionedDefinition } from "../versioned/definition.js";
import { migrateCell, stateChunks } from "../versioned/migration.js";
import { MigrationBudget } from "../versioned/migration-budget.js";
import type { ScopeRules } from "../versioned/scope.js";
import { objectRecords } from "../versioned/snapshot.js";
import type { Step } from "../versioned/steps.js";
import { MAX_RECORD_BYTES, pack } from "./record.js";

export interface Slice {
  readonly stopwatch: Stopwatch;
  /** A result of `saveBuiltIns`. */
  readonly restoreBuiltIns: () => boolean;
}

export interface Rewrite {
  readonly definition: VersionedDefinition;
  readonly context: LeaderContext;
  /** The key paths of the old version. */
  readonly record: PathRecord | undefined;
  readonly rulesOf: (version: number) => ScopeRules;
  /** The one that is running. */
  readonly slice: () => Slice;
  /** Null for a small object, whose copies cannot fill the heap. */
  readonly budget: MigrationBudget | null;
}

/** Whether an object can be migrated in one step. */
export function isSmall({ tree, timers, events, keys }: Cell): boolean {
  if (timers.bytes + events.bytes + keys.bytes > MAX_RECORD_BYTES) return false;
  const view = tree.view();
  return view.copy(view.root) !== TOO_LARGE;
}

export function budgetOf({ codec }: VersionedDefinition, context: LeaderContext): MigrationBudget {
  return new MigrationBudget(codec, () => context.readHeap?.() ?? null);
}

/** A cell with the same contents. It shares the state, which a migration copies, but not the lists. */
export function copyOf(cell: Cell, keyTime?: number): Cell {
  const copy = Object.assign(new Cell(cell.name, cell.tree), { id: cell.id, isDestroyed: cell.isDestroyed });
  for (const backlog of ["timers", "events"] as const) {
    // The stamp matters only to an event without a key, and a record has no space for it.
    for (const item of cell[backlog].items.values()) copy[backlog].add(backlog === "timers" ? { ...item, stamp: 0 } : item);
    copy[backlog].nextId = cell[backlog].nextId;
  }
  for (const key of cell.keys.all()) copy.keys.add(keyTime === undefined ? key : { ...key, at: keyTime });
  return copy;
}

/** Runs the migrations after version `from` on a cell that nothing else refers to. Throws if one fails. */
export function* migrate(rewrite: Rewrite, cell: Cell, from: number, to: number): Generator<null, void> {
  const { definition, record, budget } = rewrite;
  const limited = (call: (stopwatch: Stopwatch) => void): void => call(rewrite.slice().stopwatch);
  for (let version = from + 1; version <= to; version += 1) {
    if (!definition.versioning.migrations.has(version) || !cell.hasState) continue;
    const onCopied = budget === null ? undefined : yield* budget.plan(cell.tree, "writable");
    const rules = rewrite.rulesOf(version - 1);
    const { tree, steps } = yield* migrateCell(definition, cell, {
      version,
      record,
      rules,
      limited,
      onCopied,
      needsChanges: false,
      saveBuiltIns: () => rewrite.slice().restoreBuiltIns,
    });
    cell.tree = tree;
    cell.apply(steps, 0);
  }
  cell.version = to;
}

/** Each step needs a slot of its own. Throws InvalidValue for a value that the codec would change. */
export function* stepsOf(
  { definition: { codec }, context, budget }: Rewrite,
  cell: Cell,
): Generator<Step | null, void, undefined> {
  if (cell.isEmpty) return yield { kind: "drop" };
  const [contents, maxBytes] = [cell.contents(cell.tree.view()), partBytesOf(context, cell.name as string)];
  const record = pack(contents, (state) => encodeState(codec, state));
  if (record !== null && record.length <= maxBytes)
    return yield { kind: "put", form: "packed", isFirst: true, isLast: true, bytes: Buffer.from(record) };
  const onCopied = budget === null ? undefined : yield* budget.plan(cell.tree, "decoded");
  let [isFirst, previous] = [true, null as Uint8Array | null];
  for (const bytes of stateChunks(codec, objectRecords(contents), cell.tree, maxBytes, onCopied)) {
    if (previous !== null) {
      yield { kind: "put", form: "records", isFirst, isLast: false, bytes: previous };
      isFirst = false;
    }
    previous = bytes;
  }
  yield { kind: "put", form: "records", isFirst, isLast: true, bytes: previous as Uint8Array };
}
