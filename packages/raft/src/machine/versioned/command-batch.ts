/** Runs the commands and timers of one batch. Each gets exactly one slot, even if it fails. */

import { invariant } from "../../core/invariants.js";
import { type Entries, type LeaderContext, type PathRecord, PLAIN_SLOT, type Slot } from "../../runtime/api/executor.js";
import { NO_LIMIT, type Overrun, type Stopwatch } from "../../runtime/api/time-limit.js";
import type { Command } from "../../runtime/api/typed-call.js";
import type { PayloadArena } from "../../runtime/log/record.js";
import { type Change, NONE } from "../values/change.js";
import { encodeFailure, encodeRefusal, type KeyedCommand, nameOfCommand, splitKey } from "../values/messages.js";
import { InvalidValue } from "../values/values.js";
import type { Applied } from "./applied.js";
import type { Item } from "./backlog.js";
import type { CommandEffects } from "./batch-entry.js";
import { CommandRunner, type Failure, failureOf, type Ran } from "./command-run.js";
import { decodeAcknowledgement, encodePart, type Part, type Step } from "./entries.js";
import { EntryWriter, type Oversize } from "./entry-writer.js";
import type { LeaderKeys } from "./leader-keys.js";
import { describeFailure } from "./location.js";
import { describeOversize } from "./oversize.js";
import type { Pipeline } from "./pipeline.js";

const EMPTY = new Uint8Array(0);
/** One endless loop fails alone. After this many, a batch declines a member's further calls of the commands concerned. */
const TOLERATED_OVERRUNS = 2;
const BATCH_FULL = "the leader's batch has reached maxPendingBytes, so the command did not run: try again";
const CALLS_OVERRAN =
  "the command did not run, because earlier calls of it have just exceeded the time limit (timeLimitMs): try again";

export interface BatchListener {
  /** A command has a bug, or this leader does not know it. */
  failed(name: string, message: string): void;
  /** A likely cause of failures, to append to their messages. */
  hint(): string;
}

export class CommandBatch {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #listener: BatchListener;
  readonly hasSlots: boolean;
  readonly #writer: EntryWriter;
  readonly #pipeline: Pipeline;
  readonly #runner: CommandRunner;
  readonly #keys: LeaderKeys;
  /** The origin and name of each command that has overrun. */
  readonly #overruns: string[] = [];

  constructor(
    applied: Applied,
    pipeline: Pipeline,
    context: LeaderContext,
    arena: PayloadArena,
    keys: LeaderKeys,
    listener: BatchListener,
  ) {
    this.#applied = applied;
    this.#context = context;
    this.#keys = keys;
    this.#listener = listener;
    this.#pipeline = pipeline;
    this.#runner = new CommandRunner(applied, pipeline, context, () => listener.hint());
    // Without a logged state, a member takes an entry for a classic command, which has a single result.
    this.hasSlots = applied.header.version > 0;
    this.#writer = new EntryWriter({ applied, pipeline, arena, maxEntryBytes: context.maxEntryBytes });
  }

  /** Runs a slice of steps under the time limit. */
  limited(step: (stopwatch: Stopwatch) => boolean): Overrun | null {
    const { slices } = this.#context;
    if (slices !== undefined) return slices.run(this.#applied.definition.versioning.timeLimit, step);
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

  /** The size of the batch's entries. */
  get bytes(): number {
    return this.#writer.bytes;
  }

  take(): Entries {
    return this.#writer.take();
  }

  add(command: Command | null, slot: Slot): void {
    if (command === null) return this.respond(null, EMPTY, slot);
    if (this.#writer.bytes >= (this.#context.maxBatchBytes ?? Number.POSITIVE_INFINITY))
      return this.respond(command, encodeRefusal("overloaded", BATCH_FULL), slot);
    // The batch is appended as a whole, so each further overrun would delay every caller.
    if (this.#overruns.length >= TOLERATED_OVERRUNS && this.#overruns.includes(`${slot.origin} ${nameOf(command)}`))
      return this.respond(command, encodeRefusal("overloaded", CALLS_OVERRAN), slot);
    const failure = command instanceof Uint8Array ? this.#runBytes(command, slot) : this.#run(command, NONE, slot);
    if (failure === null) return;
    if (failure.code !== undefined) return this.respond(command, encodeRefusal(failure.code, failure.message), slot);
    if (failure.hasOverrun === true) this.#overruns.push(`${slot.origin} ${nameOf(command)}`);
    this.#listener.failed(nameOf(command), failure.message);
    this.respond(command, encodeFailure(failure.message), slot);
  }

  /** Gives a command this result without running it. Unlike other entries, this also works on an uninitialized state. */
  respond(command: Command | null, result: Uint8Array, slot: Slot): void {
    const effects = { name: command === null ? "" : nameOf(command), result, changes: NONE, steps: NONE };
    const oversize = this.#write(effects, slot);
    if (oversize === null) return;
    // With a small maxEntryBytes, the message may have to be shortened.
    const shortened = result.subarray(0, Math.max(1, result.length + this.#context.maxEntryBytes - oversize.bytes));
    const rest = this.#write({ ...effects, name: shortened.length > 1 ? effects.name : "", result: shortened }, slot);
    invariant(rest === null, "every command gets a slot", this.#context.name);
  }

  /** Runs a timer's command, in the slot that removes the timer. */
  fire({ id, message }: Item): "fired" | "cancelled" | Failure {
    this.#pipeline.catchUp();
    if (this.#pipeline.staged.get("timers", id) === undefined) return "cancelled";
    return this.#run(message, [{ kind: "remove", backlog: "timers", id }], PLAIN_SLOT) ?? "fired";
  }

  /** Returns null if the changes do not fit in an entry. */
  migration(version: number, changes: readonly Change[], steps: readonly Step[]): Uint8Array | null {
    this.#writer.addAlone({ name: "", result: EMPTY, changes, steps: [...steps, { kind: "version", version }] });
    return this.take().entries[0] ?? null;
  }

  /** The record gets an entry of its own, where it can be found without decoding a batch. */
  recordPaths(record: PathRecord): void {
    const oversize = this.#writer.addAlone({ name: "", result: EMPTY, changes: NONE, steps: [{ kind: "paths", record }] });
    invariant(oversize === null, "key paths fit in one entry", this.#context.name);
  }

  part(part: Part): Uint8Array {
    return this.#pipeline.seal(encodePart(this.#pipeline.link, part));
  }

  /** Adds a slot of the machine's own, without changes. */
  addSteps(steps: readonly Step[]): void {
    this.#write({ name: "", result: EMPTY, changes: NONE, steps }, PLAIN_SLOT);
  }

  #runBytes(command: Uint8Array, slot: Slot): Failure | null {
    const handled = decodeAcknowledgement(command);
    if (handled !== null) return this.#acknowledge(handled, slot);
    const keyed = splitKey(command);
    return keyed === null ? this.#run(command, NONE, slot) : this.#runWithKey(keyed, slot);
  }

  #runWithKey(keyed: KeyedCommand, slot: Slot): Failure | null {
    let found: ReturnType<LeaderKeys["find"]>;
    try {
      found = this.#keys.find(keyed);
    } catch (error) {
      return failureOf({ title: `the command ${nameOf(keyed.command)}` }, describeFailure(error));
    }
    if (found instanceof Uint8Array) {
      const repeated = { title: `the command ${nameOf(keyed.command)}`, name: nameOf(keyed.command), result: found };
      return this.#log({ ...repeated, changes: NONE, steps: NONE }, slot);
    }
    const ran = this.#runner.run(keyed.command, NONE);
    const stored = "message" in ran ? ran : this.#keys.store(ran, found);
    if ("message" in stored) return stored;
    const failure = this.#log(stored.ran, slot);
    if (failure === null) this.#keys.stage(stored.key);
    return failure;
  }

  #acknowledge(ids: readonly number[], slot: Slot): Failure | null {
    const steps = ids.map((id): Step => ({ kind: "remove", backlog: "events", id }));
    const oversize = this.#write({ name: "", result: EMPTY, changes: NONE, steps }, slot);
    return oversize && { message: this.#describe(oversize, NONE) };
  }

  /** `before` are the effects that remain even if the command is rejected. */
  #run(command: Command, before: readonly Step[], slot: Slot): Failure | null {
    // A retry gets its result from the session table, on any member.
    const ran = this.#runner.run(command, before, slot.session !== null);
    return "message" in ran ? ran : this.#log(ran, slot);
  }

  #log(ran: Ran, slot: Slot): Failure | null {
    try {
      const oversize = this.#write(ran, slot);
      return oversize && failureOf(ran, this.#describe(oversize, ran.changes));
    } catch (error) {
      return failureOf(ran, error instanceof InvalidValue ? error.message : describeFailure(error));
    }
  }

  #write(effects: CommandEffects, slot: Slot): Oversize | null {
    return this.hasSlots ? this.#writer.addToBatch(effects, slot) : this.#writer.addAlone(effects);
  }

  #describe({ bytes, effects }: Oversize, changes: readonly Change[]): string {
    const origin = { codec: this.#applied.definition.codec, root: this.#pipeline.view() };
    return `its changes and result take ${bytes} bytes, more than maxEntryBytes (${this.#context.maxEntryBytes}): ${describeOversize(origin, effects, changes)}`;
  }
}

function nameOf(command: Command): string {
  return nameOfCommand(command) ?? "";
}
