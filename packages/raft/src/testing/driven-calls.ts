/** Wraps the API of a node or a host, so that virtual time passes while one of its calls is pending. */
import { BACKGROUND, type Background } from "../machine/api/timing.js";
import { atTime, TEST_STOPWATCH } from "../machine/testing/clock.js";
import { interruptible } from "../runtime/api/interruptible.js";
import type { ApiWrappers, RaftHost } from "../runtime/facade/raft-host.js";
import { type GroupRoute, QUERY, type RoutedQuery, routedQueryOf } from "../runtime/facade/route.js";
import type { Query } from "../runtime/group/requests.js";
import type { CloseOptions, RaftNode, Session, StateMachine } from "../runtime/index.js";
import type { TestHost } from "./host-types.js";
import type { Run } from "./run.js";
import type { TestNode } from "./types.js";
import { MIN_CALL_MS } from "./virtual-time.js";

interface Owner {
  readonly id: string;
  readonly run: Run;
  /** Resolves when the process has ended. */
  readonly ended: Promise<void>;
}

/** Replaces the methods in place, which keeps the getters working. */
function driven<Api extends object>({ time, call }: Run, api: Api): Api {
  for (const [name, method] of Object.entries(api) as [string, unknown][]) {
    if (typeof method !== "function") continue;
    Reflect.set(api, name, (...args: unknown[]) => {
      const result = atTime(time.date, (): unknown => Reflect.apply(method, api, args));
      if (!(result instanceof Promise)) return result;
      return call(Promise.allSettled([result, time.sleep(MIN_CALL_MS)]).then((): unknown => result));
    });
  }
  return api;
}

/** `end` is called once the node has closed. */
export function testNode<Machine extends StateMachine>(
  node: RaftNode<Machine>,
  owner: Owner,
  end?: () => void,
): TestNode<Machine> {
  const { id, run, ended } = owner;
  const { time, call } = run;
  const api = driven<RaftNode<Machine>>(run, {
    ...node,
    membership: driven(run, { ...node.membership }),
    openSession: async (options) => driven<Session>(run, await node.openSession(options)),
    read: <Result>(query: Query<Machine, Result>, options = {}) =>
      node.read(typeof query === "function" ? (machine) => query(machine, TEST_STOPWATCH) : query, options),
    events: (options) => iterating(node.events(options), (next) => next.finally(time.begin("subscription"))),
    // The disk of a crashed node never responds, so these two calls would not settle by themselves.
    backup(options) {
      const stopped = () => ended.then(() => Promise.reject(new Error(`${id} is down, so its backup is incomplete`)));
      return iterating(node.backup(options), (next) => call(Promise.race([next, stopped()])));
    },
    close: (options) => Promise.race([node.close(options).then(end), ended]),
  });
  const background: Background<RaftNode<Machine>> = { timing: time, node };
  return Object.assign(api, { id, [Symbol.asyncDispose]: () => api.close(), [BACKGROUND]: background });
}

/** `create` builds the host's own API, which hands out nodes and serves objects through the wrappers. */
export function testHost(create: (wrappers: ApiWrappers) => RaftHost, owner: Owner, end: () => void): TestHost {
  const { id, run, ended } = owner;
  // The cleanups of a hook run in turns of the host, which a crashed host no longer takes.
  const hooking =
    <Hook>(onReplica: (hook: Hook) => () => Promise<void>) =>
    (hook: Hook) => {
      const remove = onReplica(hook);
      return () => run.call(Promise.race([remove(), ended]));
    };
  const host = create({
    node: (node) => testNode(node, owner),
    kind: (port) =>
      driven(run, {
        ...port,
        route: (name) => testRoute(run, port.route(name)),
        onReplica: hooking((hook) => port.onReplica(hook)),
      }),
  });
  const api = driven<RaftHost>(run, {
    ...host,
    membership: driven(run, { ...host.membership }),
    route: (name) => testRoute(run, host.route(name)),
    onReplica: hooking((hook) => host.onReplica(hook)),
    events: () => iterating(host.events(), (next) => next.finally(run.time.begin("subscription"))),
    close: (options?: CloseOptions) => Promise.race([host.close(options).then(end), ended]),
  });
  return Object.assign(api, { id, [Symbol.asyncDispose]: () => api.close() });
}

function testRoute(run: Run, route: GroupRoute): GroupRoute {
  const query = routedQueryOf(route) as RoutedQuery;
  const once = driven(run, { query }).query;
  const routed: RoutedQuery = (message, options, watch) =>
    watch?.previous === undefined
      ? once(message, options, watch)
      : query(message, options, watch).finally(run.time.begin("subscription"));
  const background: Background<GroupRoute> = { timing: run.time, node: route };
  return Object.assign(driven(run, { ...route }), { [QUERY]: routed, [BACKGROUND]: background });
}

type Next<Value> = Promise<IteratorResult<Value>>;

function iterating<Value>(source: AsyncIterator<Value>, wait: (next: Next<Value>) => Next<Value>): AsyncGenerator<Value, void> {
  return interruptible({ ...source, next: () => wait(source.next()) });
}
