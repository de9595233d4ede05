/**
 * Runs commands on the leader, and encodes their effects as log entries. Each command sees the effects of the earlier ones through
 * the pipeline. The applied state is never touched, so nothing uncommitted is visible to reads, snapshots, watchers or handlers.
 */
import type { CodeVersion, LeaderContext } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import { describeOverrun, NO_LIMIT, type Overrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { AFTER_ITS_CALL, callWithDrafts, type Outcome } from "../drafts/call.js";
import type { DraftChange } from "../drafts/draft.js";
import type { DraftScope } from "../drafts/scope.js";
import { checkPlaced } from "../drafts/stored-tree.js";
import { LONG_ARRAY } from "../values/arrays.js";
import { NOT_A_COMMAND, RETURNED_PROMISE, Rejection } from "../values/errors.js";
import {
  encodeFailure,
  encodeRefusal,
  encodeRejection,
  encodeResult,
  type RefusalCode,
  splitCommand,
} from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import { SizeMeter, TooLarge } from "../values/size-meter.js";
import { InvalidValue, isObject, isPromise } from "../values/values.js";
import type { Applied } from "./applied.js";
import type { Item } from "./backlog.js";
import { decodeRepair, type Handler } from "./definition.js";
import {
  decodeAcknowledgement,
  type Effects,
  encodeChanges,
  encodeEffects,
  encodePart,
  type Part,
  type Step,
} from "./entries.js";
import { describeFailure } from "./location.js";
import { describeMissing, Traces } from "./missing-keys.js";
import { describeOversize } from "./oversize.js";
import type { Pipeline } from "./pipeline.js";
import { BacklogFull, type Scope } from "./staged-backlog.js";

const EMPTY = new Uint8Array(0);
/** Names the entry of a repair, for tools that display the log. */
const REPAIR_NAME = Buffer.from("(repair)");
/** One endless loop fails alone. After this many, a batch declines a member's further calls of the commands concerned. */
const TOLERATED_OVERRUNS = 2;
const MIN_METERED_BYTES = 4 * 1024 * 1024;
const CALLS_OVERRAN =
  "the command did not run, because earlier calls of it have just exceeded the time limit (timeLimitMs): try again";

export interface BatchListener {
  /** A command has a bug, or this leader does not know it. */
  failed(command: Uint8Array, message: string): void;
  /** A likely cause of failures, to append to their messages. */
  hint(): string;
}

/** Why a command produced no entry of its own. */
export type Failure = { readonly message: string; readonly code?: RefusalCode; readonly hasOverrun?: true };

/** A command or a repair. */
interface Work {
  readonly title: string;
  readonly name: Uint8Array;
  readonly handler: Handler;
  readonly args: () => unknown[];
}

export class CommandBatch {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #listener: BatchListener;
  readonly #arena: PayloadArena;
  readonly #pipeline: Pipeline;
  #stopwatch = NO_LIMIT;
  /** The origin and name of each command that has overrun. */
  readonly #overruns: string[] = [];
  /** Whether every member can apply moves. Otherwise, an element that moves is logged as a copy. */
  readonly #mayMove: boolean;
  /** The keys of `initial` that the state lacks. */
  readonly #missing: readonly (readonly string[])[];
  readonly #missingNames: ReadonlySet<PropertyKey>;

  constructor(applied: Applied, pipeline: Pipeline, context: LeaderContext, arena: PayloadArena, listener: BatchListener) {
    this.#applied = applied;
    this.#context = context;
    this.#arena = arena;
    this.#listener = listener;
    this.#pipeline = pipeline;
    this.#missing = applied.definition.initialKeys.missingFrom(applied.tree.draftBase);
    this.#missingNames = new Set(this.#missing.flatMap((path) => path.slice(-1)));
    this.#mayMove = applied.header.hasMoves === true || context.members().every(({ code }) => acceptsMoves(code));
  }

  /** Runs a slice of steps under the time limit. */
  limited(step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const { slices } = this.#context;
    if (slices !== undefined) return slices.run(this.#applied.definition.versioning.timeLimit, step);
    while (step(NO_LIMIT));
    return null;
  }

  /** Runs a slice of steps that call `execute` or `fire`. */
  slice(step: () => boolean): void {
    // A rebuild must not count toward the first command's time limit.
    this.#pipeline.catchUp();
    this.limited((stopwatch) => {
      this.#stopwatch = stopwatch;
      return step();
    });
    this.#stopwatch = NO_LIMIT;
  }

  execute(command: Uint8Array, origin = ""): Uint8Array {
    const source = (): string => `${origin} ${splitCommand(command)?.name}`;
    // The batch is appended as a whole, so each further overrun would delay every caller.
    if (this.#overruns.length >= TOLERATED_OVERRUNS && this.#overruns.includes(source()))
      return this.refuse(command, "overloaded", CALLS_OVERRAN);
    const handled = decodeAcknowledgement(command);
    const outcome = handled === null ? this.#run(command, []) : this.#acknowledge(handled);
    if (outcome instanceof Uint8Array) return outcome;
    if (outcome.code !== undefined) return this.refuse(command, outcome.code, outcome.message);
    if (outcome.hasOverrun === true) this.#overruns.push(source());
    this.#listener.failed(command, outcome.message);
    return this.#resultOnly(command, encodeFailure(outcome.message));
  }

  refuse(command: Uint8Array, code: RefusalCode, message: string): Uint8Array {
    return this.#resultOnly(command, encodeRefusal(code, message));
  }

  /** Returns an entry that fails the command without running it. Unlike other entries, it also works on an uninitialized state. */
  fail(command: Uint8Array, message: string): Uint8Array {
    return this.#resultOnly(command, encodeFailure(message));
  }

  /** Runs a timer's command, in the entry that removes the timer. Returns null, or the failure, if the timer did not fire. */
  fire({ id, message }: Item): Uint8Array | Failure | null {
    this.#pipeline.catchUp();
    return this.#pipeline.staged.get("timers", id) === undefined
      ? null
      : this.#run(message, [{ kind: "remove", backlog: "timers", id }]);
  }

  /** Returns null if the changes do not fit in an entry. */
  migration(version: number, changes: readonly DraftChange[], steps: readonly Step[]): Uint8Array | null {
    const logged = changes.map((change) => (Array.isArray(change.container) ? { ...change, deleted: [] } : change));
    const entry = this.#entry(EMPTY, EMPTY, logged, [...steps, { kind: "version", version }]);
    return entry instanceof Uint8Array ? entry : null;
  }

  part(part: Part): Uint8Array {
    return this.#pipeline.add(encodePart(this.#pipeline.link, part));
  }

  #acknowledge(ids: readonly number[]): Uint8Array | Failure {
    const steps = ids.map((id): Step => ({ kind: "remove", backlog: "events", id }));
    return this.#entry(EMPTY, EMPTY, [], steps);
  }

  /** `before` are the effects that remain even if the command is rejected. */
  #run(command: Uint8Array, before: readonly Step[]): Uint8Array | Failure {
    const work = this.#workOf(command);
    if ("message" in work) return work;
    const failed = (reason: string): Failure => ({ message: `${work.title} failed and changed nothing: ${reason}` });
    this.#pipeline.catchUp();
    return this.#call(work, before, failed);
  }

  #workOf(command: Uint8Array): Work | Failure {
    const { codec, commands, repairs } = this.#applied.definition;
    const split = splitCommand(command);
    if (split === null) {
      const handler = repairs.get(decodeRepair(command) ?? "");
      return handler === undefined
        ? { message: NOT_A_COMMAND }
        : { title: "the repair", name: REPAIR_NAME, handler, args: () => [] };
    }
    const handler = commands.get(split.name);
    if (handler === undefined)
      return {
        message: `the leader, ${this.#context.name}, has no command ${shown(split.name)}, so nothing changed: call it once the leader runs code that defines it`,
      };
    return {
      title: `the command ${split.name}`,
      name: nameOf(command),
      handler,
      args: () => decode(codec, split.args) as unknown[],
    };
  }

  /** With `fills`, the state first gets the keys of `initial` that it lacks. */
  #attempt(work: Work, before: readonly Step[], fills = false): { readonly outcome: Outcome<unknown>; readonly scope: Scope } {
    const { definition, tree } = this.#applied;
    const { overlays, staged } = this.#pipeline;
    const stopwatch = this.#stopwatch;
    const options = {
      codec: definition.codec,
      purpose: "command",
      overlays,
      mayMove: this.#mayMove,
      watchedKeys: this.#missingNames,
      stopwatch,
      meter: this.#newMeter(),
    } as const;
    let scope!: Scope;
    const outcome = callWithDrafts(tree.draftBase, options, (state) => {
      if (fills) definition.initialKeys.fill(state);
      scope = staged.scope(before);
      return definition.within(scope, () => work.handler(state, ...work.args()), stopwatch, this.#newMeter());
    });
    return { outcome, scope };
  }

  #call(work: Work, before: readonly Step[], failed: (reason: string) => Failure): Uint8Array | Failure {
    const { definition } = this.#applied;
    const stopwatch = this.#stopwatch;
    const { outcome, scope } = this.#attempt(work, before);
    const named = (entry: Uint8Array | Failure): Uint8Array | Failure =>
      entry instanceof Uint8Array ? entry : failed(entry.message);
    try {
      if (stopwatch.overrun !== null) return { ...failed(describeOverrun(stopwatch.overrun)), hasOverrun: true };
      if (outcome.ok) return named(this.#succeeded(work, outcome.result, outcome.drafts, scope.steps));
      const { error } = outcome;
      if (error instanceof BacklogFull) return { ...failed(error.message), code: "overloaded" };
      if (error instanceof TooLarge) throw error;
      if (!(error instanceof Rejection)) return failed(`${describeFailure(error)}${this.#listener.hint()}`);
      // A timer has no caller that could try again after the migration, so a check of the version must not discard it.
      if (before.length > 0 && scope.hasReadVersion && this.#applied.header.version < definition.versioning.version)
        return { message: `${work.title} was rejected after it read this.version${this.#listener.hint()}` };
      return named(this.#entry(work.name, encodeRejection(definition.codec, error, outcome.drafts.meter), [], before));
    } catch (error) {
      if (error instanceof TooLarge)
        return failed(
          `its changes, result, timers and events take far more than maxEntryBytes (${this.#context.maxEntryBytes}), or contain a cycle: return less, leave large containers in place, or split the work into several commands`,
        );
      return failed(error instanceof InvalidValue ? error.message : describeFailure(error));
    } finally {
      outcome.drafts.close(AFTER_ITS_CALL);
    }
  }

  /** An entry that is somewhat too large is still encoded, so that the error can name its largest part. */
  #newMeter(): SizeMeter {
    return new SizeMeter(this.#applied.definition.codec, Math.max(2 * this.#context.maxEntryBytes, MIN_METERED_BYTES));
  }

  #succeeded(work: Work, result: unknown, drafts: DraftScope, steps: readonly Step[]): Uint8Array | Failure {
    if (isPromise(result)) throw new InvalidValue(RETURNED_PROMISE);
    const changes = drafts.changes();
    checkPlaced(drafts);
    addUncopied(this.#newMeter(), changes);
    const encoded = encodeResult(this.#applied.definition.codec, result, drafts.meter);
    if (this.#missing.length > 0 && drafts.mayHaveMissedKey) this.#checkMissingKeys(work, this.#tracesOf(result, changes, steps));
    return this.#entry(work.name, encoded, changes, steps);
  }

  #tracesOf(result: unknown, changes: readonly DraftChange[], steps: readonly Step[]): Traces {
    const { codec } = this.#applied.definition;
    const added = steps.flatMap((step) => (step.kind === "add" ? (splitCommand(step.message) ?? []) : []));
    const stored = new Traces([changes.map(({ members }) => members), added.map(({ args }) => decode(codec, args))]);
    // Text in a result may just report that a key has been deleted.
    stored.nans += new Traces(result).nans;
    return stored;
  }

  /** NaN can be intended. It is not if no argument is NaN, and it disappears when the command runs with the missing keys. */
  #checkMissingKeys(work: Work, traces: Traces): void {
    const hasNaN = traces.nans > 0 && new Traces(work.args()).nans === 0;
    if (!hasNaN && !traces.hasText) return;
    const { outcome: rerun, scope } = this.#attempt(work, [], true);
    try {
      const filled = rerun.ok ? this.#tracesOf(rerun.result, rerun.drafts.changes(), scope.steps) : new Traces(null);
      if ((hasNaN && filled.nans < traces.nans) || traces.isCompletedBy(filled))
        throw new InvalidValue(`it computed with undefined, because ${describeMissing(this.#missing)}`);
    } finally {
      rerun.drafts.close(AFTER_ITS_CALL);
    }
  }

  /** Encodes effects and, if they fit in an entry, makes them visible to later commands. */
  #entry(name: Uint8Array, result: Uint8Array, changes: readonly DraftChange[], steps: readonly Step[]): Uint8Array | Failure {
    // A long array records the support for moves in advance, so that it can be shifted even while a member is down.
    const needsMoves = ({ moves = [], length }: DraftChange): boolean =>
      moves.length > 0 || (length >= LONG_ARRAY && this.#applied.header.hasMoves !== true);
    const effects: Effects = {
      name,
      result,
      changes: encodeChanges(this.#applied.definition.codec, changes),
      steps: this.#mayMove && changes.some(needsMoves) ? [{ kind: "moves" }, ...steps] : steps,
    };
    const entry = encodeEffects(this.#pipeline.link, effects, this.#arena);
    const { maxEntryBytes } = this.#context;
    if (entry.length > maxEntryBytes) {
      const { definition, tree } = this.#applied;
      const origin = { codec: definition.codec, root: tree.draftBase, overlays: this.#pipeline.overlays };
      return {
        message: `its changes and result take ${entry.length} bytes, more than maxEntryBytes (${maxEntryBytes}): ${describeOversize(origin, effects, changes)}`,
      };
    }
    return this.#pipeline.add(entry, changes, steps);
  }

  #resultOnly(command: Uint8Array, result: Uint8Array): Uint8Array {
    const name = splitCommand(command) === null ? EMPTY : nameOf(command);
    const effects = { name, result: EMPTY, changes: EMPTY, steps: [] };
    const { link } = this.#pipeline;
    // With a small maxEntryBytes, the message may have to be shortened.
    const space = this.#context.maxEntryBytes - encodeEffects(link, effects).length;
    return this.#pipeline.add(encodeEffects(link, { ...effects, result: result.subarray(0, space) }));
  }
}

/** Counts the parts of changes that needed no copy, and have therefore not been counted yet. */
function addUncopied(meter: SizeMeter, changes: readonly DraftChange[]): void {
  for (const { path, deleted, members } of changes) {
    for (const key of path) meter.add(key);
    for (const key of deleted) meter.add(key);
    for (const member of members) {
      meter.add(member[0]);
      if (!isObject(member[1])) meter.add(member[1]);
    }
  }
}

/** A member that holds back a migration must remain able to return to its previous release. */
function acceptsMoves(code: CodeVersion | null): boolean {
  return code !== null && (code.entryFormat ?? 1) >= 2 && code.allowed >= code.version;
}

function nameOf(command: Uint8Array): Uint8Array {
  return command.subarray(2, 2 + (command[1] ?? 0));
}
