/** The public type of a route, and its promise-based wrapper around ../host/routing/routing.ts. */
import { invalid } from "../api/given-options.js";
import type { ProposeOptions, ProposeResult } from "../api/node.js";
import { optionsOf } from "../api/node-call-options.js";
import type { StateMachine } from "../api/state-machine.js";
import { bytesOf, type Command, surelyFits, withCalls } from "../api/typed-call.js";
import type { GroupHost } from "../host/group-host.js";
import type { GroupRecord } from "../host/list/group-record.js";
import type { CallRequest } from "../host/routing/call.js";
import { promised, promisedInPlace, rejecting } from "./promised.js";

/** Options of a routed call. */
export type RouteOptions = Pick<ProposeOptions, "caller" | "signal" | "timeoutMs">;

/** For the host's own use of a route. */
export interface RequestOptions {
  readonly signal?: RouteOptions["signal"] | undefined;
  readonly timeoutMs?: number | undefined;
}

declare const MACHINE: unique symbol;

/**
 * A handle for calling a group from any host, returned by `host.route`. It holds only the group's name, so you need not close it.
 * Pass it to a definition's `at` or `watchQuery`. See docs/guides/many-groups.md.
 */
export interface GroupRoute<Machine extends StateMachine = StateMachine> {
  /** The name of the group. */
  readonly name: string;
  /**
   * Replicates a command through a host that votes in the group, and resolves with its result. It works with every kind of state
   * machine. The command is retried on another host only if it definitely has not been executed, so it runs at most once.
   *
   * ```ts
   * const { result } = await host.route("acme").propose(command);
   * ```
   */
  propose(command: Uint8Array, options?: RouteOptions): Promise<ProposeResult>;
  /** Lets the compiler check that a definition matches the host's state machines. It does not exist at runtime. */
  readonly [MACHINE]?: Machine;
}

/** Unlike a method, this key survives when a program spreads a route into another object, and stays out of its types. */
export const QUERY: unique symbol = Symbol.for("quorate.routedQuery");

/** Runs a named query. A watch passes its previous result, and gets a response only once the result has changed. */
export type RoutedQuery = (
  message: Uint8Array,
  options: RequestOptions,
  watch?: Pick<CallRequest, "isOfWatch" | "previous">,
) => Promise<ProposeResult & { readonly record: GroupRecord }>;

/** Returns undefined for anything but a route. */
export function routedQueryOf(target: unknown): RoutedQuery | undefined {
  return (target as { readonly [QUERY]?: RoutedQuery } | null | undefined)?.[QUERY];
}

/** Like `optionsOf`, but explains the options that need the node of a replica. */
export function routeOptionsOf<Options extends RouteOptions>(call: "at" | "a route's call", given: Options | undefined): Options {
  const { session, onlyInTerm }: Partial<Record<keyof ProposeOptions, unknown>> = given ?? {};
  if (session === undefined && onlyInTerm === undefined) return optionsOf(call, given);
  const option = session === undefined ? "onlyInTerm" : "session";
  throw invalid(`${option} does not work with a route or with at: use it with a replica's node, which host.group returns`, {
    option,
  });
}

/** With `kind`, the group is an object, which a command creates. */
export function createRoute<Machine extends StateMachine>(
  host: Pick<GroupHost<Machine>, "root" | "routing">,
  name: string,
  kind?: string,
): GroupRoute<Machine> {
  const { routing, root } = host;

  // A command runs no user code here, and only schedules work, so it need not be detached from its caller's async context.
  function submit(hidesIndex: boolean, message: Command, options: RouteOptions): Promise<ProposeResult> {
    const { caller = "", timeoutMs, signal } = options;
    return promisedInPlace<ProposeResult>(signal, (settle) => {
      const call = routing.submit({ name, kind, operation: "command", hidesIndex, message, caller, timeoutMs }, settle);
      return call && ((code) => call.giveUp(code));
    });
  }

  const propose = withCalls<RouteOptions>(
    // The caller may reuse its buffer at once, but a later attempt needs the bytes.
    rejecting((command, options) =>
      submit(false, command instanceof Uint8Array ? new Uint8Array(command) : command, routeOptionsOf("a route's call", options)),
    ),
    (command, options) => submit(true, surelyFits(command, root.options.maxEntryBytes) ? command : bytesOf(command), options),
    root,
  );

  const query: RoutedQuery = (message, { signal, timeoutMs }, watch) =>
    promised(root, signal, (settle) => {
      const request = { name, kind, operation: "query", message, caller: "", timeoutMs } as const;
      const call = routing.submit({ ...request, ...watch }, (error, result, record) =>
        settle(error, result && record && { ...result, record }),
      );
      return call && ((code) => call.giveUp(code));
    });

  const route = { name, propose, [QUERY]: query };
  return route;
}
