/**
 * Closes the log in this order:
 *
 * 1. Detach the handlers, so that nothing more is reported. Writes that are still queued are never written.
 * 2. Wait for the write in flight and for the cleaner. A write that is waiting for space is given up.
 * 3. Store the final commit indexes, unless the log has failed or the directory's lock was lost.
 * 4. Close the files.
 */
import type { GroupTable } from "./group-table.js";
import type { LogCleaner } from "./log-cleaner.js";
import type { LogOptions } from "./log-options.js";
import type { LogWriter } from "./log-writer.js";
import type { SegmentChain } from "./segment-chain.js";
import { ownWrite, type QueuedWrite } from "./write-queue.js";

interface Parts {
  readonly groups: GroupTable;
  readonly segments: SegmentChain;
  readonly writer: LogWriter;
  readonly cleaner: LogCleaner;
}

export class LogCloser {
  readonly #options: LogOptions;
  readonly #parts: Parts;
  /** Null until `close` is called. */
  #onClosed: (() => void) | null = null;

  constructor(options: LogOptions, parts: Parts) {
    this.#options = options;
    this.#parts = parts;
  }

  get hasBegun(): boolean {
    return this.#onClosed !== null;
  }

  close(done: () => void): void {
    const { groups, writer } = this.#parts;
    for (const state of groups.all.values()) state.handler = null;
    writer.stopAwaitingSpace();
    this.#onClosed = done;
    this.proceed();
  }

  /** Takes the next step, if the log is closing and no work is in flight. */
  proceed(): void {
    const done = this.#onClosed;
    if (done === null) return;
    const { segments, writer, cleaner } = this.#parts;
    if (writer.isInFlight || cleaner.isBusy) return;
    const commits = this.#finalCommits();
    // The writer calls `proceed` again when they are durable.
    if (commits.length > 0) return writer.write(commits);
    this.#onClosed = () => undefined;
    segments.close(done);
  }

  #finalCommits(): readonly QueuedWrite[] {
    const { groups, segments, writer } = this.#parts;
    const { clock, disk } = this.#options;
    if (writer.state === "failed" || segments.active === null) return [];
    const writes = [...groups.all].flatMap(([group, { hardState, finalCommit: commitIndex }]) =>
      commitIndex > hardState.commitIndex && hardState.recovering !== true
        ? ownWrite(clock, group, { hardState: { ...hardState, commitIndex }, logStart: null, entries: [] })
        : [],
    );
    return writes.length > 0 && disk.checkLock?.() == null ? writes : [];
  }
}
