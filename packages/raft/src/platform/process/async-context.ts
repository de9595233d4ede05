/**
 * Decides which async context, such as the stores of `AsyncLocalStorage`, user code sees. A node serves many callers in one turn,
 * and a turn would inherit the context of whichever caller woke it. So the node runs in no caller's context, and a function that
 * it calls for one caller is bound to that caller's.
 */
import { AsyncResource } from "node:async_hooks";
import { MessageChannel, type MessagePort } from "node:worker_threads";
import { overriding } from "../../runtime/overriding.js";
import type { AsyncContexts, Clock } from "../../runtime/ports.js";

/** `Symbol.for` also works with two copies of the package. */
const OWN_SCOPE = Symbol.for("quorate.scope");

class Scope extends AsyncResource {
  get [OWN_SCOPE](): true {
    return true;
  }
}

/** Async hooks see these scopes as callbacks, although they begin and end in the middle of our own code. */
export function isOwnScope(resource: object): boolean {
  return OWN_SCOPE in resource;
}

/** The scope of all background work. Until `emptyContextReady` has resolved, it has the context that has loaded this module. */
let background: AsyncResource = createScope();

/**
 * An application may load the package during a request, and no API clears every `AsyncLocalStorage`. But a port that arrives in a
 * message is created by the runtime, not by a caller, so its own messages have no context. That takes a turn of the event loop.
 */
export const emptyContextReady = new Promise<void>((resolve) => {
  const [outer, inner] = [new MessageChannel(), new MessageChannel()];
  outer.port1.once("message", (port: MessagePort) => {
    port.once("message", () => {
      background = createScope();
      port.close();
      outer.port1.close();
      resolve();
    });
  });
  outer.port2.postMessage(inner.port1, [inner.port1]);
  inner.port2.postMessage(null);
});

/**
 * Each call gets a scope of its own. With `--no-async-context-frame`, `enterWith` stores its value on the resource,
 * where all later calls would see it.
 */
export function detached<Result>(body: () => Result): Result {
  return background.runInAsyncScope(createScope).runInAsyncScope(body);
}

function createScope(): AsyncResource {
  return new Scope("QuorateBackground");
}

export function capture(): AsyncResource {
  return new Scope("QuorateCaller");
}

/** Like `AsyncResource.bind`, which costs microseconds because it defines properties on its result. */
export function bound<Args extends unknown[], Result>(call: (...args: Args) => Result): (...args: Args) => Result {
  const scope = capture();
  return (...args) => scope.runInAsyncScope(call, undefined, ...args);
}

export const ASYNC_CONTEXTS: AsyncContexts = { detached, capture };

/**
 * Returns a clock whose callbacks neither see nor retain the context of the code that has scheduled them. Scheduling runs no callback,
 * and each callback gets a resource of its own from the runtime, so these calls can share one scope.
 */
export function detachedClock(clock: Clock): Clock {
  // The spread gives the engine an object with a fixed layout, which matters for `now`.
  return {
    ...overriding(clock, {}),
    contexts: ASYNC_CONTEXTS,
    now: () => clock.now(),
    setTimer: (at, callback) => background.runInAsyncScope(() => clock.setTimer(at, callback)),
    setImmediate: (callback) => background.runInAsyncScope(() => clock.setImmediate(callback)),
  };
}
