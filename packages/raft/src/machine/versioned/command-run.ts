/**
 * Runs one command on the leader. It sees the effects of the earlier ones through the pipeline. The applied state is never touched, so
 * nothing uncommitted is visible to reads, snapshots, watchers or handlers.
 */

import type { LeaderContext } from "../../runtime/api/executor.js";
import { shown } from "../../runtime/api/given-options.js";
import { describeOverrun, NO_LIMIT } from "../../runtime/api/time-limit.js";
import { type Command, MAX_EXPANSION, type TypedCall } from "../../runtime/api/typed-call.js";
import { AFTER_ITS_CALL, callWithDrafts, type Outcome } from "../drafts/call.js";
import { copyStored } from "../drafts/plain-copy.js";
import type { DraftScope } from "../drafts/scope.js";
import { keysOfView } from "../drafts/targets.js";
import type { Change } from "../values/change.js";
import { defaultCodec } from "../values/codec.js";
import { NOT_A_COMMAND, RETURNED_PROMISE, Rejection, shortened } from "../values/errors.js";
import { encodeRejection, encodeResult, type RefusalCode, splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import { SizeMeter, TooLarge } from "../values/size-meter.js";
import { beforeUpgrade } from "../values/temporal.js";
import { keepResult } from "../values/typed-call.js";
import { InvalidValue, isObject, isPromise } from "../values/values.js";
import type { Applied } from "./applied.js";
import type { CommandEffects } from "./batch-entry.js";
import { decodeRepair, type Handler } from "./definition.js";
import { describeFailure } from "./location.js";
import { BacklogFull, Scope, type ScopeRules } from "./scope.js";
import type { StagedCell } from "./staged-cell.js";
import type { Step } from "./steps.js";

/** Names the entry of a repair, for tools that display the log. */
const REPAIR_NAME = "(repair)";
/** A larger result of a typed call is logged. */
const MAX_KEPT_BYTES = 1024;
const MIN_METERED_BYTES = 4 * 1024 * 1024;
/** Leaves space for the location of a thrown error, and for a hint. */
const MAX_REASON_LENGTH = 1800;
const WITH_DRAFTS = { keysOf: keysOfView };

/** Why a command produced no entry of its own. */
export type Failure = { readonly message: string; readonly code?: RefusalCode; readonly hasOverrun?: true };

/** A command or a repair. */
interface Work {
  readonly title: string;
  readonly name: string;
  readonly handler: Handler;
  readonly args: () => unknown[];
  /** The call that keeps a small result, which then stays out of the log. */
  readonly call: TypedCall | null;
}

interface Attempt {
  readonly outcome: Outcome<unknown>;
  readonly scope: Scope;
}

/** A command that has succeeded or was rejected. Nothing refers to its drafts any more. */
export interface Ran extends CommandEffects {
  /** Starts the message of a failure. */
  readonly title: string;
}

export function failureOf({ title }: { readonly title: string }, reason: string): Failure {
  return { message: `${title} failed and changed nothing: ${shortened(reason, MAX_REASON_LENGTH)}` };
}

/** Runs the commands of one batch. */
export class CommandRunner {
  stopwatch = NO_LIMIT;
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #rules: ScopeRules;
  readonly #hint: () => string;

  /** `hint` gives a likely cause of failures, to append to their messages. */
  constructor(applied: Applied, context: LeaderContext, rules: ScopeRules, hint: () => string) {
    this.#applied = applied;
    this.#context = context;
    this.#rules = rules;
    this.#hint = hint;
  }

  /** `before` are the effects that remain even if the command is rejected. With `logsResult`, a typed call does not keep its result. */
  run(command: Command, staged: StagedCell, before: readonly Step[], logsResult = false): Ran | Failure {
    const work = this.#workOf(command, logsResult);
    if ("message" in work) return work;
    return this.#rules.hasFormat4 ? this.#call(work, staged, before) : this.#callBeforeUpgrade(work, staged, before);
  }

  /** It is a method of its own, so that `run` allocates no closure. */
  #callBeforeUpgrade(work: Work, staged: StagedCell, before: readonly Step[]): Ran | Failure {
    return beforeUpgrade(() => this.#call(work, staged, before));
  }

  #workOf(command: Command, logsResult = false): Work | Failure {
    const { codec, commands, repairs } = this.#applied.definition;
    if (!(command instanceof Uint8Array)) {
      const { name } = command;
      const handler = commands.get(name);
      if (handler === undefined || codec !== defaultCodec) return this.#workOf(command.encode());
      // A command may change its arguments, and then be called again.
      const args = () => command.args.map((each) => copyStored(codec, each));
      return { title: `the command ${name}`, name, handler, args, call: logsResult ? null : command };
    }
    const split = splitCommand(command);
    if (split === null) {
      const handler = repairs.get(decodeRepair(command) ?? "");
      return handler === undefined
        ? { message: NOT_A_COMMAND }
        : { title: "the repair", name: REPAIR_NAME, handler, args: () => [], call: null };
    }
    const handler = commands.get(split.name);
    if (handler === undefined)
      return {
        message: `the leader, ${this.#context.name}, has no command ${shown(split.name)}, so nothing changed: call it once the leader runs code that defines it`,
      };
    return {
      title: `the command ${split.name}`,
      name: split.name,
      handler,
      args: () => decode(codec, split.args) as unknown[],
      call: null,
    };
  }

  #attempt(work: Work, staged: StagedCell, before: readonly Step[], refusesEarly = false): Attempt {
    const { definition } = this.#applied;
    const stopwatch = this.stopwatch;
    const options = {
      codec: definition.codec,
      purpose: "command",
      pending: staged.changes,
      stopwatch,
      meter: this.#newMeter(),
    } as const;
    let scope!: Scope;
    const outcome = callWithDrafts(staged.root, options, (state) => {
      scope = new Scope(staged.backlog, this.#rules, before, refusesEarly);
      return definition.within(scope, () => work.handler(state, ...work.args()), stopwatch, this.#newMeter());
    });
    return { outcome, scope };
  }

  /**
   * A call that leaves too many timers or events behind is repeated, so that it gets the error where it can catch it. Otherwise, a
   * recurring timer that tolerates a full backlog could never fire again.
   */
  #attemptWithinLimits(work: Work, staged: StagedCell, before: readonly Step[]): Attempt {
    const first = this.#attempt(work, staged, before);
    if (!first.outcome.ok || first.scope.excess === null || this.stopwatch.overrun !== null || isPromise(first.outcome.result))
      return first;
    first.outcome.drafts.close(AFTER_ITS_CALL);
    return this.#attempt(work, staged, before, true);
  }

  #call(work: Work, staged: StagedCell, before: readonly Step[]): Ran | Failure {
    const { definition } = this.#applied;
    const stopwatch = this.stopwatch;
    const { outcome, scope } = this.#attemptWithinLimits(work, staged, before);
    const failed = (reason: string): Failure => failureOf(work, reason);
    try {
      if (stopwatch.overrun !== null) return { ...failed(describeOverrun(stopwatch.overrun)), hasOverrun: true };
      if (outcome.ok) return this.#succeeded(work, staged, outcome.result, outcome.drafts, scope.steps);
      const { error } = outcome;
      if (error instanceof BacklogFull || error instanceof TooLarge) throw error;
      if (!(error instanceof Rejection)) return failed(`${describeFailure(error)}${this.#hint()}`);
      // A timer has no caller that could try again after the migration, so a check of the version must not discard it.
      if (before.length > 0 && scope.hasReadVersion && this.#applied.header.version < definition.versioning.version)
        return { message: `${work.title} was rejected after it read this.version${this.#hint()}` };
      const result = encodeRejection(definition.codec, error, outcome.drafts.meter);
      return {
        title: work.title,
        name: work.name,
        object: staged.object,
        creation: undefined,
        result,
        changes: [],
        steps: before,
      };
    } catch (error) {
      if (error instanceof BacklogFull) return { ...failed(error.message), code: "overloaded" };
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

  #succeeded(work: Work, { object }: StagedCell, result: unknown, drafts: DraftScope, steps: readonly Step[]): Ran {
    if (isPromise(result)) throw new InvalidValue(RETURNED_PROMISE);
    const changes = drafts.changes();
    drafts.checkPlaced();
    addUncopied(this.#newMeter(), changes);
    const maxKeptBytes = Math.min(MAX_KEPT_BYTES, this.#context.maxEntryBytes / MAX_EXPANSION);
    const encoded =
      work.call === null
        ? encodeResult(this.#applied.definition.codec, result, drafts.meter, WITH_DRAFTS)
        : keepResult(work.call, result, drafts.meter as SizeMeter, maxKeptBytes, WITH_DRAFTS);
    return { title: work.title, name: work.name, object, creation: undefined, result: encoded, changes, steps };
  }
}

/** Counts the parts of changes that needed no copy, and have therefore not been counted yet. */
function addUncopied(meter: SizeMeter, changes: readonly Change[]): void {
  for (const { path, deleted, members } of changes) {
    for (const key of path) meter.add(key);
    for (const key of deleted) meter.add(key);
    for (const member of members) {
      meter.add(member[0]);
      if (!isObject(member[1])) meter.add(member[1]);
    }
  }
}
