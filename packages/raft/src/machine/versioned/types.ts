/// <reference lib="esnext.disposable" preserve="true" />
/** The public types that only versioned machines use. */
import type { AbortSignalLike } from "../../runtime/api/node.js";
import type { CommandArguments, MachineCommands } from "../definition.js";

/** The options of `defineMachine` that require `version`. */
export interface VersioningOptions<State, Events> {
  /**
   * Functions that change the state's shape, keyed by the version that they produce. Each runs once, on the leader, when every member
   * runs at least that version. A version without a migration leaves the state unchanged.
   */
  readonly migrations?: Readonly<Record<number, (state: State) => void>>;
  /**
   * Keeps the state from being migrated beyond this version while any member has the option, so that you can still roll back. With 0,
   * it keeps an unversioned state from being converted.
   */
  readonly holdAtVersion?: number | undefined;
  /** Declares the payload type of each event, as in `events: {} as { booked: Booking }`. Only its type is used. */
  readonly events?: Events;
  /**
   * A command fails with `overloaded` if it would exceed this number of pending timers (default 1,000,000) or unhandled events
   * (default 100,000). Each kind is also limited to 256 MiB.
   */
  readonly limits?: { readonly timers?: number; readonly events?: number };
}

/** What a versioned machine's commands find in `this`, besides the other commands. A command of the same name takes precedence. */
export interface CommandContext<Commands, Events> {
  /** The version of the state. It is lower than the definition's `version` until the migration has run. */
  readonly version: number;
  /**
   * Runs a command exactly once, after a delay, even across restarts and leader changes. Returns the timer's ID.
   *
   * ```ts
   * seat.timer = this.after(30_000, "expire", id);
   * ```
   */
  after<Name extends keyof Commands & string>(delayMs: number, command: Name, ...args: CommandArguments<Commands[Name]>): number;
  /**
   * Cancels a timer. Returns false if it has already fired or been canceled.
   *
   * ```ts
   * this.cancelTimer(seat.timer);
   * ```
   */
  cancelTimer(id: number): boolean;
  /**
   * Stores an event together with the command's changes. It stays stored until a handler has succeeded; see `handle`.
   *
   * ```ts
   * this.emit("booked", { id, customer });
   * ```
   */
  emit<Name extends keyof Events & string>(name: Name, payload: Events[Name]): void;
}

/**
 * Gives `this` its type, and makes the compiler report a command that is asynchronous or has an argument without a type. The
 * condition holds while `Commands` is still being inferred.
 */
export type VersionedCommands<Commands, Events> = string extends keyof Commands
  ? unknown
  : { readonly [Name in keyof Commands]: CheckedCommand<Commands[Name]> } & ThisType<
      Commands & Omit<CommandContext<Commands, Events>, keyof Commands>
    >;

/**
 * The type of `this` in the expressions from which the compiler infers a command's result. It must not mention the commands, whose
 * type is not known at that point.
 */
export type EarlyContext<State, Events> = MachineCommands<State> &
  CommandContext<Record<string, (state: State, ...args: unknown[]) => unknown>, Events>;

/** The type that a command must also have: an error message if it has a mistake, and otherwise `unknown`. */
export type CheckedCommand<Command> = Command extends (state: never, ...args: infer Arguments) => infer Result
  ? true extends { [Index in keyof Arguments]: [Arguments[Index]] extends [never] ? true : false }[number]
    ? "each argument after the state needs a type annotation"
    : 0 extends 1 & Result
      ? unknown
      : [Extract<Result, PromiseLike<unknown>>] extends [never]
        ? unknown
        : "a command must be synchronous"
  : unknown;

/** `AbortSignal`, written so that the library's types also compile without those of Node.js or the DOM. */
type PlatformAbortSignal = typeof globalThis extends { AbortSignal: { prototype: infer Signal } } ? Signal : AbortSignalLike;

/** The second argument of an event handler. */
export interface EventContext {
  /** Identifies the event. It is the same in every attempt and on every member, so use it as an idempotency key. */
  readonly key: string;
  /** Counts this leader's attempts, from 1. */
  readonly attempt: number;
  /** Aborted when the attempt times out, this member stops leading, or the handling is closed. */
  readonly signal: PlatformAbortSignal;
}

/** A handler for each event. An event is handled once its handler has returned, or its promise has resolved. */
export type EventHandlers<Events> = {
  readonly [Name in keyof Events]: (payload: Events[Name], context: EventContext) => unknown;
};

/** Options of `handle`. */
export interface HandleOptions {
  /** The number of handlers that may run at once. Default 16. */
  readonly concurrency?: number;
  /** An attempt that takes longer is aborted and retried. Default 60,000. */
  readonly timeoutMs?: number;
  /** The delay before the first retry. It doubles with each attempt, up to five minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /** Called after each failed attempt. By default, an event's first failure becomes a process warning. */
  readonly onError?: (error: unknown, event: { readonly name: string; readonly key: string; readonly attempt: number }) => void;
}

/** The result of `handle`. */
export interface EventHandling extends AsyncDisposable {
  /** Stops handling events, and waits until the handlers in progress have ended and their results are recorded. */
  close(): Promise<void>;
}
