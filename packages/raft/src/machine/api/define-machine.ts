/** Builds a typed state machine from an initial state and a set of functions. */

import { conflictingOptions, invalid, shown } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { MAX_QUERY_BYTES, NAMED_CALLS } from "../../runtime/api/named-calls.js";
import type { ReadOptions } from "../../runtime/api/node.js";
import { optionsOf } from "../../runtime/api/node-call-options.js";
import { KIND, type KindHooks } from "../../runtime/api/object-kinds.js";
import { readOption, withMethods } from "../../runtime/api/option-rules.js";
import { NUMERIC_OPTIONS } from "../../runtime/api/options.js";
import type { TimeLimit } from "../../runtime/api/time-limit.js";
import { bytesOf, type Command, hasPeerWithout, sendCall } from "../../runtime/api/typed-call.js";
import { rejecting } from "../../runtime/facade/promised.js";
import { routedQueryOf } from "../../runtime/facade/route.js";
import { notExecuted } from "../../runtime/group/outcomes.js";
import { Shard } from "../shards/shard.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { Rejection } from "../values/errors.js";
import { TooLargeForHeap } from "../values/heap-meter.js";
import { decodeRejection, decodeResult, isSuccess, MAX_NAME_BYTES, splitKey, withKey } from "../values/messages.js";
import { localized } from "../values/realms.js";
import { roundTrip } from "../values/round-trip.js";
import { SizeMeter, TooLarge } from "../values/size-meter.js";
import { beforeUpgrade } from "../values/temporal.js";
import { prepareCall } from "../values/typed-call.js";
import { InvalidValue, kindOf } from "../values/values.js";
import { type Handler, VersionedDefinition } from "../versioned/definition.js";
import { EncodedState } from "../versioned/encoded-state.js";
import { VersionedMachine } from "../versioned/machine.js";
import { checkVersioning } from "../versioned/options.js";
import type { MachineCommands, MachineMigrations } from "../versioned/types.js";
import { createAdmin } from "./admin.js";
import type { MachineDefinition, MachineOptions, PreparedCommand } from "./definition.js";
import { EventDelivery } from "./event-delivery.js";
import { callWithKey } from "./keyed-call.js";
import { callsByName, type MethodOf } from "./named-queries.js";
import { bindKind } from "./object-kind.js";
import { QueryTable } from "./query-table.js";
import { ofState, readMachine, watch } from "./watch.js";

const NEEDED = "{ version: 1, initial: { count: 0 }, commands: { add: (state, by) => (state.count += by) } }";
/** `read` is a method of the client, and `then` would make `await` treat the client as a promise. */
const RESERVED = ["read", "then"];
/** The highest `maxEntryBytes`. A node checks its own limit on the encoded command. */
const MAX_COMMAND_BYTES = NUMERIC_OPTIONS.maxEntryBytes[2];
const NODE = withMethods("a node, such as the result of `await openRaftNode(…)` or of `host.group(name)`", "read");

/**
 * Defines a replicated state machine with typed commands. Encoding and snapshots are automatic. Commands are synchronous, and modify
 * the state directly. See docs/guides/state-machines.md.
 *
 * Each command runs on the leader, and its changes are replicated.
 *
 * ```ts
 * const counter = defineMachine({
 *   version: 1,
 *   initial: { count: 0 },
 *   commands: { add: (state, by: number) => (state.count += by) },
 * });
 * const node = await openRaftNode({ id, cluster, directory, stateMachine: counter });
 * const count = await counter.client(node).add(5);
 * ```
 */
export function defineMachine<
  State extends object,
  Commands extends MachineCommands<State>,
  Events = Record<never, never>,
  Queries = Record<never, never>,
  Migrations extends MachineMigrations<State> = MachineMigrations<State>,
>(options: MachineOptions<State, Commands, Events, Queries, Migrations>): MachineDefinition<State, Commands, Events, Queries> {
  if (options === undefined) throw invalid(`defineMachine was given no options: it needs at least ${NEEDED}`);
  options = readMachineOptions("defineMachine", options);
  const codec = checkCodec(options.codec ?? defaultCodec);
  const functions = checkCommands(options.commands);
  const initial = encodeInitial(codec, "initial", options.initial);
  const versioning = checkVersioning(options);
  const { timeLimit } = versioning;
  const initials = new Map([[versioning.version, initial]]);
  if (versioning.initialVersion < versioning.version)
    initials.set(versioning.initialVersion, encodeInitial(codec, "heldInitial", options.heldInitial));
  const definition = new VersionedDefinition(versioning, initials, functions, codec);
  const { commands } = definition;
  const queries = checkQueries(options.queries, commands);
  const table = new QueryTable({ commands, queries }, codec, timeLimit);

  const encode = (name: string, args: unknown[], target?: Target): Uint8Array =>
    bytesOf(checkCall(codec, name, args, queries.has(name) ? MAX_QUERY_BYTES : MAX_COMMAND_BYTES, target)).slice();
  const methodOf: MethodOf =
    (target, name, callOptions, key) =>
    async (...args) => {
      const command = checkCall(codec, name, args, MAX_COMMAND_BYTES, target);
      if (key !== undefined)
        return decodeResult(
          codec,
          await callWithKey(target, withKey(key, bytesOf(command)), callOptions, versioning.limits.keyMs),
        );
      const result = decodeResult(codec, (await sendCall(target, command, callOptions)).result);
      return result === undefined && !(command instanceof Uint8Array) ? command.result : result;
    };
  const prepare = (name: string, ...args: unknown[]): PreparedCommand<unknown> => {
    if (!commands.has(name))
      throw invalid(`there is no command ${shown(name)}: the commands are ${[...commands.keys()].join(", ")}`);
    return { command: encode(name, args), decode: (result) => decodeResult(codec, result) };
  };
  const operation = (name: string, ...args: unknown[]) => {
    const { command, decode } = prepare(name, ...args);
    const answer = (result: Uint8Array): unknown => {
      try {
        return decode(result) ?? null;
      } catch (error) {
        if (error instanceof Rejection) return { rejected: error.message };
        throw error;
      }
    };
    return { f: name, input: args, command, answer };
  };
  type Definition = MachineDefinition<State, Commands, Events, Queries>;
  const client = (...[node, clientOptions]: Parameters<Definition["client"]>): object => {
    checkNode(node, "client", "use at, and queries instead of read");
    const { session, key, ...callOptions } = optionsOf("client", clientOptions);
    if (session !== undefined && callOptions.onlyInTerm !== undefined)
      throw conflictingOptions("session", "onlyInTerm", "remove one of them");
    if (session !== undefined && key !== undefined)
      throw conflictingOptions("session", "key", "remove one of them, because each makes a retry safe by itself");
    const methods = [...commands.keys()].map((name) => [name, methodOf(session ?? node, name, callOptions, key)] as const);
    const { caller: _caller, onlyInTerm: _term, ...readOptions } = callOptions;
    const read = rejecting((query: (state: State) => unknown, own?: ReadOptions) =>
      readMachine(node, ofState(query), { ...readOptions, ...optionsOf("read", own), timeLimit: limitOf(query, timeLimit) }),
    );
    return { ...Object.fromEntries(methods), read };
  };
  const handle: Definition["handle"] = (node, handlers, handleOptions) => {
    checkNode(node, "handle", "call it in host.onReplica");
    return new EventDelivery(node, codec, handlers, handleOptions);
  };
  const admin = (...[node, adminOptions]: Parameters<Definition["admin"]>): object => {
    checkNode(node, "admin", "pass host.group(name) on one of the group's hosts");
    return createAdmin(node, codec, optionsOf("admin", adminOptions));
  };
  const watchState: Definition["watch"] = (node, query, watchOptions) => {
    checkNode(node, "watch", "use watchQuery");
    return watch(node, codec, query, watchOptions, { timeLimit: limitOf(query, timeLimit) });
  };
  const create = () => Object.assign(new VersionedMachine<State>(definition), { [NAMED_CALLS]: table });
  const named = callsByName({ commands, queries }, table, codec, encode, methodOf);
  const methods = { client, prepare, operation, watch: watchState, handle, admin, ...named };
  const kind: KindHooks = {
    create: (name) => Object.assign(new VersionedMachine<State>(definition.forObjects(), name), { [NAMED_CALLS]: table }),
    createShard: (budget) => Object.assign(new Shard(definition.forObjects(), budget), { [NAMED_CALLS]: table }),
    lacksHeldInitial: versioning.initialVersion > versioning.allowed,
    isSuccess,
    hasKey: (command) => splitKey(command) !== null,
    rejectionIn: (result) => decodeRejection(codec, result),
    bind: (port) => bindKind({ ...methods, adminOf: (target, given, object) => createAdmin(target, codec, given, object) }, port),
  };
  return Object.assign(create, methods, { [KIND]: kind }) as Definition;
}

function checkNode(node: unknown, method: string, remedy: string): void {
  if (routedQueryOf(node) !== undefined) throw invalid(`${method} needs the node of a replica, but was given a route: ${remedy}`);
  readOption("the node", NODE, node);
}

type Target = Parameters<MethodOf>[0];

/**
 * Temporal values are refused here only if `target` is connected to a peer that cannot decode them. A caller cannot always know its
 * group's entry format, so the leader decides the rest. A leader of release 0.14.0 fails such a command without running it.
 */
function checkCall(codec: MachineCodec, name: string, args: unknown[], maxBytes: number, target?: Target): Command {
  try {
    const meter = new SizeMeter(codec, maxBytes);
    const command = prepareCall(codec, name, args, meter);
    if (!meter.hasTemporal || target === undefined || !hasPeerWithout(target, "entryFormat4")) return command;
    return beforeUpgrade(prepareCall.bind(null, codec, name, args, new SizeMeter(codec, maxBytes)));
  } catch (error) {
    if (!(error instanceof TooLarge || error instanceof TooLargeForHeap))
      throw error instanceof InvalidValue ? invalid(`${name}: ${error.message}`) : error;
    const reason = error instanceof TooLarge ? `the limit is ${maxBytes} bytes, so split the call` : error.message;
    throw notExecuted("tooLarge", `the arguments of ${name} are too large: ${reason}`);
  }
}

function encodeInitial(codec: MachineCodec, option: string, state: unknown): EncodedState {
  if (kindOf(localized(state)) === null)
    throw invalid(`${option} is ${shown(state)}: it must be a plain object, an array, a Map or a Set, such as { count: 0 }`);
  return asArgument("defineMachine", () => new EncodedState(codec, state as object, option));
}

/** Most queries are anonymous, so an error names those by the start of their source. */
function limitOf(query: (state: never) => unknown, { ms }: TimeLimit): TimeLimit & { name(): string } {
  const name = (): string => query.name || String(query).replaceAll(/\s+/g, " ").slice(0, 80);
  return { ms, name };
}

function checkCodec(codec: MachineCodec): MachineCodec {
  if (typeof codec.encode !== "function" || typeof codec.decode !== "function")
    throw invalid(`codec is ${shown(codec)}: it needs the functions encode(value) and decode(bytes)`);
  // A command's changes are checked on their own, which would not reveal a codec that sorts them among the existing keys.
  asArgument("codec", () => roundTrip(codec, { second: ["a"], first: "b" }, "sample"));
  return codec;
}

function checkCommands(given: unknown): readonly (readonly [string, Handler])[] {
  const entries: [string, unknown][] = kindOf(given) === "object" ? Object.entries(given as object) : [];
  if (entries.length === 0) throw invalid(`commands is ${shown(given)}: it must be a plain object with at least one function`);
  for (const [name, command] of entries) {
    if (typeof command !== "function") throw invalid(`commands.${name} is ${shown(command)}: it must be a function`);
    if (Symbol.toStringTag in command)
      throw invalid(
        `commands.${name} is async or a generator: commands must be synchronous, so do asynchronous work before you call the command`,
      );
    if (RESERVED.includes(name)) throw invalid(`commands.${name} has a reserved name: rename it`);
    if (!isValidName(name))
      throw invalid(`the command name ${shown(name)} must be at most ${MAX_NAME_BYTES} bytes of valid Unicode`);
  }
  return entries as [string, Handler][];
}

function checkQueries(given: unknown, commands: ReadonlyMap<string, Handler>): ReadonlyMap<string, Handler> {
  if (given === undefined || given === null) return new Map();
  if (kindOf(given) !== "object") throw invalid(`queries is ${shown(given)}: it must be a plain object of functions`);
  const queries = new Map<string, Handler>();
  for (const [name, query] of Object.entries(given) as [string, unknown][]) {
    if (typeof query !== "function" || Symbol.toStringTag in query)
      throw invalid(`queries.${name} is ${shown(query)}: it must be a synchronous function`);
    if (commands.has(name) || name === "then")
      throw invalid(`queries.${name} has a reserved name, or that of a command: rename it`);
    if (!isValidName(name))
      throw invalid(`the query name ${shown(name)} must be at most ${MAX_NAME_BYTES} bytes of valid Unicode`);
    queries.set(name, query as Handler);
  }
  return queries;
}

function isValidName(name: string): boolean {
  return Buffer.byteLength(name) <= MAX_NAME_BYTES && !/\p{Surrogate}/u.test(name);
}

/** Reports an invalid value as an invalid argument of `call`. */
function asArgument<Result>(call: string, body: () => Result): Result {
  try {
    return body();
  } catch (error) {
    throw error instanceof InvalidValue ? invalid(`${call}: ${error.message}`) : error;
  }
}
