/** Keeps data current by asking for it again. A hidden tab asks for nothing. */
import { useEffect, useState } from "preact/hooks";
import { errorMessage } from "../../../raft/src/core/error-message.js";
import { ErrorResponse, type Queries, serverMs } from "./api.js";
import { needsLogin } from "./session.js";

const INTERVAL_MS = 1000;
/** A query that is expensive for the server is repeated less often: the pause is this many times its duration. */
const BACKOFF = 20;
const MAX_INTERVAL_MS = 10_000;

const sleepers = new Set<() => void>();
/** The time of the last `refresh`. Anything that was loaded earlier may be outdated. */
export let refreshedAt = 0;

/** Ends the pause of every poll, such as after an action. */
export function refresh(): void {
  refreshedAt = performance.now();
  for (const wake of [...sleepers]) wake();
}

document.addEventListener("visibilitychange", refresh);

/** Runs `step`, which must not reject, until `signal` is aborted. `pauseMs` gets the duration of the last step. */
export async function poll(step: () => Promise<void>, pauseMs: (tookMs: number) => number, signal?: AbortSignal): Promise<void> {
  while (signal?.aborted !== true) {
    const startedAt = performance.now();
    if (!document.hidden) await step();
    await new Promise<void>((resolve) => {
      const timer = setTimeout(wake, pauseMs(performance.now() - startedAt));
      function wake(): void {
        clearTimeout(timer);
        sleepers.delete(wake);
        resolve();
      }
      sleepers.add(wake);
    });
  }
}

export interface Polled<T> {
  /** The last result, which is kept if a later attempt fails, unless permission is denied. Null until the first one. */
  readonly data: T | null;
  readonly error: string | null;
}

/** Polls `load`, which sends the query `name` and gets its own previous result. Starts over when `identity` changes. */
export function usePolled<T>(name: keyof Queries, identity: string, load: (previous: T | null) => Promise<T>): Polled<T> {
  const [state, setState] = useState<Polled<T> & { readonly identity: string }>({ identity, data: null, error: null });
  useEffect(() => {
    const stop = new AbortController();
    let data: T | null = null;
    let error: string | null = null;
    const step = async (): Promise<void> => {
      if (needsLogin.value) return;
      try {
        data = await load(data);
        error = null;
      } catch (thrown) {
        if (thrown instanceof ErrorResponse && thrown.status === 403) data = null;
        error = needsLogin.value ? null : errorMessage(thrown);
      }
      if (!stop.signal.aborted) setState({ identity, data, error });
    };
    const pauseMs = (): number => Math.min(MAX_INTERVAL_MS, Math.max(INTERVAL_MS, BACKOFF * serverMs(name)));
    void poll(step, pauseMs, stop.signal);
    return () => stop.abort();
  }, [identity]);
  return state.identity === identity ? state : { data: null, error: null };
}
