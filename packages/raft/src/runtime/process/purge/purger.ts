/**
 * Keeps the promise that a running member holds no superseded data for longer than `purgePeriodMs`. It runs one pass (pass.ts) at a
 * time: when schedule.ts says so and there may be something to remove, and whenever `purge` asks for one (purge-calls.ts).
 */
import type { Group } from "../../group/group.js";
import type { Disk } from "../../ports.js";
import { asError, OneByOne, type Task } from "../../task.js";
import type { PurgeFinding } from "../../wire/notes.js";
import type { Directory } from "../data-directory.js";
import { Findings, findQuarantined } from "./findings.js";
import { type PassParts, runPass } from "./pass.js";
import { mayHaveSuperseded } from "./replica.js";
import { checkIntervalMs, forRetry, isDue, readPurgedAt, wallMs, writePurgedAt } from "./schedule.js";

interface Parts extends Omit<PassParts, "log"> {
  readonly root: Group;
  readonly disk: Disk;
  readonly directory: Directory;
}

export class Purger {
  readonly #parts: Parts;
  readonly #passes = new OneByOne();
  /** Those who wait for a pass that has not begun. They share it. */
  #waiting: ((findings: readonly PurgeFinding[]) => void)[] = [];
  /** See schedule.ts. Null until the first check has read it. */
  #purgedAt: number | null = null;
  /** The log's `changes` at the last complete pass. What an earlier process has left is unknown. */
  #cleanAt: number | null = null;

  constructor(parts: Parts) {
    this.#parts = parts;
    this.#checkLater();
  }

  /** Calls back after a pass that begins after this call, unless the member stops. */
  request(done: (findings: readonly PurgeFinding[]) => void): void {
    if (this.#waiting.push(done) > 1) return;
    this.#passes.run(
      () => this.#serveWaiting(),
      () => undefined,
    );
  }

  *#serveWaiting(): Task<void> {
    const waiting = this.#waiting.splice(0);
    const { all } = yield* this.#pass(true);
    if (!this.#parts.root.hasStopped) for (const done of waiting) done(all);
  }

  #checkLater(): void {
    const { timers, options } = this.#parts.root;
    // A check that fails is repeated by the next one.
    timers.after(checkIntervalMs(options.purgePeriodMs) * 1000, () =>
      this.#passes.run(
        () => this.#check(),
        () => this.#checkLater(),
      ),
    );
  }

  *#check(): Task<void> {
    const { root, groups, disk, directory } = this.#parts;
    if (!root.isUp) return;
    this.#purgedAt ??= yield* readPurgedAt(disk);
    const now = wallMs(root.clock);
    // A new directory, or one of an earlier release, gets half a period, so that a rolling upgrade does not purge on every member.
    if (this.#purgedAt === null) return yield* this.#record(now);
    if (!isDue(root.options.purgePeriodMs, this.#purgedAt, now)) return;
    if (directory.logPurge.changes === this.#cleanAt && !groups.all.some(mayHaveSuperseded)) {
      this.#purgedAt = now;
      return;
    }
    const { isIncomplete, all } = yield* this.#pass(false);
    // Without a leader, a warning would be reported as the reason why there is none.
    if (!isIncomplete || !root.isUp || root.leader() === null) return;
    const reasons = all.filter(({ kind }) => kind === "member" || kind === "replica").map(({ message }) => message);
    root.warning(`superseded data is still on disk, and the purge will be repeated: ${reasons.slice(0, 3).join("; ")}`);
  }

  *#pass(isRequested: boolean): Task<Findings> {
    const { root, disk, directory } = this.#parts;
    const findings = new Findings();
    const beganAt = wallMs(root.clock);
    this.#cleanAt = null;
    try {
      const changes = yield* runPass({ ...this.#parts, log: directory.logPurge }, isRequested, findings);
      if (isRequested) yield* findQuarantined(disk, findings);
      if (!findings.isIncomplete) {
        yield* this.#record(beganAt);
        this.#cleanAt = changes;
        return findings;
      }
    } catch (error) {
      findings.add("member", "", `the purge has failed: ${asError(error).message}. Fix the cause, and purge again`);
      findings.isIncomplete = true;
    }
    this.#purgedAt = forRetry(root.options.purgePeriodMs, wallMs(root.clock));
    return findings;
  }

  *#record(time: number): Task<void> {
    const { root, disk, directory } = this.#parts;
    if (root.hasStopped) return;
    yield* directory.whileLocked(() => writePurgedAt(disk, time));
    this.#purgedAt = time;
  }
}
