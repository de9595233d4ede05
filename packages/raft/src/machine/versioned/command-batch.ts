/** Encodes the effects of a leader's commands as log entries. */
import type { LeaderContext } from "../../runtime/api/executor.js";
import { NO_LIMIT, type Overrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { LONG_ARRAY } from "../values/arrays.js";
import type { Change } from "../values/change.js";
import { encodeFailure, encodeRefusal, type RefusalCode, splitCommand } from "../values/messages.js";
import { InvalidValue } from "../values/values.js";
import type { Applied } from "./applied.js";
import type { Item } from "./backlog.js";
import { CommandRunner, type Failure, failureOf, nameOf } from "./command-run.js";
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
import { describeOversize } from "./oversize.js";
import type { Pipeline } from "./pipeline.js";

const EMPTY = new Uint8Array(0);
/** One endless loop fails alone. After this many, a batch declines a member's further calls of the commands concerned. */
const TOLERATED_OVERRUNS = 2;
const CALLS_OVERRAN =
  "the command did not run, because earlier calls of it have just exceeded the time limit (timeLimitMs): try again";

export interface BatchListener {
  /** A command has a bug, or this leader does not know it. */
  failed(command: Uint8Array, message: string): void;
  /** A likely cause of failures, to append to their messages. */
  hint(): string;
}

export class CommandBatch {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #listener: BatchListener;
  readonly #arena: PayloadArena;
  readonly #pipeline: Pipeline;
  readonly #runner: CommandRunner;
  /** The origin and name of each command that has overrun. */
  readonly #overruns: string[] = [];

  constructor(applied: Applied, pipeline: Pipeline, context: LeaderContext, arena: PayloadArena, listener: BatchListener) {
    this.#applied = applied;
    this.#context = context;
    this.#arena = arena;
    this.#listener = listener;
    this.#pipeline = pipeline;
    this.#runner = new CommandRunner(applied, pipeline, context, () => listener.hint());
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
    this.limited((stopwatch) => {
      this.#runner.stopwatch = stopwatch;
      return step();
    });
    this.#runner.stopwatch = NO_LIMIT;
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
  migration(version: number, changes: readonly Change[], steps: readonly Step[]): Uint8Array | null {
    const entry = this.#entry(EMPTY, EMPTY, changes, [...steps, { kind: "version", version }]);
    return entry instanceof Uint8Array ? entry : null;
  }

  part(part: Part): Uint8Array {
    return this.#pipeline.seal(encodePart(this.#pipeline.link, part));
  }

  #acknowledge(ids: readonly number[]): Uint8Array | Failure {
    const steps = ids.map((id): Step => ({ kind: "remove", backlog: "events", id }));
    return this.#entry(EMPTY, EMPTY, [], steps);
  }

  /** `before` are the effects that remain even if the command is rejected. */
  #run(command: Uint8Array, before: readonly Step[]): Uint8Array | Failure {
    const ran = this.#runner.run(command, before);
    if ("message" in ran) return ran;
    try {
      const entry = this.#entry(ran.name, ran.result, ran.changes, ran.steps);
      return entry instanceof Uint8Array ? entry : failureOf(ran, entry.message);
    } catch (error) {
      return failureOf(ran, error instanceof InvalidValue ? error.message : describeFailure(error));
    }
  }

  /** Encodes effects and, if they fit in an entry, makes them visible to later commands. */
  #entry(name: Uint8Array, result: Uint8Array, changes: readonly Change[], steps: readonly Step[]): Uint8Array | Failure {
    // A long array records the support for moves in advance, so that it can be shifted even while a member is down.
    const needsMoves = ({ moves = [], length }: Change): boolean =>
      moves.length > 0 || (length >= LONG_ARRAY && this.#applied.header.hasMoves !== true);
    const effects: Effects = {
      name,
      result,
      changes: encodeChanges(this.#applied.definition.codec, changes),
      steps: this.#runner.mayMove && changes.some(needsMoves) ? [{ kind: "moves" }, ...steps] : steps,
    };
    const entry = encodeEffects(this.#pipeline.link, effects, this.#arena);
    const { maxEntryBytes } = this.#context;
    if (entry.length > maxEntryBytes) {
      const origin = { codec: this.#applied.definition.codec, root: this.#pipeline.view() };
      return {
        message: `its changes and result take ${entry.length} bytes, more than maxEntryBytes (${maxEntryBytes}): ${describeOversize(origin, effects, changes)}`,
      };
    }
    this.#pipeline.stage(changes, steps);
    return this.#pipeline.seal(entry);
  }

  #resultOnly(command: Uint8Array, result: Uint8Array): Uint8Array {
    const name = splitCommand(command) === null ? EMPTY : nameOf(command);
    const effects = { name, result: EMPTY, changes: EMPTY, steps: [] };
    const { link } = this.#pipeline;
    // With a small maxEntryBytes, the message may have to be shortened.
    const space = this.#context.maxEntryBytes - encodeEffects(link, effects).length;
    return this.#pipeline.seal(encodeEffects(link, { ...effects, result: result.subarray(0, space) }));
  }
}
