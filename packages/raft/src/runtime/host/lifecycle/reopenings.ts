/** Limits how often a closed group is reopened needlessly. It keeps a few numbers per group, until the group is removed. */
import type { Micros } from "../../../core/types.js";
import type { Summoner } from "../../wire/messages.js";
import { RETRY_MICROS } from "../common/host-view.js";

const MAX_FACTOR = 64;

export class Reopenings {
  readonly #silenceFactors = new Map<number, number>();
  readonly #backoffs = new Map<number, { readonly factor: number; readonly until: Micros; readonly failure: string }>();

  /**
   * A candidate that has missed its own removal may ask forever, but cannot be told from one that needs this host's vote. So each
   * reopening for a candidate doubles the time for which the group stays open.
   */
  begin(group: number, summoner: Summoner): void {
    if (summoner === "leader") this.#silenceFactors.set(group, 1);
    else this.#silenceFactors.set(group, Math.min(2 * this.silenceFactorOf(group), MAX_FACTOR));
  }

  wasReopened(group: number): boolean {
    return this.#silenceFactors.has(group);
  }

  /** How many times longer than usual the group must go without a leader before it is closed again. */
  silenceFactorOf(group: number): number {
    return this.#silenceFactors.get(group) ?? 1;
  }

  /** Each failure in a row doubles the time for which messages do not reopen the group. */
  failed(group: number, now: Micros, failure: string): void {
    const previous = this.#backoffs.get(group);
    const factor = previous === undefined ? 1 : Math.min(2 * previous.factor, MAX_FACTOR);
    this.#backoffs.set(group, { factor, until: now + factor * RETRY_MICROS, failure });
  }

  /** Why the last attempt to reopen the group has failed, or null. */
  failureOf(group: number): string | null {
    return this.#backoffs.get(group)?.failure ?? null;
  }

  succeeded(group: number): void {
    this.#backoffs.delete(group);
  }

  isBackingOff(group: number, now: Micros): boolean {
    return now < (this.#backoffs.get(group)?.until ?? 0);
  }

  forget(group: number): void {
    this.#backoffs.delete(group);
    this.#silenceFactors.delete(group);
  }
}
