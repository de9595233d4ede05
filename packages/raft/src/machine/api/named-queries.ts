/** Implements `at` and `watchQuery`. Through a node, a query takes the same encoded form as through a route, so that both behave alike. */
import { detached } from "../../platform/process/async-context.js";
import { RaftError } from "../../runtime/api/errors.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { MAX_QUERY_BYTES, missingCode, type NamedCalls, namedCallsOf, watchDigestOf } from "../../runtime/api/named-calls.js";
import type { ProposeOptions, ReadOptions } from "../../runtime/api/node.js";
import { optionsOf } from "../../runtime/api/node-call-options.js";
import { type RoutedQuery, routedQueryOf, routeOptionsOf } from "../../runtime/facade/route.js";
import { notExecuted } from "../../runtime/group/outcomes.js";
import type { Previous } from "../../runtime/host/routing/call.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { checkDecodedSize, withinHeap } from "../values/heap-meter.js";
import { decodeResult } from "../values/messages.js";
import type { MachineCallOptions, WatchQueryOptions } from "./definition.js";
import type { Functions } from "./query-table.js";
import { failing, hasCode, type MachineQuery, readMachine, stoppable, type WatchedNode, watchMachine } from "./watch.js";

/** The key under which a test machine has the node that its calls go through. */
export const NODE: unique symbol = Symbol.for("quorate.node");

/** `target` is present if the message may be sent to a peer. */
type Encode = (name: string, args: unknown[], target?: WatchedNode) => Uint8Array;
/** Returns the function that calls a command through a node, a session or a route. */
export type MethodOf = (
  target: Pick<WatchedNode, "propose">,
  name: string,
  options: Omit<ProposeOptions, "session">,
  key: string | undefined,
) => (...args: unknown[]) => Promise<unknown>;

export function callsByName(
  { commands, queries }: Functions,
  calls: NamedCalls,
  codec: MachineCodec,
  encode: Encode,
  methodOf: MethodOf,
) {
  const encodeQuery = (target: WatchedNode, name: string, args: unknown[]): Uint8Array =>
    encode(name, args, routedQueryOf(target) === undefined ? undefined : target);

  function at(given: unknown, atOptions?: MachineCallOptions): object {
    const target = targetOf("at", given);
    const { key, ...options } = routeOptionsOf("at", atOptions);
    const { caller: _caller, ...readOptions } = options;
    const methods: Record<string, unknown> = {};
    const define = (name: string, method: (...args: unknown[]) => Promise<unknown>): void => {
      // An assignment would change the prototype.
      if (name === "__proto__") Object.defineProperty(methods, name, { value: method, enumerable: true });
      else methods[name] = method;
    };
    for (const name of commands.keys()) define(name, methodOf(target, name, options, key));
    for (const name of queries.keys())
      define(name, async (...args) =>
        decodeQueryResult(codec, await callQuery(target, calls, encodeQuery(target, name, args), readOptions)),
      );
    return methods;
  }

  function watchQuery(given: unknown, name: string, watchOptions?: WatchQueryOptions & { readonly args?: unknown }) {
    try {
      const { args = [], ...options } = optionsOf("watchQuery", watchOptions);
      if (!queries.has(name))
        throw invalid(`there is no query ${shown(name)}: the queries are ${[...queries.keys()].join(", ") || "none"}`);
      const target = targetOf("watchQuery", given);
      const message = encodeQuery(target, name, args as unknown[]);
      return stoppable(options, (own) => decoded(codec, watchTarget(target, calls, message, own)));
    } catch (error) {
      return failing(error);
    }
  }

  return { at, watchQuery };
}

function targetOf(method: string, given: unknown): WatchedNode {
  const target = (given as { readonly [NODE]?: WatchedNode } | null | undefined)?.[NODE] ?? (given as WatchedNode | null);
  if (typeof target?.propose === "function") return target;
  throw invalid(`${method} was given ${shown(given)}: pass a route, such as host.route("acme"), a node or a test machine`);
}

async function* decoded(codec: MachineCodec, results: AsyncIterable<Uint8Array>): AsyncGenerator<unknown, void> {
  for await (const result of results) yield decodeQueryResult(codec, result);
}

/** The member that has served the query has encoded its result without a copy, and may have a larger heap. */
function decodeQueryResult(codec: MachineCodec, result: Uint8Array): unknown {
  if (codec === defaultCodec) withinHeap(() => checkDecodedSize(result));
  return decodeResult(codec, result);
}

async function callQuery(
  target: WatchedNode,
  calls: NamedCalls,
  message: Uint8Array,
  options: Pick<ReadOptions, "signal" | "timeoutMs">,
): Promise<Uint8Array> {
  checkSize(message);
  const routed = routedQueryOf(target);
  if (routed !== undefined) return (await routed(message, options)).result;
  // On another host, a query cannot see its caller's async context, so it must not see it here either.
  return detached(() => readMachine(target, queryOf(message), { ...options, timeLimit: calls.timeLimitOf(message) }));
}

function watchTarget(
  target: WatchedNode,
  calls: NamedCalls,
  message: Uint8Array,
  options: WatchQueryOptions,
): AsyncGenerator<Uint8Array, void> {
  checkSize(message);
  const routed = routedQueryOf(target);
  if (routed !== undefined) return watchRoute(routed, calls, message, options);
  return detached(() => watchMachine(target, defaultCodec, queryOf(message), options, { timeLimit: calls.timeLimitOf(message) }));
}

function checkSize({ length }: Uint8Array): void {
  if (length <= MAX_QUERY_BYTES) return;
  const message = `the arguments of the query have ${length} bytes, but the limit is ${MAX_QUERY_BYTES}: split the call`;
  throw notExecuted("tooLarge", message);
}

/** Like a routed query, it runs the code of the node's machine, which can be of another release than the caller's definition. */
function queryOf(message: Uint8Array): MachineQuery<Uint8Array> {
  return (machine, stopwatch) => {
    const calls = namedCallsOf(machine);
    const missing = missingCode(calls, "query", message);
    if (missing !== null) throw missing;
    return (calls as NamedCalls).query(machine, message, stopwatch);
  };
}

/** Repeats the query, which a voter holds until its result differs from the last. */
async function* watchRoute(
  query: RoutedQuery,
  calls: NamedCalls,
  message: Uint8Array,
  { signal }: WatchQueryOptions,
): AsyncGenerator<Uint8Array, void> {
  const queryDigest = calls.digestOf(message);
  let previous: Previous | undefined;
  try {
    for (;;) {
      const {
        record,
        index,
        result,
        term: id,
      } = await query(message, signal === undefined ? {} : { signal }, {
        isOfWatch: true,
        previous,
      });
      // An object with another ID is a successor.
      if (signal?.aborted === true || id !== (previous?.id ?? id)) return;
      previous = { record, id, queryDigest, seen: { index, digest: watchDigestOf(calls, result, id) } };
      yield result;
    }
  } catch (error) {
    const isMissing = previous === undefined && error instanceof RaftError && error.reason === "groupNotFound";
    if (isMissing || (!hasCode(error, "closed") && !hasCode(error, "aborted"))) throw error;
  }
}
