/**
 * Stores the samples of the compaction schedule (auto-compaction.ts), so that a restart does not begin the period again. In memory, their
 * times are those of the monotonic clock. The file has them by the wall clock, and is rewritten if that clock jumps.
 *
 * Losing the file only delays a compaction, so it is not synced, and errors are ignored. Earlier releases ignore it.
 */
import { readFileSync } from "node:fs";
import { rename, writeFile } from "node:fs/promises";
import { resolve } from "node:path";
import type { Sample } from "./auto-compaction.js";

const FILE = "revision-times";
/** A smaller change of the offset between the two clocks is drift. */
const MIN_JUMP_MS = 1000;

interface Stored {
  /** A recovery in place keeps the directory, but the new cluster may give the same revisions to other writes. */
  readonly clusterId: string;
  readonly samples: readonly (readonly [unixMs: number, revision: number])[];
}

export class RevisionTimes {
  readonly #path: string;
  readonly #clusterId: string;
  readonly #nowMs: () => number;
  #saved: { readonly samples: readonly Sample[]; readonly offsetMs: number } | null = null;
  #writing = Promise.resolve();

  constructor(directory: string, clusterId: string, nowMs: () => number) {
    this.#path = resolve(directory, FILE);
    this.#clusterId = clusterId;
    this.#nowMs = nowMs;
  }

  load(): readonly Sample[] {
    try {
      const { clusterId, samples } = JSON.parse(readFileSync(this.#path, "utf8")) as Stored;
      const isValid = samples.every(([unixMs, revision]) => Number.isSafeInteger(unixMs) && Number.isSafeInteger(revision));
      if (clusterId !== this.#clusterId || !isValid) return [];
      // If the clock was set back, no time counts as having passed since the newest sample.
      const offsetMs = Math.max(Date.now(), samples.at(-1)?.[0] ?? 0) - this.#nowMs();
      return samples.map(([unixMs, revision]) => ({ atMs: unixMs - offsetMs, revision }));
    } catch {
      return [];
    }
  }

  /** Resolves when the writes so far have ended, and never rejects. */
  get idle(): Promise<void> {
    return this.#writing;
  }

  /** Writes in the background, and only if something has changed. */
  save(samples: readonly Sample[]): void {
    const offsetMs = Date.now() - this.#nowMs();
    const isSaved = this.#saved?.samples === samples && Math.abs(offsetMs - this.#saved.offsetMs) < MIN_JUMP_MS;
    if (isSaved || samples.length === 0) return;
    this.#saved = { samples, offsetMs };
    const stored: Stored = {
      clusterId: this.#clusterId,
      samples: samples.map(({ atMs, revision }) => [Math.round(atMs + offsetMs), revision]),
    };
    this.#writing = this.#writing
      .then(() => writeFile(`${this.#path}.tmp`, JSON.stringify(stored), { mode: 0o600 }))
      .then(() => rename(`${this.#path}.tmp`, this.#path))
      .catch(() => undefined);
  }
}
