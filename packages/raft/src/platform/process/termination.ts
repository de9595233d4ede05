/** Terminates a function that does not return, with the timeout of `node:vm`. */
import { writeSync } from "node:fs";
import { type Context, createContext, Script } from "node:vm";
import { hasSpareDescriptors } from "./descriptors.js";

const STANDARD_ERROR = 2;

/** Only a script can have a timeout, so one calls the function. Its context is created on first use, which takes a millisecond. */
let caller: { readonly script: Script; readonly context: Context } | undefined;

export function runWithin(limitMs: number, body: () => void): boolean {
  // Node.js aborts the process if it cannot start the timeout's event loop.
  if (!hasSpareDescriptors()) {
    body();
    return true;
  }
  caller ??= { script: new Script("body()"), context: createContext({ body: null }) };
  const { script, context } = caller;
  // Errors bypass node:vm, so that a timeout of the body's own scripts is not mistaken for this one.
  const thrown: unknown[] = [];
  let hasEnded = false;
  context["body"] = (): void => {
    try {
      body();
    } catch (error) {
      thrown.push(error);
    }
    hasEnded = true;
  };
  try {
    script.runInContext(context, { timeout: Math.ceil(limitMs) });
  } catch (error) {
    // After a pause, a timeout can be reported although the body has ended.
    if ((error as { readonly code?: unknown }).code !== "ERR_SCRIPT_EXECUTION_TIMEOUT") throw error;
  } finally {
    context["body"] = null;
  }
  if (thrown.length > 0) throw thrown[0];
  return hasEnded;
}

/** Bypasses `process.stderr`, which stays stuck if a function was terminated while it wrote to that stream. */
export function alert(message: string): void {
  try {
    writeSync(STANDARD_ERROR, `QuorateWarning: ${message}\n`);
  } catch {
    // The pipe is full or closed. The node's status has the same message.
  }
}
