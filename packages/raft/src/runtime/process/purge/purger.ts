/**
 * Keeps the promise that a running member holds no superseded data for longer than `purgePeriodMs`. It runs one scrub (scrub.ts)
 * at a time: when schedule.ts says so and there may be something to remove, and whenever `purge` asks for one (purge-calls.ts). A
 * program may run for only a moment at a time, so the first check is at startup, and `close` waits briefly for a scrub that is
 * due.
 */

import type { Group } from "../../group/group.js";
import type { Disk } from "../../ports.js";
import { asError, OneByOne, type Task } from "../../task.js";
import type { PurgeFinding } from "../../wire/host-notes.js";
import { AbortableCall } from "../abortable-call.js";
import type { Directory } from "../data-directory.js";
import { Findings, findQuarantined } from "./findings.js";
import { mayHaveSuperseded } from "./replica.js";
import { checkIntervalMs, forRetry, isDue, readPurgedAt, wallMs, writePurgedAt } from "./schedule.js";
import { runScrub, type ScrubParts } from "./scrub.js";

interface Parts extends Omit<ScrubParts, "log" | "scrub"> {
  readonly root: Group;
  readonly disk: Disk;
  readonly directory: Directory;
  /**
   * The result of `readPurgedAt`. Undefined without a wall clock, because no other clock tells whether a scrub is overdue at
   * startup.
   */
  readonly purgedAt: number | null | undefined;
}

const CLOSE_WAIT_MICROS = 1_000_000;
const UNFINISHED =
  "this member closed before its automatic purge had finished, so deleted data may remain on disk until the next start. If the program always closes this soon, await purge() first";

export class Purger {
  readonly #parts: Parts;
  readonly #scrubs = new OneByOne();
  readonly #call: AbortableCall;
  /** The callers that wait for a scrub that has not begun. They share it. */
  #waiting: ((findings: readonly PurgeFinding[]) => void)[] = [];
  /** See schedule.ts. Null until a new directory has stored it. */
  #purgedAt: Parts["purgedAt"];
  /** The log's `changes` at the last complete scrub. What an earlier process has left is unknown. */
  #cleanAt: number | null = null;
  /** The callers that wait for the scheduled scrub that is due or in progress. Null if there is none. */
  #closing: (() => void)[] | null = null;
  /** `close` has stopped waiting. The scrub may then miss the groups that close, so it must not count as complete. */
  #isAbandoned = false;

  constructor(parts: Parts) {
    const { root, purgedAt } = parts;
    this.#parts = parts;
    this.#purgedAt = purgedAt;
    this.#call = new AbortableCall(root);
    root.whenStopped.add(() => this.#call.abort(new Error("the member has stopped")));
    if (purgedAt != null && isDue(root.options.purgePeriodMs, purgedAt, wallMs(root.clock))) this.#closing = [];
    if (purgedAt === undefined) this.#checkLater();
    else root.timers.create().nextTurnIfIdle(() => this.#checkNow(true));
  }

  /**
   * Calls back when no scheduled scrub is in progress, which is usually at once. After a second, it warns and calls back anyway.
   */
  beforeClose(done: () => void, warn: (message: string) => void): void {
    const { root } = this.#parts;
    const waiting = this.#closing;
    if (waiting === null || root.hasStopped) return done();
    waiting.push(done);
    root.whenStopped.add(() => this.#releaseClosing());
    root.timers.after(CLOSE_WAIT_MICROS, () => {
      if (this.#closing !== waiting) return;
      this.#isAbandoned = true;
      warn(UNFINISHED);
      this.#releaseClosing();
    });
  }

  #releaseClosing(): void {
    const waiting = this.#closing ?? [];
    this.#closing = null;
    // The caller may be in the middle of a scrub, or of a stop.
    for (const done of waiting) this.#parts.root.clock.setImmediate(done);
  }

  /** Calls back after a scrub that begins after this call, unless the member stops. */
  request(done: (findings: readonly PurgeFinding[]) => void): void {
    if (this.#waiting.push(done) > 1) return;
    this.#scrubs.run(
      () => this.#serveWaiting(),
      () => undefined,
    );
  }

  *#serveWaiting(): Task<void> {
    const waiting = this.#waiting.splice(0);
    const { all } = yield* this.#scrub("requested");
    if (!this.#parts.root.hasStopped) for (const done of waiting) done(all);
  }

  #checkLater(): void {
    const { timers, options } = this.#parts.root;
    timers.after(checkIntervalMs(options.purgePeriodMs) * 1000, () => this.#checkNow(false));
  }

  #checkNow(isAtStartup: boolean): void {
    // A check that fails is repeated by the next one.
    this.#scrubs.run(
      () => this.#check(isAtStartup),
      () => {
        this.#releaseClosing();
        this.#checkLater();
      },
    );
  }

  *#check(isAtStartup: boolean): Task<void> {
    const { root, groups, disk, directory } = this.#parts;
    // A new member may close before it is up, and must have stored a time by then.
    if (!root.isUp && this.#purgedAt !== null) return;
    if (this.#purgedAt === undefined) this.#purgedAt = yield* readPurgedAt(disk);
    const now = wallMs(root.clock);
    // A new directory, or one of an earlier release, gets half a period, so that a rolling upgrade does not purge on every member.
    if (this.#purgedAt === null) return yield* this.#record(now);
    if (!isDue(root.options.purgePeriodMs, this.#purgedAt, now)) return;
    if (directory.logPurge.changes === this.#cleanAt && !groups.all.some(mayHaveSuperseded)) {
      this.#purgedAt = now;
      return;
    }
    this.#closing ??= [];
    const { isIncomplete, all } = yield* this.#scrub(isAtStartup ? "overdue" : "scheduled");
    // Without a leader, a warning would be reported as the reason why there is none.
    if (!isIncomplete || !root.isUp || root.leader() === null) return;
    const reasons = all.filter(({ kind }) => kind === "member" || kind === "replica").map(({ message }) => message);
    root.warning(`superseded data is still on disk, and the purge will be repeated: ${reasons.slice(0, 3).join("; ")}`);
  }

  *#scrub(cause: "requested" | "overdue" | "scheduled"): Task<Findings> {
    const { root, disk, directory } = this.#parts;
    const findings = new Findings();
    const beganAt = wallMs(root.clock);
    this.#cleanAt = null;
    try {
      this.#call.check();
      const parts = { ...this.#parts, scrub: this.#call, log: directory.logPurge };
      const changes = yield* runScrub(parts, cause !== "scheduled", findings);
      if (cause === "requested") yield* findQuarantined(disk, findings);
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
    if (root.hasStopped || this.#isAbandoned) return;
    yield* directory.whileLocked(() => writePurgedAt(disk, time));
    this.#purgedAt = time;
  }
}
