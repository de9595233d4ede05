/** What a backup and a restore have in common: they handle many groups, report their progress, and can be interrupted. */

import { RaftError } from "../../api/errors.js";
import { AbortableCall } from "../../process/abortable-call.js";
import { asError, type Task, together } from "../../task.js";
import { electionTimeouts, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";

import type { BackupProgress, GroupFailure } from "./manifest.js";

/** The groups that have failed are tried again in the next round. */
export const ROUNDS = 4;

export class Run extends AbortableCall {
  readonly #root: Root;
  readonly #onProgress: ((progress: BackupProgress) => void) | undefined;
  #progress: BackupProgress = { activity: "saving", groups: 0, done: 0, bytes: 0 };

  constructor(root: Root, onProgress?: (progress: BackupProgress) => void) {
    super(root);
    this.#root = root;
    this.#onProgress = onProgress;
  }

  begin(activity: BackupProgress["activity"], groups: number, done = 0): void {
    this.report({ activity, groups, done, bytes: 0 });
  }

  advance({ done = 0, bytes = 0 }): void {
    const progress = this.#progress;
    this.report({ ...progress, done: progress.done + done, bytes: progress.bytes + bytes });
  }

  /** Throws if the run was aborted, which an error in the program's callback also does. */
  readonly report = (progress: BackupProgress): void => {
    this.check();
    this.#progress = progress;
    try {
      this.#onProgress?.(progress);
    } catch (error) {
      this.abort(asError(error));
    }
    this.check();
  };

  pauseBeforeRetry(): Task<void> {
    return this.pause({ duration: electionTimeouts(this.#root, TIMEOUTS.backupRetry) });
  }

  /** Returns the groups for which `body` has failed in every round, or with an error that rules out a retry. */
  *forEach(
    names: readonly string[],
    maxConcurrent: number,
    body: (name: string) => Task<void>,
    beforeRound?: (isLast: boolean) => Task<void>,
  ): Task<readonly GroupFailure[]> {
    const failures = new Map<string, Error>();
    for (let round = 0, left = names; round < ROUNDS && left.length > 0; round += 1) {
      if (round > 0) yield* this.pauseBeforeRetry();
      if (beforeRound !== undefined) yield* beforeRound(round === ROUNDS - 1);
      yield* together(
        left.map((name) => () => this.#attempt(name, body, failures)),
        maxConcurrent,
      );
      left = [...failures].filter(([, error]) => !(error instanceof RaftError && error.retry === "never")).map(([name]) => name);
    }
    return Array.from(failures, ([name, { message }]) => ({ name, reason: message })).sort((a, b) => (a.name < b.name ? -1 : 1));
  }

  *#attempt(name: string, body: (name: string) => Task<void>, failures: Map<string, Error>): Task<void> {
    try {
      yield* body(name);
      failures.delete(name);
    } catch (error) {
      failures.set(name, asError(error));
    }
    this.advance({ done: Number(!failures.has(name)) });
  }
}
