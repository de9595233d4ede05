/** Runs the member of a shared directory whenever this process is its owner. */
import { setTimeout } from "node:timers/promises";
import { type Log, StoreError } from "../client/index.js";
import type { Host, Launcher } from "./host.js";
import { prepareSocketFolder } from "./local-socket.js";
import { type Ownership, tryToOwn, untilOwnerIsGone } from "./ownership.js";

/** The kernel releases the locks and ports of a killed process one by one, so a takeover can find some of them still taken. */
const BUSY_RETRY_MS = 50;
const BUSY_TIMEOUT_MS = 1000;
/** The pause after a takeover that found the directory or a port taken by an unrelated process. */
const TAKEOVER_RETRY_MS = 1000;
/** When a whole service is stopped, its processes close at about the same time. The owner waits this long to be the last. */
const LINGER_MS = 500;
/**
 * A closing owner keeps serving for up to this long while its successor prepares. In a rolling reload, the process that was
 * prepared is often stopped together with the owner.
 */
const PREPARE_MS = 5000;
const CHECK_MS = 20;

export interface SharedHostOptions {
  readonly directory: string;
  readonly launcher: Launcher;
  /** The member gives up its vote when its last process closes. */
  readonly mayLeave: boolean;
  readonly log: Log;
}

interface Term {
  readonly ownership: Ownership;
  readonly host: Host;
}

export class SharedHost {
  /** Resolves if this process cannot run the member when it has to. Another process may still take over. */
  readonly failed: Promise<StoreError>;
  readonly #options: SharedHostOptions;
  readonly #closing = new AbortController();
  readonly #finished: Promise<void>;

  /** Rejects if this process is the first owner, and cannot start the member. */
  static async open(options: SharedHostOptions): Promise<SharedHost> {
    prepareSocketFolder(options.directory);
    return new SharedHost(options, await tryToStart(options));
  }

  private constructor(options: SharedHostOptions, first: Term | null) {
    this.#options = options;
    const running = this.#run(first);
    this.#finished = running.catch(() => undefined).then(() => options.launcher.discard?.());
    this.failed = new Promise((resolve) => {
      running.catch((error: Error) => resolve(error instanceof StoreError ? error : new StoreError("failed", error.message)));
    });
  }

  close(): Promise<void> {
    this.#closing.abort();
    return this.#finished;
  }

  async #run(first: Term | null): Promise<void> {
    const closed = new Promise<null>((resolve) => this.#closing.signal.addEventListener("abort", () => resolve(null)));
    const term = first ?? (await this.#takeOver());
    if (term === null) return;
    const { ownership, host } = term;
    const { directory, log, mayLeave } = this.#options;
    log.logger?.info({ directory }, `this process ${first === null ? "has taken over" : "owns"} the directory ${directory}`);
    try {
      const crash = await Promise.race([host.crashed, closed]);
      if (crash !== null) throw new StoreError("failed", crash);
      if (mayLeave) await waitWhile(() => ownership.successors() > 0, LINGER_MS);
      await waitWhile(() => ownership.isSuccessorPreparing(), PREPARE_MS);
      await host.close(ownership.successors() > 0);
    } finally {
      await ownership.release();
    }
  }

  /** Resolves with null if the store is closed first. */
  async #takeOver(): Promise<Term | null> {
    const { directory, launcher, log } = this.#options;
    const { signal } = this.#closing;
    let lastWarning = "";
    for (;;) {
      await untilOwnerIsGone(directory, signal, async () => launcher.prepare?.());
      if (signal.aborted) return null;
      try {
        const term = await tryToStart(this.#options);
        if (term !== null) return term;
      } catch (error) {
        if (!isBusy(error)) throw error;
        if (error.message !== lastWarning) log.warn(`cannot take over ${directory}, still retrying: ${error.message}`);
        lastWarning = error.message;
        await setTimeout(TAKEOVER_RETRY_MS, undefined, { signal }).catch(() => undefined);
      }
    }
  }
}

/** Resolves with null if another process is the owner. */
async function tryToStart({ directory, launcher }: SharedHostOptions): Promise<Term | null> {
  const ownership = await tryToOwn(directory);
  if (ownership === null) return null;
  const deadline = performance.now() + BUSY_TIMEOUT_MS;
  for (;;) {
    try {
      return { ownership, host: await launcher.start() };
    } catch (error) {
      if (!isBusy(error) || performance.now() >= deadline) {
        await ownership.release();
        throw error;
      }
    }
    await setTimeout(BUSY_RETRY_MS);
  }
}

function isBusy(error: unknown): error is StoreError {
  return error instanceof StoreError && (error.reason === "directoryLocked" || error.code === "address");
}

async function waitWhile(condition: () => boolean, limitMs: number): Promise<void> {
  const deadline = performance.now() + limitMs;
  while (condition() && performance.now() < deadline) await setTimeout(CHECK_MS);
}
