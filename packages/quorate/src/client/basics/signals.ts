/** Helpers for sharing and combining abort signals. */
import { setMaxListeners } from "node:events";

/** Node.js warns when a signal has more than ten listeners. Here every call in flight adds one, and removes it when done. */
export function allowManyListeners(...signals: readonly AbortSignal[]): void {
  // setMaxListeners throws for a polyfill, which has no such limit.
  for (const signal of signals) if (signal instanceof EventTarget) setMaxListeners(0, signal);
}

export function createController(): AbortController {
  const controller = new AbortController();
  allowManyListeners(controller.signal);
  return controller;
}

export interface Linked extends Disposable {
  /** Aborted as soon as any source is, with that source's reason. */
  readonly signal: AbortSignal;
}

/** Combines signals. Unlike the result of AbortSignal.any, which lives as long as its sources, this one can be disposed of. */
export function link(...signals: readonly (AbortSignal | undefined)[]): Linked {
  const controller = createController();
  const sources = signals.filter((each) => each !== undefined);
  allowManyListeners(...sources);
  const abort = (): void => controller.abort(sources.find(({ aborted }) => aborted)?.reason);
  const unlink = (): void => {
    for (const each of sources) each.removeEventListener("abort", abort);
  };
  for (const each of sources) each.addEventListener("abort", abort, { once: true });
  if (sources.some(({ aborted }) => aborted)) abort();
  return { signal: controller.signal, [Symbol.dispose]: unlink };
}

/** Settles like `result`, or as soon as the signal is aborted, with the error that `fail` throws. */
export function untilAborted<T>(result: Promise<T>, signal: AbortSignal, fail: () => void): Promise<T> {
  allowManyListeners(signal);
  return new Promise((resolve, reject) => {
    const abort = (): void => {
      try {
        fail();
      } catch (error) {
        reject(error);
      }
    };
    signal.addEventListener("abort", abort, { once: true });
    void result.then(resolve, reject).then(() => signal.removeEventListener("abort", abort));
    if (signal.aborted) abort();
  });
}
