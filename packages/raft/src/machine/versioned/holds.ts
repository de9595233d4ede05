/**
 * A backup *holds* every group while it captures their states, which makes the backup a consistent cut. A held group starts no event
 * handler and logs no acknowledgement. Its commands and timers go on.
 *
 * 1. A hold is an entry, whose stamp identifies it. A later hold replaces it.
 * 2. A renewal or a release names the hold, and never creates one. Its result thus tells whether the hold has lasted throughout.
 * 3. A leader logs the end of a hold that has not been renewed in time, or that it has found in a restored backup. To end one early is
 *    safe, because the backup then starts again.
 */
import type { LeaderContext } from "../../runtime/api/executor.js";
import { type BuiltInCommand, HOLD_MS } from "../../runtime/wire/built-in-calls.js";
import type { Pipeline } from "./pipeline.js";
import type { Hold, Step } from "./steps.js";

export type HoldCommand = Extract<BuiltInCommand, { kind: "hold" | "releaseHold" | "renewHold" }>;

export const RELEASE: Step = { kind: "hold", hold: undefined };

export function isHoldCommand(command: BuiltInCommand | null): command is HoldCommand {
  return command?.kind === "hold" || command?.kind === "renewHold" || command?.kind === "releaseHold";
}

export class Holds {
  readonly #context: LeaderContext;
  /** When this leader has first seen the latest renewal. The wall clock of the leader that logged it may be ahead. */
  #seen: { readonly hold: Hold; readonly at: number } | null = null;

  constructor(context: LeaderContext) {
    this.#context = context;
  }

  /** Two holds in one entry have the same ID, which is harmless because the group is held from the one to the other. */
  run(command: HoldCommand, { hold, link }: Pipeline): { readonly value: number | boolean; readonly steps: readonly Step[] } {
    const lineage = this.#context.lineage ?? 0;
    const holding = (id: number): Step[] => [{ kind: "hold", hold: { id, lineage, at: Date.now() } }];
    if (command.kind === "hold") return { value: link.stamp, steps: holding(link.stamp) };
    if (hold?.id !== command.id || hold.lineage !== lineage) return { value: false, steps: [] };
    return { value: true, steps: command.kind === "renewHold" ? holding(hold.id) : [RELEASE] };
  }

  /** Milliseconds until the hold must end. */
  lapseMs(hold: Hold | undefined): number {
    if (hold === undefined) return Number.POSITIVE_INFINITY;
    if (hold.lineage !== (this.#context.lineage ?? 0)) return 0;
    const now = this.#context.now?.() ?? Date.now();
    if (this.#seen?.hold.id !== hold.id || this.#seen.hold.at !== hold.at) this.#seen = { hold, at: now };
    return HOLD_MS - Math.max(now - this.#seen.at, Date.now() - hold.at);
  }
}
