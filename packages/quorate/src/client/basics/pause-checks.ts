/**
 * Runs a check between all callbacks and continuations of the process. After a pause, Node.js runs pending I/O callbacks and older
 * timers before the timer of a lease, so a holder would keep working under a lock that another process has since acquired.
 *
 * Our own async scopes are skipped. They are a part of a callback that has been checked, and an abort listener that ran there would
 * find a lease half created, or a node in the middle of a step.
 *
 * The async hook slows down every `await`, so it is enabled only while the application has a signal that it could be listening
 * to.
 */
import { createHook, executionAsyncResource } from "node:async_hooks";
import { nextTick } from "node:process";
import { setImmediate } from "node:timers";
import { isOwnScope } from "@quorate/raft/internal";

/** Bun and Deno do not call async hooks for every callback, and Deno does not tell them which scope is being entered. */
export const HAS_HOOKS = process.versions["bun"] === undefined && process.versions["deno"] === undefined;

export class PauseChecks {
  readonly #check: () => void;
  readonly #hook = createHook({ before: () => this.#before(), after: () => this.#after() });
  #users = 0;
  #isAllowed = true;
  #isImmediatePending = false;

  constructor(check: () => void) {
    this.#check = check;
  }

  /** Enables the checks until the result is disposed of. */
  require(): Disposable {
    this.#addUsers(1);
    return { [Symbol.dispose]: () => this.#addUsers(-1) };
  }

  allow(isAllowed: boolean): void {
    this.#isAllowed = isAllowed;
    this.#addUsers(0);
  }

  #addUsers(count: number): void {
    this.#users += count;
    if (HAS_HOOKS && this.#isAllowed && this.#users > 0) {
      this.#hook.enable();
      // The hook might not see the end of the callback that enabled it, so it gets one that runs before any timer.
      nextTick(() => undefined);
    } else this.#hook.disable();
  }

  /** Node.js crashes if a timer is cleared between this hook and its callback, and an abort listener may well clear it. */
  #before(): void {
    const resource = executionAsyncResource();
    if (!isTimer(resource) && !isOwnScope(resource)) this.#check();
  }

  /**
   * Timers are covered from the other side: by a check after the preceding callback, and by an immediate, which runs between
   * the event loop's wait and its timers. An unreferenced immediate does not shorten that wait.
   */
  #after(): void {
    if (isOwnScope(executionAsyncResource())) return;
    this.#check();
    if (this.#isImmediatePending) return;
    this.#isImmediatePending = true;
    setImmediate(() => {
      this.#isImmediatePending = false;
    }).unref();
  }
}

/** Timeouts and immediates are the only resources that have both of these public methods. */
function isTimer(resource: object): boolean {
  return "hasRef" in resource && Symbol.dispose in resource;
}
