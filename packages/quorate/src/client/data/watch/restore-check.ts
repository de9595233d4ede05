/**
 * Detects a cluster whose revision went back, which happens when it is restored from a backup. A watch would otherwise wait
 * silently for a revision that belongs to another history.
 *
 * A member that reports an older revision may only be lagging, so a linearizable read decides.
 */

import { detached } from "@quorate/raft/internal";
import type { Calls } from "../../calls/calls.js";
import { currentHeader } from "../kv.js";
import type { Watcher } from "./watcher.js";

const RETRY_MS = 1000;

export class RestoreCheck {
  readonly #calls: Calls;
  readonly #suspects = new Set<Watcher>();
  #isRunning = false;

  constructor(calls: Calls) {
    this.#calls = calls;
  }

  /** `revision` is the current revision of the member that has just created the watcher. */
  check(watcher: Watcher, revision: number): void {
    if (revision >= Math.max(watcher.clusterRevision, watcher.nextRevision - 1)) return;
    this.#suspects.add(watcher);
    if (!this.#isRunning) void detached(() => this.#run());
  }

  /** A reconnect can produce thousands of suspects, so they share one read. */
  async #run(): Promise<void> {
    this.#isRunning = true;
    while (this.#suspects.size > 0 && !this.#calls.closing.aborted) {
      // Capture the positions first: a linearizable read is only guaranteed to reflect writes that completed before it started.
      const known = Array.from(this.#suspects, (watcher) => ({
        watcher,
        reached: watcher.clusterRevision,
        after: watcher.nextRevision - 1,
      }));
      this.#suspects.clear();
      const header = await currentHeader(this.#calls, { timeoutMs: RETRY_MS }).catch(() => null);
      for (const { watcher, reached, after } of known) {
        if (watcher.isOver) continue;
        if (header === null) this.#suspects.add(watcher);
        else if (header.revision < reached)
          watcher.historyReplaced(`its revision went back from ${reached} to ${header.revision}`);
        else if (header.revision < after) watcher.historyReplaced(`it is at revision ${header.revision}, but after is ${after}`);
      }
      if (header === null) await this.#calls.pause(RETRY_MS, undefined, true);
    }
    this.#isRunning = false;
  }
}
