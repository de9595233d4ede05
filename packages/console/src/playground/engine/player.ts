import type { ExplainedEvent, Frame, History } from "../model/frame.js";

/** A run that can be shown at any time: a simulation or a trace. */
export interface Player {
  readonly now: number;
  /** The furthest time that is known, and the time at which the run ends. */
  readonly horizon: number;
  readonly end: number;
  /** In order of time. Includes at least every event up to now. */
  readonly events: readonly ExplainedEvent[];
  /** Changes whenever the result of `outline` does. */
  readonly version: string;
  seek(time: number): void;
  /** The time of the next matching event, or a later time at which to give up. May move the player. */
  nextEventTime(matches: (event: ExplainedEvent) => boolean): number;
  frame(): Frame;
  outline(): Omit<History, "events">;
}
