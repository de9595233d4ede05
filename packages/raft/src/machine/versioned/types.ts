/// <reference lib="esnext.disposable" preserve="true" />
/** The public types of commands, migrations, timers and events. */
import type { AbortSignalLike, ProposeOptions } from "../../runtime/api/node.js";
import type { StateMachine } from "../../runtime/api/state-machine.js";

/** One member's instance of a machine from `defineMachine`. */
export interface DefinedMachine<State> extends StateMachine {
  /**
   * The state, for scans in `node.read` and for invariants in the simulator. It is read-only, and valid only during that call. While this
   * member's code is waiting for a migration, it throws with the reason `migrationPending`, and `node.read` waits.
   */
  readonly state: State;
  /** Calls `query` with a read-only view of the state, and returns a copy of its result. */
  read<Result>(query: (state: State) => Result): Result;
}

/** Commands by name. Each receives the state, which it may modify, followed by the caller's arguments. */
export type MachineCommands<State> = Readonly<Record<string, (state: State, ...args: never[]) => unknown>>;

/** The arguments that a caller passes to a command. */
export type CommandArguments<Command> = Command extends (state: never, ...args: infer Arguments) => unknown ? Arguments : never;

/** The steps between versions. A function's parameter has the type of `initial`, unless it declares another. */
export type MachineMigrations<State> = Readonly<
  Record<number, ((this: RepairContext, state: State) => State | LiteralHint) | CallableFunction | null>
>;

/** Keeps the compiler from widening the literals and tuples in a migration's result, which it infers before the state's type. */
export type LiteralHint = "" | 0 | true | [] | LiteralHint[] | { [key: string]: LiteralHint };

/** Makes the compiler check the result of each migration that declares the type of the old state. */
export type CheckedMigrations<Migrations, State> = number extends keyof Migrations
  ? unknown
  : {
      readonly [Version in keyof Migrations]: Migrations[Version] extends (state: infer Old) => infer Result
        ? CheckedMigration<Old, Result, StateAfter<`${Version & (number | string)}`, Migrations, State>, State>
        : unknown;
    };

/**
 * The type that a migration must also have. One whose parameter accepts the current state may modify it in place, and may then return one
 * of its members by accident, as `(state) => (state.list = [])` does.
 */
export type CheckedMigration<Old, Result, Next, State> = [Old, State] extends [State, Old]
  ? unknown
  : [State, Extract<Result, object>] extends [Old, State[keyof State]]
    ? unknown
    : [Extract<Result, object>, Old] extends [never, Next]
      ? unknown
      : (state: never) => Next;

/** The type that the next function declares for its parameter, or `State` after the last function. */
export type StateAfter<Version extends string, Migrations, State> =
  NextVersion<Version> extends `${infer Next extends keyof Migrations & number}`
    ? Migrations[Next] extends null
      ? StateAfter<`${Next}`, Migrations, State>
      : Migrations[Next] extends (state: infer Old) => unknown
        ? [Old, State] extends [State, Old]
          ? unknown
          : Old
        : unknown
    : State;

/** Adds 1 to a decimal number. */
export type NextVersion<
  Version extends string,
  Digit extends number = 0 | 1 | 2 | 3 | 4 | 5 | 6 | 7 | 8,
> = Version extends `${infer Tens}9`
  ? `${Tens extends "" ? 1 : NextVersion<Tens>}0`
  : Digit extends unknown
    ? Version extends `${infer Tens}${Digit}`
      ? `${Tens}${[1, 2, 3, 4, 5, 6, 7, 8, 9][Digit]}`
      : never
    : never;

/** The options of `defineMachine` for migrations, timers and events. */
export interface VersioningOptions<State, Events, Migrations = MachineMigrations<State>> {
  /**
   * The steps between versions, keyed by the version that they produce: a function that changes the state, or null if the state needs no
   * change. Every step from a stored state's version to `version` must be declared. A function takes effect once, when no voter with
   * older code is left, and commands run on the older code until then. Through `this`, it can also change the pending timers and events.
   *
   * If a function declares the old state's type, the compiler checks its result against `initial`, or against the type that the next
   * function declares.
   *
   * ```ts
   * defineMachine({
   *   version: 3,
   *   initial: { cents: 0 },
   *   migrations: { 2: null, 3: (old: { dollars: number }) => ({ cents: old.dollars * 100 }) },
   *   commands: { deposit: (state, cents: number) => (state.cents += cents) },
   * });
   * ```
   */
  readonly migrations?: Migrations & NoInfer<CheckedMigrations<Migrations, State>>;
  /** Postpones the migrations beyond this version, so that you can still roll back. The code must then handle both versions. */
  readonly holdAtVersion?: number | undefined;
  /**
   * The initial state of version `holdAtVersion`. A group that is created during the hold starts with it,
   * and is migrated later like the others. Without it, such a group starts at `version`, and does not serve after a rollback.
   */
  readonly heldInitial?: object | undefined;
  /** Declares the payload type of each event, as in `events: {} as { booked: Booking }`. Only its type is used. */
  readonly events?: Events;
  /** A command that would exceed a limit fails, and changes nothing. */
  readonly limits?: {
    /** The number of pending timers. Default: 1,000,000. They are also limited to 256 MiB. */
    readonly timers?: number;
    /** The number of unhandled events. Default: 100,000. They are also limited to 256 MiB. */
    readonly events?: number;
    /** How long the result of a call with a `key` counts. The key of an event also counts for as long as the event is pending. Default: an hour. */
    readonly keyMs?: number;
    /** The memory for all stored keys and results. Expired keys take up to a quarter of `keyMs` to be dropped. Default: 160 MiB. */
    readonly keyBytes?: number;
    /** The size of one stored result. Default: 64 KiB. */
    readonly keyResultBytes?: number;
  };
}

/** What commands find in `this`, besides the other commands. A command of the same name takes precedence. */
export interface CommandContext<Commands, Events> {
  /** The version of the state. It can be lower than the definition's `version`, for example with `holdAtVersion`. */
  readonly version: number;
  /** The name of the object, without its kind. Reading it throws if the machine does not run as an object. */
  readonly name: string;
  /**
   * Runs a command exactly once, after a delay, even across restarts and leader changes. Returns the timer's ID. The delay is in
   * milliseconds, or is a `Temporal.Duration` without months or years, in which a day has 24 hours.
   *
   * ```ts
   * seat.timer = this.after(30_000, "expire", id);
   * ```
   */
  after<Name extends keyof Commands & string>(
    delay: number | { readonly [Symbol.toStringTag]: "Temporal.Duration" },
    command: Name,
    ...args: CommandArguments<Commands[Name]>
  ): number;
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
  /**
   * Deletes the object's state and timers if the command succeeds. Its events are still handled, and its keys still count. A later
   * command starts from `initial`. It throws if the machine does not run as an object.
   *
   * ```ts
   * this.destroy();
   * ```
   */
  destroy(): void;
}

/** A timer that has not fired. */
export interface PendingTimer {
  readonly id: number;
  /** The deadline, in milliseconds since the epoch. */
  readonly dueAt: number;
  readonly command: string;
  readonly args: unknown[];
}

/** An event that has not been handled. */
export interface PendingEvent {
  readonly id: number;
  /** The idempotency key that its handler receives. */
  readonly key: string;
  /** In milliseconds since the epoch. */
  readonly emittedAt: number;
  readonly name: string;
  readonly payload: unknown;
}

/** What a migration or a repair finds in `this`. All its effects are committed together with its changes to the state. */
export interface RepairContext
  extends CommandContext<Record<string, (state: never, ...args: unknown[]) => unknown>, Record<string, unknown>> {
  /**
   * Iterates over the pending timers in the order of their IDs, without those that this function has set. To rewrite a timer, cancel
   * it and set another, which has a new ID.
   *
   * ```ts
   * for (const timer of this.timers()) if (timer.command === "expire") this.cancelTimer(timer.id);
   * ```
   */
  timers(): Iterable<PendingTimer>;
  /**
   * Iterates over the unhandled events in the order of their IDs, without those that this function has emitted.
   *
   * ```ts
   * for (const event of this.events()) if (event.name === "viewed") this.dropEvent(event.id);
   * ```
   */
  events(): Iterable<PendingEvent>;
  /**
   * Removes an event without handling it. A handler that is already running continues. Returns false if the event is not pending.
   *
   * ```ts
   * this.dropEvent(event.id);
   * ```
   */
  dropEvent(id: number): boolean;
  /**
   * Changes an event's name and payload, and keeps its place in the order and its key. Returns false if the event is not pending.
   *
   * ```ts
   * for (const event of this.events()) if (event.name === "sold") this.rewriteEvent(event.id, "booked", event.payload);
   * ```
   */
  rewriteEvent(id: number, name: string, payload: unknown): boolean;
}

/** Options that apply to every call of a `MachineAdmin`. */
export type MachineAdminOptions = Pick<ProposeOptions, "timeoutMs" | "signal">;

/** Selects a page of timers or events. A page also ends at 4 MiB, so only an empty page shows that there are no more. */
export interface PageOptions {
  /** The last ID of the previous page. */
  readonly after?: number;
  /** At most 10,000. Default 100. */
  readonly limit?: number;
}

/** The result of `admin`. Only `repair` must run on the leader, and fails with `notLeader` elsewhere. */
export interface MachineAdmin<State> {
  /**
   * Lists pending timers in the order of their IDs.
   *
   * ```ts
   * const page = await admin.timers({ after: lastId, limit: 1000 });
   * ```
   */
  timers(page?: PageOptions): Promise<PendingTimer[]>;
  /**
   * Lists unhandled events, oldest first.
   *
   * ```ts
   * const [oldest] = await admin.events({ limit: 1 });
   * ```
   */
  events(page?: PageOptions): Promise<PendingEvent[]>;
  /**
   * Cancels a timer. Resolves with false if it is not pending.
   *
   * ```ts
   * await admin.cancelTimer(timer.id);
   * ```
   */
  cancelTimer(id: number): Promise<boolean>;
  /**
   * Removes an event without handling it. Resolves with false if it is not pending.
   *
   * ```ts
   * await admin.dropEvent(oldest.id);
   * ```
   */
  dropEvent(id: number): Promise<boolean>;
  /**
   * Runs a function like a command, logs its changes, and resolves with its result. The rules and limits of commands apply.
   *
   * ```ts
   * await admin.repair((state) => state.holds.delete("A1"));
   * ```
   */
  repair<Result>(change: (this: RepairContext, state: State) => Result): Promise<Result>;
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
  /** Aborted when the attempt times out, this member stops leading, or the `timeoutMs` of `close` has passed. */
  readonly signal: PlatformAbortSignal;
}

/** The second argument of an object's event handler. */
export interface ObjectEventContext extends EventContext {
  /** The name of the object that has emitted the event, without its kind. */
  readonly name: string;
}

/** A handler for each event. An event is handled once its handler has returned, or its promise has resolved. */
export type EventHandlers<Events, Context = EventContext> = {
  readonly [Name in keyof Events]: (payload: Events[Name], context: Context) => unknown;
};

/** Options of `handle`. */
export interface HandleOptions {
  /**
   * The number of handlers that may run at once. Event names share them fairly. With 1, events are handled strictly in order,
   * so a failing one holds up all later ones. Default 16, or 1 for objects.
   */
  readonly concurrency?: number;
  /** An attempt that takes longer is aborted and retried. Default 60,000. */
  readonly timeoutMs?: number;
  /** The delay before the first retry. It doubles with each attempt, up to five minutes. Default 1,000. */
  readonly retryDelayMs?: number;
  /**
   * Called after each failed attempt. By default, up to three failures per event name and minute go to the node's `logger`, or
   * become process warnings if it has none.
   */
  readonly onError?: (
    error: unknown,
    event: {
      readonly name: string;
      readonly key: string;
      readonly attempt: number;
      /** The name of the object that has emitted the event, without its kind. */
      readonly object?: string;
    },
  ) => void;
}

/** The result of `handle`. */
export interface EventHandling extends AsyncDisposable {
  /**
   * Starts no more handlers, and waits until those in progress have finished and their results are recorded. With `timeoutMs`, their
   * signals are aborted after that time.
   *
   * ```ts
   * await handling.close({ timeoutMs: 10_000 });
   * ```
   */
  close(options?: { readonly timeoutMs?: number }): Promise<void>;
}
