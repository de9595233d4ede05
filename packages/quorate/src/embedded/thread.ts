/** Runs a host in a worker thread. */

import { existsSync } from "node:fs";
import { Worker } from "node:worker_threads";
import { startWorker } from "@quorate/raft/internal";
import { messageOf } from "../client/basics/errors.js";
import { invalid, type Log, StoreError } from "../client/index.js";
import { errorFromData } from "./control/protocol.js";
import type { Host, Launcher } from "./host.js";
import type { MemberOptions } from "./options.js";
import type { FromThread, ThreadData, ToThread } from "./thread-messages.js";

/** Throws if the file is missing, which usually means that a bundler has moved this module without it. */
export function checkWorkerFile(): void {
  // A CommonJS bundle has no `import.meta.url`.
  const here: string | undefined = import.meta.url;
  if (here?.startsWith("file:") === true && existsSync(new URL("./quorate-worker.js", import.meta.url))) return;
  throw invalid(
    `thread is true, but the worker's file quorate-worker.js is missing: if you use a bundler, mark "quorate" as external`,
  );
}

/** A thread spends most of its startup time loading modules, which `prepare` does in advance. */
export function threadLauncher(options: MemberOptions, log: Log): Launcher {
  let spare: Thread | null = null;
  return {
    async start() {
      const thread = spare ?? spawnThread(options, log);
      spare = null;
      return thread.open();
    },
    async prepare() {
      try {
        spare ??= spawnThread(options, log);
        await spare.loaded;
      } catch {
        // `start` will fail in the same way, and reports the error.
      }
    },
    discard: async () => spare?.discard(),
  };
}

interface Thread {
  /** Resolves when the thread has loaded its modules, or has exited. */
  readonly loaded: Promise<unknown>;
  open(): Promise<Host>;
  discard(): Promise<void>;
}

function spawnThread(options: MemberOptions, log: Log): Thread {
  const worker = createWorker(options, log);
  const post = (message: ToThread): void => worker.postMessage(message);
  const call = async (id: number, option: string): Promise<void> => {
    try {
      post({ type: "returned", id, value: await (Reflect.get(options, option) as () => unknown)() });
    } catch (error) {
      post({ type: "threw", id, message: messageOf(error) });
    }
  };

  let failure: Error | null = null;
  let isClosed = false;
  const exited = new Promise<void>((resolve) => worker.once("exit", () => resolve()));
  const crashed = new Promise<string>((resolve) => {
    worker.once("exit", (code) => {
      if (!isClosed) resolve(failure?.message ?? `the member's thread exited with code ${code}`);
    });
  });
  const close = (isHandover: boolean): Promise<void> => {
    post({ type: "close", isHandover });
    return exited;
  };
  worker.on("error", (error: Error) => {
    failure ??= new StoreError("failed", `the member's thread crashed: ${error.message}`, { cause: error });
  });

  const opened = new Promise<Host>((resolve, reject) => {
    void crashed.then((reason) => reject(failure ?? new StoreError("failed", reason)));
    worker.on("message", (message: FromThread) => {
      switch (message.type) {
        case "loaded":
          return;
        case "opened":
          return resolve({ crashed, close });
        case "failed":
          failure = errorFromData(message.error);
          return void worker.terminate();
        case "closed":
          isClosed = true;
          return void worker.terminate();
        case "log":
          return log.logger?.[message.level](message.fields, message.message);
        case "warning":
          return log.warn(message.message);
        case "call":
          return void call(message.id, message.option);
      }
    });
  });
  // A thread that is discarded is never opened.
  opened.catch(() => undefined);
  return {
    // Until it is opened, a thread sends only "loaded".
    loaded: Promise.race([new Promise((resolve) => worker.once("message", resolve)), exited]),
    open() {
      post({ type: "open" });
      return opened;
    },
    discard: async () => {
      await worker.terminate();
    },
  };
}

function createWorker(options: MemberOptions, log: Log): Worker {
  const entries = Object.entries(options);
  const workerData: ThreadData = {
    options: Object.fromEntries(entries.filter(([, value]) => typeof value !== "function")) as MemberOptions,
    functions: entries.filter(([, value]) => typeof value === "function").map(([name]) => name),
    hasLogger: log.logger !== null,
  };
  try {
    return startWorker(
      "environment",
      (inherited) => new Worker(new URL("./quorate-worker.js", import.meta.url), { ...inherited, workerData, name: "quorate" }),
    );
  } catch (error) {
    throw invalid(`thread is true, but the worker could not be started: ${(error as Error).message}`);
  }
}
