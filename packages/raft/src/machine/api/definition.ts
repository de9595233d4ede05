/** The public types of `defineMachine`. */
// oxlint-disable typescript/no-explicit-any -- Each use gives its reason to the other linter.
import type { AbortSignalLike, ProposeOptions, RaftNode, ReadOptions, Session } from "../../runtime/api/node.js";
import type { KIND, KindHooks } from "../../runtime/api/object-kinds.js";
import type { NamePage } from "../../runtime/facade/object-list.js";
import type { GroupRoute, RouteOptions } from "../../runtime/facade/route.js";
import type { MachineCodec } from "../values/codec.js";
import type {
  CommandArguments,
  DefinedMachine,
  EarlyContext,
  EventHandlers,
  EventHandling,
  HandleOptions,
  MachineAdmin,
  MachineAdminOptions,
  MachineCommands,
  MachineMigrations,
  ObjectEventContext,
  VersionedCommands,
  VersioningOptions,
} from "../versioned/types.js";

/** The result of a command. */
export type CommandResult<Command> = Command extends (...args: never[]) => infer Result ? Result : never;

/** Options of `defineMachine`. */
export interface MachineOptions<
  State,
  Commands,
  Events = Record<never, never>,
  Queries = Record<never, never>,
  Migrations = MachineMigrations<State>,
> extends VersioningOptions<State, Events, Migrations> {
  /** The version of the state's shape, a whole number from 1. Raise it when you add a migration, or change the keys of `initial`. */
  readonly version: number;
  /**
   * The state of a new cluster: a plain object, an array, a Map or a Set. It is logged once, so editing its values does not affect an
   * existing cluster. Adding or removing a key needs a new `version`, so keys that are computed belong in a Map.
   */
  readonly initial: State;
  /** Synchronous functions. A command that throws changes nothing. */
  readonly commands: Commands & VersionedCommands<Commands, Events> & ThisType<EarlyContext<State, Events>>;
  /**
   * Synchronous functions that read the state, which `at` and `watchQuery` call by name. Unlike a function passed to `read`, they
   * can run on another host, so their arguments and results pass through the codec, and they do not see the caller's async
   * context. In an object, `this.name` is the object's name.
   *
   * ```ts
   * defineMachine({
   *   version: 1,
   *   initial: { count: 0 },
   *   commands: { add: (state, by: number) => (state.count += by) },
   *   queries: { exceeds: (state, limit: number) => state.count > limit },
   * });
   * ```
   */
  readonly queries?: Queries & (MachineCommands<State> | object) & QueryThis<Queries> & ThisType<{ readonly name: string }>;
  /**
   * Encodes arguments, results and snapshots. The default supports the values of JSON, and also undefined, NaN, Infinity, -0,
   * bigint, Date, every Temporal type, Map, Set, Uint8Array and Buffer.
   */
  readonly codec?: MachineCodec;
  /**
   * A command, timer or query fails without changing anything if it uses the state after this time, and a migration if it returns
   * later. The default is half of `electionTimeoutMs`, or no limit while the cluster has one member. `Infinity` turns the limit off.
   */
  readonly timeLimitMs?: number | undefined;
}

/** Lets a query call the others through `this`. The condition hides their type for as long as the compiler is inferring it. */
export type QueryThis<Queries> = [Queries] extends [never]
  ? unknown
  : ThisType<Queries & Omit<{ readonly name: string }, keyof Queries>>;

/** Options of a definition's `at`, and of an object. */
export interface MachineCallOptions extends RouteOptions {
  /**
   * Makes a command safe to repeat. For an hour, another call of the same command with this key returns the first result or
   * `Rejection`, and changes nothing. The client retries unknown outcomes itself until `timeoutMs`. Queries ignore the key.
   *
   * ```ts
   * await bank.at(route, { key: request.id }).transfer("ada", "bob", 30);
   * ```
   */
  readonly key?: string | undefined;
}

/** Options that apply to every call of a client. */
export interface MachineClientOptions extends MachineCallOptions, Pick<ProposeOptions, "onlyInTerm"> {
  /** Proposes commands through this session, which retries them and executes each at most once. */
  readonly session?: Pick<Session, "propose">;
}

/** A method for each command, and `read`. */
export type MachineClient<State, Commands> = {
  readonly [Name in keyof Commands]: (...args: CommandArguments<Commands[Name]>) => Promise<CommandResult<Commands[Name]>>;
} & {
  /** Calls `query` with the state, and resolves with a copy of its result. Reads are linearizable by default. */
  readonly read: <Result>(query: (state: State) => Result, options?: ReadOptions) => Promise<Result>;
};

/** The names of a definition's queries. */
export type QueryName<Commands, Queries> = 0 extends 1 & Queries ? never : Exclude<keyof Queries & string, keyof Commands>;

/** The result of `at`: a method for each command, and for each query. */
export type MachineCalls<Commands, Queries> = {
  readonly [Name in keyof Commands]: (...args: CommandArguments<Commands[Name]>) => Promise<CommandResult<Commands[Name]>>;
} & {
  readonly [Name in keyof Queries as Name & QueryName<Commands, Queries>]: (
    ...args: CommandArguments<Queries[Name]>
  ) => Promise<CommandResult<Queries[Name]>>;
};

/** The target of `at` and `watchQuery`: a route, a node or a test machine. */
export type MachineTarget<State> =
  | GroupRoute<DefinedMachine<State>>
  | Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">
  | { readonly admin: MachineAdmin<State> };

/** Options of `watch` and `watchQuery`. */
export interface WatchQueryOptions {
  /** Ends the iteration. */
  readonly signal?: AbortSignalLike;
}

/** An encoded command. */
export interface PreparedCommand<Result> {
  /** The bytes to pass to `propose`. */
  readonly command: Uint8Array;
  /** Decodes the result of `propose`. Throws the command's Rejection or CommandError. */
  readonly decode: (result: Uint8Array) => Result;
}

/** A command as an operation of a simulated client. */
export interface MachineOperation<Result> {
  readonly f: string;
  readonly input: readonly unknown[];
  readonly command: Uint8Array;
  readonly answer: (result: Uint8Array) => Result | { readonly rejected: string };
}

/** One kind of object, such as `host.objects.org`. See docs/guides/objects.md. */
export interface ObjectKind<State, Commands, Events, Queries> {
  /**
   * Returns a typed method for each command and query of one object. A command creates the object if it is missing, unless it throws
   * on the initial state. A query of a missing object fails with the reason `groupNotFound`.
   *
   * ```ts
   * await host.objects.bank("acme", { timeoutMs: 10_000 }).deposit("ada", 100);
   * ```
   */
  (name: string, options?: MachineCallOptions): MachineCalls<Commands, Queries>;
  /**
   * Yields the current result of a query, and then each different result, like `watchQuery`. It fails with the reason
   * `groupNotFound` if the object is missing, and ends when the object is removed or this host closes.
   *
   * ```ts
   * for await (const balance of host.objects.bank.watch("acme", "balance", { args: ["ada"] })) console.log(balance);
   * ```
   */
  watch<Name extends QueryName<Commands, Queries>>(
    name: string,
    query: Name,
    ...options: [] extends CommandArguments<Queries[Name]>
      ? [options?: WatchQueryOptions & { readonly args?: Readonly<CommandArguments<Queries[Name]>> }]
      : [options: WatchQueryOptions & { readonly args: Readonly<CommandArguments<Queries[Name]>> }]
  ): AsyncGenerator<CommandResult<Queries[Name]>, void>;
  /**
   * Handles the events of all objects of this kind, at least once each. Call it on every host: an object's handlers run on the host
   * that leads it. The options apply to each object separately, and by default each object's events are handled in order.
   *
   * ```ts
   * host.objects.seats.handle({ booked: (booking, { name, key }) => console.log(name, booking, key) });
   * ```
   */
  handle(handlers: EventHandlers<Events, ObjectEventContext>, options?: HandleOptions): EventHandling;
  /**
   * Resolves with the names of this kind's objects, in the order of `Array.prototype.sort`. It includes every object that exists
   * throughout the call, but it is not one atomic read.
   *
   * ```ts
   * const page = await host.objects.bank.list({ prefix: "eu/", limit: 1000 });
   * const next = await host.objects.bank.list({ prefix: "eu/", limit: 1000, after: page.at(-1) ?? "" });
   * ```
   */
  list(options?: MachineAdminOptions & NamePage): Promise<string[]>;
  /**
   * Removes an object with its state, timers, events and keys, like `host.removeGroup`. A later command creates a new object.
   *
   * ```ts
   * await host.objects.bank.remove("acme");
   * ```
   */
  remove(name: string, options?: MachineAdminOptions & { readonly force?: boolean }): Promise<void>;
  /**
   * Returns methods that inspect and repair an object. They work on any host, except for `repair`, which must run on the
   * object's leader.
   *
   * ```ts
   * console.log(await host.objects.seats.admin("hall-1").timers());
   * ```
   */
  admin(name: string, options?: MachineAdminOptions): MachineAdmin<State>;
}

/** The result of `defineMachine`. Pass it in the `objects` option of a host, or as the `stateMachine` option of a node, a host or a simulated workload. */
// biome-ignore lint/suspicious/noExplicitAny: a type without the last argument must accept a definition with any queries.
export interface MachineDefinition<State, Commands, Events = Record<never, never>, Queries = any> {
  /** Creates an instance with the initial state. */
  (): DefinedMachine<State>;
  /** Lets a host run the definition as a kind of object. */
  readonly [KIND]: KindHooks<ObjectKind<State, Commands, Events, Queries>>;
  /**
   * Returns typed methods that replicate commands through a node. A client is cheap, so create one for a single call if that
   * call needs its own options.
   *
   * ```ts
   * await bank.client(node, { session, timeoutMs: 10_000 }).transfer("ada", "bob", 30);
   * ```
   */
  client(
    node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read">,
    options?: MachineClientOptions,
  ): MachineClient<State, Commands>;
  /**
   * Yields the current result of a query, and then each different result as this member applies commands. A slow consumer skips to
   * the latest result. The iteration ends when the node closes or the signal is aborted. If a host's group moves away, it
   * throws an error with the reason `noReplica`.
   *
   * ```ts
   * for await (const balance of bank.watch(node, (accounts) => accounts.get("ada"))) console.log(balance);
   * ```
   */
  watch<Result>(
    node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">,
    query: (state: State) => Result,
    options?: WatchQueryOptions,
  ): AsyncGenerator<Result, void>;
  /**
   * Returns a typed method for each command and query. With a route, they work on any host. Queries are linearizable, and
   * concurrent calls can run in any order. `at` is cheap, so call it again whenever you need different options.
   *
   * ```ts
   * await bank.at(host.route("acme"), { timeoutMs: 10_000 }).transfer("ada", "bob", 30);
   * const balance = await bank.at(host.route("acme")).balance("ada");
   * ```
   */
  at(target: MachineTarget<State>, options?: MachineCallOptions): MachineCalls<Commands, Queries>;
  /**
   * Like `watch`, but for a named query, with its arguments in `args`. With a route, it works on any host, and continues when the
   * group moves or loses a host. It never goes back to an older state, and ends when the group is removed or this host closes.
   *
   * ```ts
   * for await (const balance of bank.watchQuery(host.route("acme"), "balance", { args: ["ada"] })) console.log(balance);
   * ```
   */
  watchQuery<Name extends QueryName<Commands, Queries>>(
    target: MachineTarget<State>,
    name: Name,
    ...options: [] extends CommandArguments<Queries[Name]>
      ? [options?: WatchQueryOptions & { readonly args?: Readonly<CommandArguments<Queries[Name]>> }]
      : [options: WatchQueryOptions & { readonly args: Readonly<CommandArguments<Queries[Name]>> }]
  ): AsyncGenerator<CommandResult<Queries[Name]>, void>;
  /**
   * Handles the events that commands emit, at least once each. Call it on every member: the handlers run on
   * whichever member leads. An event whose handler throws is retried with exponential backoff.
   *
   * ```ts
   * const handling = seats.handle(node, { booked: (booking, { key, signal }) => sendMail(booking, key, signal) });
   * ```
   */
  handle(
    node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">,
    handlers: EventHandlers<Events>,
    options?: HandleOptions,
  ): EventHandling;
  /**
   * Returns methods that inspect and repair a running machine.
   *
   * ```ts
   * await bank.admin(node).repair((accounts) => accounts.delete("typo"));
   * ```
   */
  admin(
    node: Pick<RaftNode<DefinedMachine<State>>, "propose" | "read" | "status">,
    options?: MachineAdminOptions,
  ): MachineAdmin<State>;
  /**
   * Encodes a command, for callers that need its bytes or its log index. Throws a RaftError if the codec would corrupt an argument.
   *
   * ```ts
   * const { command, decode } = bank.prepare("deposit", "ada", 100);
   * const { result, index } = await node.propose(command);
   * const balance = decode(result);
   * ```
   */
  prepare<Name extends keyof Commands & string>(
    name: Name,
    ...args: CommandArguments<Commands[Name]>
  ): PreparedCommand<CommandResult<Commands[Name]>>;
  /**
   * Returns a command as an operation for the simulator. A Rejection is recorded as `{ rejected: message }`, and a CommandError
   * fails the simulation.
   *
   * ```ts
   * simulate({ workload: { name: "bank", stateMachine: bank, operation: () => bank.operation("deposit", "ada", 1) }, seeds: 10 });
   * ```
   */
  operation<Name extends keyof Commands & string>(
    name: Name,
    ...args: CommandArguments<Commands[Name]>
  ): MachineOperation<CommandResult<Commands[Name]>>;
}
