/**
 * Paces the work that a host starts for many groups at once: the elections after a peer has failed, and the heartbeats after it has
 * returned. Thousands of them together would make each turn of the event loop longer than an election timeout. The peers would then
 * take this host for dead, and start the same work, so that the cluster would never recover.
 *
 * Only turns and timers wait here, and only in groups without callers. The core learns of every event immediately. To Raft, a paced
 * group is merely slow, so safety is not affected. ../loop/paced-group.ts has the rules for one group.
 *
 * This is admission control, and not a part of passes.ts: it limits the elections in progress, however little time their turns take.
 */
import type { Micros } from "../../../core/types.js";
import type { Clock, Random } from "../../ports.js";
import { SLICE_MICROS } from "../../timers.js";
import type { TurnScheduler } from "./passes.js";

/** Each campaign or wake-up causes about twenty more turns, so a busy event loop slows them down by itself. */
const STARTS_PER_TURN = 8;
/** The groups that have been started, and have not quiesced yet. This limit protects a peer that is slower than this host. */
const MAX_ACTIVE = 128;

export interface Paced {
  readonly isQuiescent: boolean;
  /** Returns how long the group counts as active unless it quiesces, or 0 if it has started nothing. */
  resume(): Micros;
}

export class Pacer {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #scheduler: TurnScheduler;
  readonly #waiting: Paced[] = [];
  /** When each active group stops counting, because it may be busy or have no quorum. */
  readonly #active = new Map<Paced, Micros>();
  #isScheduled = false;

  constructor({ clock, random }: { readonly clock: Clock; readonly random: Random }, scheduler: TurnScheduler) {
    this.#scheduler = scheduler;
    this.#clock = clock;
    this.#random = random;
  }

  /** A group must not be added again before it has been resumed. */
  add(group: Paced): void {
    this.#waiting.push(group);
    this.review();
  }

  /** Call this regularly, so that the groups that have quiesced are replaced. */
  review(): void {
    if (this.#isScheduled || this.#waiting.length + this.#active.size === 0) return;
    this.#isScheduled = true;
    this.#scheduler.setImmediate(() => {
      this.#isScheduled = false;
      this.#resumeSome();
    });
  }

  #resumeSome(): void {
    const now = this.#clock.now();
    for (const [group, until] of this.#active) if (group.isQuiescent || now >= until) this.#active.delete(group);
    const limit = Math.min(MAX_ACTIVE, this.#active.size + STARTS_PER_TURN);
    // Most groups turn out to have nothing to do, so the slice is what usually ends this loop.
    while (this.#waiting.length > 0 && this.#active.size < limit && this.#clock.now() < now + SLICE_MICROS) {
      const group = this.#takeAny();
      const activeMicros = group.resume();
      if (activeMicros > 0) this.#active.set(group, now + activeMicros);
    }
    if (this.#waiting.length > 0 && this.#active.size < MAX_ACTIVE) this.review();
  }

  /** Hosts that took their groups in the same order would campaign in the same groups together, and split the votes. */
  #takeAny(): Paced {
    const waiting = this.#waiting;
    const at = this.#random.nextUint32() % waiting.length;
    const taken = waiting[at] as Paced;
    waiting[at] = waiting.at(-1) as Paced;
    waiting.pop();
    return taken;
  }
}
