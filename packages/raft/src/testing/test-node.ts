/** Wraps a node's API, so that virtual time passes while one of its calls is pending. */
import { BACKGROUND, type Background } from "../machine/api/timing.js";
import { atTime, TEST_STOPWATCH } from "../machine/testing/clock.js";
import { interruptible } from "../runtime/api/interruptible.js";
import type { Query } from "../runtime/group/requests.js";
import type { RaftNode, Session, StateMachine } from "../runtime/index.js";
import type { TestNode } from "./types.js";
import { MIN_CALL_MS, type VirtualTime } from "./virtual-time.js";

export interface TestNodeParts {
  readonly id: string;
  readonly time: VirtualTime;
  /** Lets time pass until the promise settles. */
  readonly call: <Result>(promise: Promise<Result>) => Promise<Result>;
  /** Resolves when the node's process has ended. */
  readonly ended: Promise<void>;
  readonly end: () => void;
}

export function testNode(node: RaftNode<StateMachine>, { id, time, call, ended, end }: TestNodeParts): TestNode {
  /** Replaces the methods in place, which keeps the getters working. */
  function driven<Api extends object>(api: Api): Api {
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

  const api = driven<RaftNode<StateMachine>>({
    ...node,
    membership: driven({ ...node.membership }),
    openSession: async (options) => driven<Session>(await node.openSession(options)),
    read: <Result>(query: Query<StateMachine, Result>, options = {}) =>
      node.read(typeof query === "function" ? (machine) => query(machine, TEST_STOPWATCH) : query, options),
    events: (options) => iterating(node.events(options), (next) => next.finally(time.begin("subscription"))),
    // The disk of a crashed node never responds, so these two calls would not settle by themselves.
    backup(options) {
      const stopped = () => ended.then(() => Promise.reject(new Error(`${id} is down, so its backup is incomplete`)));
      return iterating(node.backup(options), (next) => call(Promise.race([next, stopped()])));
    },
    close: (options) => Promise.race([node.close(options).then(end), ended]),
  });
  const background: Background<RaftNode<StateMachine>> = { timing: time, node };
  return Object.assign(api, { id, [Symbol.asyncDispose]: () => api.close(), [BACKGROUND]: background });
}

type Next<Value> = Promise<IteratorResult<Value>>;

function iterating<Value>(source: AsyncIterator<Value>, wait: (next: Next<Value>) => Next<Value>): AsyncGenerator<Value, void> {
  return interruptible({ ...source, next: () => wait(source.next()) });
}
