/**
 * Decides when keys are swept. The promise: the key of an event stays for as long as the event is pending, however long that takes.
 *
 * Keys are timed by a clock of their own, which only entries advance. A leader continues it from the latest entry by its monotonic clock,
 * so it pauses without a leader and across a restore, and no wall clock can make a key expire early.
 *
 * While there are keys, the leader runs a *round* every eighth of `keyMs`:
 *
 * 1. It chooses a cutoff: its clock minus `keyMs`.
 * 2. For the older keys that contain the key of an event, it asks the senders which events are pending. It stores those keys again with
 *    the current time, and likewise those of a sender that does not respond.
 * 3. It logs its clock and the cutoff, and sweeps with the cutoff of the previous round. The delay covers the attempts that were still
 *    on their way when their events were acknowledged.
 */
import { eventKeysIn } from "../../runtime/api/event-keys.js";
import type { LeaderContext } from "../../runtime/api/executor.js";
import { MAX_ASKED_KEYS } from "../../runtime/wire/built-in-calls.js";
import { type Applied, type CellName, mayUseFormat4 } from "./applied.js";
import type { CommandBatch } from "./command-batch.js";
import { pendingKeys } from "./pending.js";
import type { PlannedSweep } from "./snapshot.js";
import type { Step } from "./steps.js";

const ROUNDS_PER_KEY = 8;
/** How long a round waits for an object that is being replaced. */
const PAUSE_MS = 10;
const KEYS_PER_STEP = 4096;

/** A key is swept by the second round after it has expired. */
export function keyLifetimeMs(keyMs: number): number {
  return keyMs + 2 * Math.ceil(keyMs / ROUNDS_PER_KEY);
}

interface Question {
  readonly object: CellName;
  readonly id: string;
  readonly events: readonly string[];
}

/** It yields how many milliseconds it wants to wait, and is resumed with the batch to which it may add steps. */
type Round = Generator<number, void, CommandBatch>;

export class KeyExpiry {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  readonly #now: () => number;
  /** The key clock minus this leader's clock. It is set on first use, when the whole log is applied. */
  #offset: number | null = null;
  #latest = 0;
  /** The outcome of this leader's latest round. Entry format 3 has no space for it, so a new leader then starts over. */
  #planned: PlannedSweep | undefined;
  #round: Round | null = null;
  #resumeAt = 0;

  constructor(applied: Applied, context: LeaderContext) {
    this.#applied = applied;
    this.#context = context;
    this.#now = context.now ?? (() => Date.now());
  }

  get time(): number {
    const [now, { keyTime }] = [this.#now(), this.#applied.header];
    this.#offset ??= keyTime - now;
    this.#latest = Math.max(Math.floor(this.#offset + now), this.#latest, keyTime);
    return this.#latest;
  }

  /** Entries were lost. They may have stored keys again, so the round that they belonged to is void. */
  reset(): void {
    this.#round = null;
    this.#planned = undefined;
  }

  idleMs(): number {
    if (this.#round !== null) return this.#resumeAt - this.time;
    const { keysSince, header, definition } = this.#applied;
    if (keysSince === Number.POSITIVE_INFINITY) return keysSince;
    const since = Math.max(keysSince, (this.#planned ?? header.planned)?.at ?? 0);
    return since + Math.ceil(definition.versioning.limits.keyMs / ROUNDS_PER_KEY) - this.time;
  }

  /** Does one step of a round. Call it only if `idleMs` is not positive. */
  step(batch: CommandBatch): void {
    if (this.#round === null) {
      this.#round = this.#runRound();
      this.#round.next();
    }
    this.#resumeAt = 0;
    const { done, value } = this.#round.next(batch);
    if (done === true) this.#round = null;
    else this.#resumeAt = this.time + value;
  }

  /** Only logs the clock. Otherwise, each new leader would forget the time since the last entry, and restarts could keep a key forever. */
  clockStep(): Step | null {
    return this.#applied.keysSince === Number.POSITIVE_INFINITY ? null : { kind: "sweep", time: this.time, cutoff: 0 };
  }

  *#runRound(): Round {
    let batch = yield 0;
    const cutoff = Math.max(0, this.time - this.#applied.definition.versioning.limits.keyMs);
    for (const questions of this.#questions(cutoff)) {
      let pending = questions.length === 0 ? new Set<string>() : (null as ReadonlySet<string> | null);
      const round = this.#round;
      if (pending === null)
        this.#ask([...new Set(questions.flatMap(({ events }) => events))], (found) => {
          pending = found;
          if (round === this.#round) this.#resumeAt = 0;
        });
      do batch = yield pending === null ? Number.POSITIVE_INFINITY : 0;
      while (pending === null);
      for (const { object, id, events } of questions) {
        if (!events.some((key) => pending?.has(key))) continue;
        while (!batch.renewKey(object, id, this.time)) batch = yield PAUSE_MS;
        batch = yield 0;
      }
    }
    const { time } = this;
    const next = mayUseFormat4(this.#applied, this.#context) ? cutoff : undefined;
    batch.addSteps([{ kind: "sweep", time, cutoff: (this.#planned ?? this.#applied.header.planned)?.cutoff ?? 0, next }]);
    this.#planned = { at: time, cutoff };
  }

  /** Yields an empty list where the work may pause. */
  *#questions(cutoff: number): Generator<readonly Question[], void> {
    let [questions, events, seen] = [[] as Question[], 0, 0];
    for (const cells of this.#applied.oldKeys(cutoff)) {
      for (const { object, keys } of cells)
        for (const { id } of keys) {
          if (++seen % KEYS_PER_STEP === 0) yield [];
          const found = eventKeysIn(id);
          if (found === null) continue;
          if (events + found.length > MAX_ASKED_KEYS) {
            yield questions;
            [questions, events] = [[], 0];
          }
          questions.push({ object, id, events: found });
          events += found.length;
        }
      if (this.#applied.isShard) yield [];
    }
    if (questions.length > 0) yield questions;
  }

  #ask(keys: readonly string[], done: (pending: ReadonlySet<string>) => void): void {
    const { findPending } = this.#context;
    if (findPending === undefined) done(new Set(pendingKeys(this.#applied.withEvents.values(), keys)));
    else findPending(keys, done);
  }
}
