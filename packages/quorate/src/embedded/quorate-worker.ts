/** The entry point of the worker thread that runs the member with `thread: true`. */
import { parentPort, workerData } from "node:worker_threads";
import { createLog, createLogger } from "../client/index.js";
import { loadClientPort } from "../server/index.js";
import { errorToData } from "./control/protocol.js";
import { type Host, startHost } from "./host.js";
import { hasClientPort } from "./options.js";
import type { FromThread, ThreadData, ToThread } from "./thread-messages.js";

const { options, functions, hasLogger } = workerData as ThreadData;

function post(message: FromThread): void {
  parentPort?.postMessage(message);
}

const pendingCalls = new Map<number, { readonly resolve: (value: unknown) => void; readonly reject: (error: Error) => void }>();
let lastCallId = 0;

function callInMainThread(option: string): Promise<unknown> {
  return new Promise((resolve, reject) => {
    lastCallId += 1;
    pendingCalls.set(lastCallId, { resolve, reject });
    post({ type: "call", id: lastCallId, option });
  });
}

const logger = hasLogger ? createLogger((level, fields, message) => post({ type: "log", level, fields, message })) : null;
const log = createLog(logger, (message) => post({ type: "warning", message }));
const proxies = Object.fromEntries(functions.map((option) => [option, () => callInMainThread(option)]));
let host: Host | null = null;

async function run(): Promise<never> {
  host = await startHost({ ...options, ...proxies }, log);
  post({ type: "opened" });
  throw new Error(await host.crashed);
}

parentPort?.on("message", (message: ToThread) => {
  if (message.type === "open") run().catch((error: unknown) => post({ type: "failed", error: errorToData(error) }));
  else if (message.type === "close") void host?.close(message.isHandover).then(() => post({ type: "closed" }));
  else {
    const call = pendingCalls.get(message.id);
    pendingCalls.delete(message.id);
    if (message.type === "returned") call?.resolve(message.value);
    else call?.reject(new Error(message.message));
  }
});
const loading = hasClientPort(options) ? loadClientPort() : Promise.resolve();
// If loading fails, "open" reports the error.
void Promise.allSettled([loading]).then(() => post({ type: "loaded" }));
