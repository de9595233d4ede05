/** Limits how often a closed group is reopened in vain. It keeps one small record per group, until the group is removed. */
import type { Summoner } from "../wire/messages.js";

const MAX_FACTOR = 64;

export class Reopenings {
  readonly #silenceFactors = new Map<number, number>();

  /**
   * A candidate that has missed its own removal may ask forever, but cannot be told from one that needs this host's vote. So each
   * reopening for a candidate doubles the time for which the group stays open.
   */
  begin(group: number, summoner: Summoner): void {
    if (summoner === "leader") this.#silenceFactors.delete(group);
    else this.#silenceFactors.set(group, Math.min(2 * this.silenceFactorOf(group), MAX_FACTOR));
  }

  /** How many times longer than usual the group must go without a leader before it is closed again. */
  silenceFactorOf(group: number): number {
    return this.#silenceFactors.get(group) ?? 1;
  }

  forget(group: number): void {
    this.#silenceFactors.delete(group);
  }
}
