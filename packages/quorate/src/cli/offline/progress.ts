/** Shows the progress of a long offline command, and lets a signal stop it at a point where it can remove its output. */
import { constants } from "node:os";
import { basename } from "node:path";
import type { OfflineProgress } from "@quorate/raft";
import { CommandFailure } from "../failure.js";
import type { OfflineHost } from "./host.js";

const REDRAW_MS = 100;
/** Without a terminal, every update is a line in a log. */
const LOG_MS = 10_000;

export interface Update extends Omit<OfflineProgress, "activity"> {
  readonly activity: OfflineProgress["activity"] | "verifying";
}

export class ProgressDisplay {
  /** What an interruption leaves behind. */
  aftermath = "nothing was written";
  readonly #host: OfflineHost;
  readonly #now: () => number;
  #shownAt: number;
  #isOnScreen = false;
  #interruption: CommandFailure | null = null;
  #abandon: ((error: Error) => void) | null = null;

  constructor(host: OfflineHost, now = (): number => performance.now()) {
    this.#host = host;
    this.#now = now;
    this.#shownAt = now();
    void host.catchSignals().then((signal) => {
      const exitCode = 128 + constants.signals[signal as NodeJS.Signals];
      this.#interruption = new CommandFailure(`interrupted by ${signal}: ${this.aftermath}`, exitCode);
      this.#abandon?.(this.#interruption);
    });
  }

  /** Throws if the command was interrupted. */
  readonly onProgress = (update: Update): void => this.show(() => lineOf(update));

  /** Like `onProgress`, for any line. */
  show(line: () => string): void {
    if (this.#interruption !== null) throw this.#interruption;
    const { isTerminal, showProgress } = this.#host;
    if (this.#now() - this.#shownAt < (isTerminal ? REDRAW_MS : LOG_MS)) return;
    this.#shownAt = this.#now();
    this.#isOnScreen = isTerminal;
    showProgress(line());
  }

  /** For the library's functions. */
  readonly options = { onProgress: this.onProgress };

  /** Waits for something that may never report progress, such as a silent server. Calls must not overlap. */
  unlessInterrupted<T>(promise: Promise<T>): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#abandon = reject;
      promise.then(resolve, reject);
      if (this.#interruption !== null) reject(this.#interruption);
    });
  }

  clear(): void {
    if (this.#isOnScreen) this.#host.showProgress("");
    this.#isOnScreen = false;
  }
}

/** Runs `work`, and erases the progress line before anything else is printed. */
export async function withProgress<T>(host: OfflineHost, work: (progress: ProgressDisplay) => Promise<T>): Promise<T> {
  const progress = new ProgressDisplay(host);
  try {
    return await work(progress);
  } finally {
    progress.clear();
  }
}

function lineOf({ activity, path, bytes, totalBytes }: Update): string {
  const amount =
    totalBytes === null || totalBytes === 0
      ? megabytes(bytes)
      : `${Math.floor((100 * bytes) / totalBytes)}% of ${megabytes(totalBytes)}`;
  return `${activity} ${basename(path)}: ${amount}`;
}

export function megabytes(bytes: number): string {
  return `${(bytes / 1e6).toFixed(1)} MB`;
}
