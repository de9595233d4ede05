/** Runs the commands and timers of one batch. Each gets exactly one slot, even if it fails. */

import { invariant } from "../../core/invariants.js";
import { eventKeysIn } from "../../runtime/api/event-keys.js";
import { type Entries, type LeaderContext, type PathRecord, PLAIN_SLOT, type Slot } from "../../runtime/api/executor.js";
import { NO_LIMIT, type Overrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import type { Command } from "../../runtime/api/typed-call.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { addressOf } from "../../runtime/wire/object-calls.js";
import { type Change, NONE } from "../values/change.js";
import {
  encodeFailure,
  encodeMissing,
  encodeRefusal,
  isRejection,
  type KeyedCommand,
  nameOfCommand,
  splitKey,
} from "../values/messages.js";
import { InvalidValue } from "../values/values.js";
import { type Applied, type CellName, mayUseFormat4 } from "./applied.js";
import type { Item } from "./backlog.js";
import type { CommandEffects } from "./batch-entry.js";
import { type BuiltInOutcome, builtInOf, DONE, runHoldCommand, runOnCell } from "./built-in-commands.js";
import { CommandRunner, type Failure, failureOf, type Ran } from "./command-run.js";
import { decodeRepair } from "./definition.js";
import { encodePart, type Part } from "./entries.js";
import { EntryWriter, type Oversize } from "./entry-writer.js";
import { type Holds, isHoldCommand } from "./holds.js";
import type { Identifiers } from "./identifiers.js";
import type { InitialState } from "./initial-state.js";
import { findKey, type NewKey, withStoredKey } from "./leader-keys.js";
import { describeFailure } from "./location.js";
import { describeOversize } from "./oversize.js";
import type { Pipeline } from "./pipeline.js";
import type { ScopeRules } from "./scope.js";
import type { StagedCell } from "./staged-cell.js";
import type { Step } from "./steps.js";

/** The machine's own entries in one batch are limited, so that commands and heartbeats get their turn. */
export const OWN_COMMANDS = 1024;
export const OWN_BYTES = 1024 * 1024;
export const MAX_PART_BYTES = 128 * 1024;
/** Covers the headers of a batch entry with one step. */
const SLOT_OVERHEAD_BYTES = 128;
const MIN_PART_BYTES = 64;
const EMPTY = new Uint8Array(0);
/** One endless loop fails alone. After this many, a batch declines a member's further calls of the commands concerned. */
const TOLERATED_OVERRUNS = 2;
const BATCH_FULL = "the leader's batch has reached maxPendingBytes, so the command did not run: try again";
const CALLS_OVERRAN =
  "the command did not run, because earlier calls of it have just exceeded the time limit (timeLimitMs): try again";
const UNADDRESSED = "a shard holds many objects, so the command did not run: call one of them through host.objects";
export const BUSY: Failure = { code: "notLeader", message: "the object is being migrated, replaced or removed: try again" };

/** The size of the parts in which an object of this name is logged. */
export function partBytesOf({ maxEntryBytes }: LeaderContext, object: string): number {
  const space = maxEntryBytes - SLOT_OVERHEAD_BYTES - Buffer.byteLength(JSON.stringify(object));
  return Math.max(MIN_PART_BYTES, Math.min(MAX_PART_BYTES, space));
}

/** What only the leader of a shard decides. */
export interface ObjectGate {
  /** Whether the object is being logged in parts, so that nothing else may change it. */
  isBusy(object: CellName): boolean;
  /** Returns null if code may run on the object. Otherwise, it may return the steps that migrate the object. */
  admit(staged: StagedCell, stopwatch: Stopwatch): readonly Step[] | Failure | null;
  /** The steps of `admit` do not fit in one entry. */
  migrateInParts(staged: StagedCell): void;
  restore(staged: StagedCell, token: number): Failure | null;
  obstacleToEvents(): string | null;
}

/** The parts of a leader, which outlast its batches. */
export interface LeaderParts {
  readonly applied: Applied;
  readonly context: LeaderContext;
  readonly arena: PayloadArena;
  readonly holds: Holds;
  readonly identifiers: Identifiers;
  readonly initial: InitialState;
  readonly keyClock: { readonly time: number };
  readonly gate: ObjectGate | null;
  /** A command has a bug, or this leader does not know it. */
  failed(name: string, message: string): void;
  /** A likely cause of failures, to append to their messages. */
  hint(): string;
}

export class CommandBatch {
  readonly hasSlots: boolean;
  readonly pipeline: Pipeline;
  readonly #parts: LeaderParts;
  readonly #writer: EntryWriter;
  readonly #rules: ScopeRules;
  readonly #runner: CommandRunner;
  /** The origin and name of each command that has overrun. */
  readonly #overruns: string[] = [];
  /** The key of the command that is running. */
  #key = "";

  constructor(parts: LeaderParts, pipeline: Pipeline) {
    const { applied, context, arena, identifiers, gate } = parts;
    this.#parts = parts;
    this.pipeline = pipeline;
    this.#rules = {
      limits: applied.definition.versioning.limits,
      version: applied.header.version,
      hasFormat4: mayUseFormat4(applied, context),
      identifiers,
      // The recipient of a message may always reply. Otherwise, shards that are full could never drain each other's events.
      obstacleToEvents: () => {
        const obstacle = gate?.obstacleToEvents() ?? null;
        return obstacle !== null && eventKeysIn(this.#key) === null ? obstacle : null;
      },
    };
    this.#runner = new CommandRunner(applied, context, this.#rules, () => parts.hint());
    // Without a logged state, a member takes an entry for a classic command, which has a single result.
    this.hasSlots = applied.header.version > 0;
    this.#writer = new EntryWriter({ applied, pipeline, arena, maxEntryBytes: context.maxEntryBytes });
  }

  /** Runs a slice of steps under the time limit. */
  limited(step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const { slices } = this.#parts.context;
    if (slices !== undefined) return slices.run(this.#parts.applied.definition.versioning.timeLimit, step);
    while (step(NO_LIMIT));
    return null;
  }

  /** Runs a slice of steps that call `add` or `fire`. */
  slice(step: () => boolean): void {
    this.limited((stopwatch) => {
      this.#runner.stopwatch = stopwatch;
      return step();
    });
    this.#runner.stopwatch = NO_LIMIT;
  }

  /** The stopwatch of the step that `slice` is running. */
  get stopwatch(): Stopwatch {
    return this.#runner.stopwatch;
  }

  /** The size of the batch's entries. */
  get bytes(): number {
    return this.#writer.bytes;
  }

  take(): Entries {
    return this.#writer.take();
  }

  add(command: Command | null, slot: Slot): void {
    if (command === null) return this.respond(null, EMPTY, slot);
    if (this.#writer.bytes >= (this.#parts.context.maxBatchBytes ?? Number.POSITIVE_INFINITY))
      return this.respond(command, encodeRefusal("overloaded", BATCH_FULL), slot);
    // The batch is appended as a whole, so each further overrun would delay every caller.
    if (this.#overruns.length >= TOLERATED_OVERRUNS && this.#overruns.includes(`${slot.origin} ${nameOf(command)}`))
      return this.respond(command, encodeRefusal("overloaded", CALLS_OVERRAN), slot);
    const failure = this.#dispatch(command, slot);
    if (failure === null) return;
    if (failure.code !== undefined) return this.respond(command, encodeRefusal(failure.code, failure.message), slot);
    if (failure.hasOverrun === true) this.#overruns.push(`${slot.origin} ${nameOf(command)}`);
    this.#parts.failed(nameOf(command), failure.message);
    this.respond(command, encodeFailure(failure.message), slot);
  }

  /** Like `respond`, for a leader whose code must not run. It still holds the group for a backup, which needs no code. */
  refuse(command: Command | null, result: Uint8Array, slot: Slot): void {
    if (command === null || (this.hasSlots && isHoldCommand(builtInOf(command)))) this.add(command, slot);
    else this.respond(command, result, slot);
  }

  /** Gives a command this result without running it. Unlike other entries, this also works on an uninitialized state. */
  respond(command: Command | null, result: Uint8Array, slot: Slot): void {
    const effects = { name: command === null ? "" : nameOf(command), result, changes: NONE, steps: NONE };
    const oversize = this.#write(effects, slot);
    if (oversize === null) return;
    // With a small maxEntryBytes, the message may have to be shortened.
    const { maxEntryBytes, name } = this.#parts.context;
    const shortened = result.subarray(0, Math.max(1, result.length + maxEntryBytes - oversize.bytes));
    const rest = this.#write({ ...effects, name: shortened.length > 1 ? effects.name : "", result: shortened }, slot);
    invariant(rest === null, "every command gets a slot", name);
  }

  /** Runs a timer's command, in the slot that removes the timer. */
  fire(staged: StagedCell, { id, message }: Item): "fired" | "cancelled" | Failure {
    if (staged.backlog.get("timers", id) === undefined) return "cancelled";
    const ran = this.#runner.run(message, staged, [{ kind: "remove", backlog: "timers", id }]);
    return ("message" in ran ? ran : this.#log(ran, PLAIN_SLOT)) ?? "fired";
  }

  /** Returns null if the changes do not fit in an entry. */
  migration(version: number, changes: readonly Change[], steps: readonly Step[]): Uint8Array | null {
    this.#writer.addAlone({ name: "", result: EMPTY, changes, steps: [...steps, { kind: "version", version }] });
    return this.take().entries[0] ?? null;
  }

  /** The record gets an entry of its own, where it can be found without decoding a batch. */
  recordPaths(record: PathRecord): void {
    const oversize = this.#writer.addAlone({ name: "", result: EMPTY, changes: NONE, steps: [{ kind: "paths", record }] });
    invariant(oversize === null, "key paths fit in one entry", this.#parts.context.name);
  }

  part(part: Part): Uint8Array {
    return this.pipeline.seal(encodePart(this.pipeline.link, part));
  }

  /** Adds a slot of the machine's own, without changes. Returns false if it does not fit in an entry. */
  addSteps(steps: readonly Step[], object?: string): boolean {
    return this.#write({ name: "", object, result: EMPTY, changes: NONE, steps }, PLAIN_SLOT) === null;
  }

  /** Stores a key again with a later time. Returns false if that has to wait. */
  renewKey(object: CellName, id: string, at: number): boolean {
    const staged = this.pipeline.stagedOf(object);
    if (this.isBusy(staged)) return false;
    const key = staged.keyOf(id);
    return key === undefined || this.addSteps([{ kind: "key", key: { ...key, at } }], object);
  }

  isBusy(staged: StagedCell): boolean {
    return staged.isLocked || this.#parts.gate?.isBusy(staged.object) === true;
  }

  #dispatch(given: Command, slot: Slot): Failure | null {
    const { applied, holds, gate } = this.#parts;
    const address = applied.isShard ? addressOf(given) : null;
    const command = address === null ? given : address.message;
    const builtIn = builtInOf(command);
    if (isHoldCommand(builtIn))
      return this.#logBuiltIn(undefined, runHoldCommand(builtIn, holds, this.pipeline, this.#rules), slot);
    if (applied.isShard && address === null) return { message: UNADDRESSED };
    const staged = this.pipeline.stagedOf(address?.object);
    if (this.isBusy(staged)) return BUSY;
    if (builtIn !== null && builtIn.kind !== "migrate")
      return this.#logBuiltIn(staged.object, runOnCell(builtIn, staged, this.pipeline, gate), slot);
    const admission = gate?.admit(staged, this.stopwatch) ?? null;
    if (admission !== null)
      return "message" in admission ? admission : this.#logMigration(staged, admission, builtIn !== null, slot);
    if (builtIn !== null) return this.#logBuiltIn(undefined, DONE, slot);
    const keyed = command instanceof Uint8Array ? splitKey(command) : null;
    const mayCreate = address?.mayCreate !== false;
    return keyed === null ? this.#run(command, staged, mayCreate, null, slot) : this.#runWithKey(keyed, staged, mayCreate, slot);
  }

  #logBuiltIn(object: CellName, outcome: BuiltInOutcome | Failure, slot: Slot): Failure | null {
    if ("message" in outcome) return outcome;
    const title = "the call";
    return this.#log(
      { title, name: "", object: outcome.steps.length === 0 ? undefined : object, changes: NONE, ...outcome },
      slot,
    );
  }

  /** The command's slot migrates its object instead, and its caller tries again once that is applied. */
  #logMigration(staged: StagedCell, steps: readonly Step[], isDone: boolean, slot: Slot): Failure | null {
    const result = isDone ? DONE.result : encodeRefusal("notLeader", BUSY.message);
    if (this.#write({ name: "", object: staged.object, result, changes: NONE, steps }, slot) === null) return null;
    this.#parts.gate?.migrateInParts(staged);
    return BUSY;
  }

  #runWithKey(keyed: KeyedCommand, staged: StagedCell, mayCreate: boolean, slot: Slot): Failure | null {
    const { applied, keyClock } = this.#parts;
    let found: Uint8Array | NewKey;
    try {
      found = findKey(applied.definition, staged, keyed, { at: keyClock.time, hasFormat4: this.#rules.hasFormat4 });
    } catch (error) {
      return failureOf({ title: `the command ${nameOf(keyed.command)}` }, describeFailure(error));
    }
    if (found instanceof Uint8Array) return this.#logResult(keyed.command, found, slot);
    this.#key = keyed.key;
    const failure = this.#run(keyed.command, staged, mayCreate, found, slot);
    this.#key = "";
    return failure;
  }

  #run(command: Command, staged: StagedCell, mayCreate: boolean, key: NewKey | null, slot: Slot): Failure | null {
    const { applied, context, initial } = this.#parts;
    const { isMissing } = staged;
    if (isMissing) {
      if (!mayCreate || (command instanceof Uint8Array && decodeRepair(command) !== null))
        return this.#logResult(command, encodeMissing(), slot);
      staged.initial = initial.tree;
      if (staged.initial === null) return initial.own === undefined ? lacksInitial(applied, context) : BUSY;
    }
    // A retry gets its result from the session table, on any member.
    let ran = this.#runner.run(command, staged, NONE, slot.session !== null);
    if (isMissing && !("message" in ran)) {
      // A caller takes a `Rejection` with a key as final, but without an object nothing can store it, and a retry might succeed.
      if (isRejection(ran.result)) return this.#logResult(command, key === null ? ran.result : encodeMissing(ran.result), slot);
      ran = this.#withCreation(ran, staged);
    }
    if (key !== null && !("message" in ran)) ran = withStoredKey(applied.definition, staged, ran, key);
    return "message" in ran ? ran : this.#log(ran, slot);
  }

  #withCreation(ran: Ran, { backlog }: StagedCell): Ran | Failure {
    const { applied, context, identifiers } = this.#parts;
    const obstacle = applied.isShard ? context.obstacleToObjects?.() : null;
    if (obstacle != null) return { code: "clusterFull", message: obstacle };
    const [nextTimerId, nextEventId] = [backlog.nextId("timers"), backlog.nextId("events")];
    return { ...ran, creation: { kind: "create", id: identifiers.objectId(), nextTimerId, nextEventId } };
  }

  /** Unlike `respond`, it never shortens the result. */
  #logResult(command: Command, result: Uint8Array, slot: Slot): Failure | null {
    const name = nameOf(command);
    return this.#log({ title: `the command ${name}`, name, result, changes: NONE, steps: NONE }, slot);
  }

  #log(ran: Ran, slot: Slot): Failure | null {
    try {
      const oversize = this.#write(ran, slot);
      return oversize && failureOf(ran, this.#describe(oversize, ran));
    } catch (error) {
      return failureOf(ran, error instanceof InvalidValue ? error.message : describeFailure(error));
    }
  }

  #write(effects: CommandEffects, slot: Slot): Oversize | null {
    return this.hasSlots ? this.#writer.addToBatch(effects, slot) : this.#writer.addAlone(effects);
  }

  #describe({ bytes, effects }: Oversize, { object, changes }: Ran): string {
    const { applied, context } = this.#parts;
    const origin = { codec: applied.definition.codec, root: changes.length === 0 ? {} : this.pipeline.view(object) };
    return `its changes and result take ${bytes} bytes, more than maxEntryBytes (${context.maxEntryBytes}): ${describeOversize(origin, effects, changes)}`;
  }
}

function nameOf(command: Command): string {
  return nameOfCommand(command) ?? "";
}

function lacksInitial({ header }: Applied, { name }: LeaderContext): Failure {
  return {
    message: `the leader, ${name}, has no initial state for version ${header.version}, so it cannot create the object: deploy code without holdAtVersion, or with a heldInitial for that version`,
  };
}
