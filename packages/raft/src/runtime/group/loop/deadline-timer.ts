/**
 * The driver's one timer. Late is not dead (docs/internals/rules.md): messages that have arrived are read before any deadline expires.
 * A node that is waiting for a leader reads all of them. A leader must send its heartbeats on time, so after a pause it polls only
 * once, which may show that it was deposed.
 */
import type { Raft } from "../../../core/raft.js";
import type { Micros } from "../../../core/types.js";
import type { Clock, TimerHandle } from "../../ports.js";
import type { GroupContext } from "../context.js";
import type { TurnScheduler } from "../shared/passes.js";

export const NEVER = Number.MAX_SAFE_INTEGER;
/** The maximum number of poll phases spent reading the network, so that a stream of messages cannot postpone the deadlines. */
const MAX_POLL_PHASES = 16;

export interface TimerParts {
  readonly group: Pick<GroupContext, "publish">;
  readonly raft: Raft;
  readonly clock: Clock;
  readonly scheduler: TurnScheduler;
  readonly heartbeatMicros: Micros;
  /** Returns true if data has been read from the network since the last call. */
  readonly takeReadActivity: () => boolean;
}

export class DeadlineTimer {
  readonly #parts: TimerParts;
  readonly #onDeadline: () => void;
  #handle: TimerHandle | null = null;
  #at: Micros = NEVER;
  #pauseReportedUntil: Micros = 0;
  #isStopped = false;

  constructor(parts: TimerParts, onDeadline: () => void) {
    this.#parts = parts;
    this.#onDeadline = onDeadline;
  }

  /** An earlier timer is kept, which is cheap, and which retries rely on. If nothing is pending (`isIdle`), it would only cost a turn. */
  set(at: Micros, isIdle: boolean): void {
    const { scheduler } = this.#parts;
    if (this.#handle !== null) {
      if (this.#at === at || (this.#at < at && !isIdle)) return;
      scheduler.clearTimer(this.#handle);
    }
    this.#at = at;
    this.#handle = at === NEVER ? null : scheduler.setTimer(at, () => this.#fired(at));
  }

  stop(): void {
    this.#isStopped = true;
    if (this.#handle !== null) this.#parts.scheduler.clearTimer(this.#handle);
    this.#handle = null;
  }

  #fired(at: Micros): void {
    const { group, raft, clock, heartbeatMicros } = this.#parts;
    this.#handle = null;
    if (this.#isStopped) return;
    const now = clock.now();
    // A turn that runs between a late timer and `advance` sets another timer for the same deadline. Count the pause only once.
    // Otherwise a leader that is repeatedly late would never notice that it has lost its quorum.
    const late = now - Math.max(at, this.#pauseReportedUntil);
    const wasPaused = late > heartbeatMicros / 2;
    if (wasPaused) {
      this.#pauseReportedUntil = now;
      group.publish({ type: "loopLate", byMs: Math.round(late / 1000) });
      raft.reportPause(now, late);
    }
    if (raft.role !== "leader") this.#pollFirst(MAX_POLL_PHASES);
    else if (wasPaused) this.#pollFirst(1);
    else this.#onDeadline();
  }

  #pollFirst(phases: number): void {
    const { scheduler, takeReadActivity } = this.#parts;
    takeReadActivity();
    scheduler.setImmediate(() => {
      if (this.#isStopped) return;
      if (phases > 1 && takeReadActivity()) this.#pollFirst(phases - 1);
      else this.#onDeadline();
    });
  }
}
