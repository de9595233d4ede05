/** The playground's timing and limits. Times are simulated microseconds. docs/reference/limits.md lists the limits. */

/** The paper's recommended timing (section 9.3): a timeout is drawn from 150 to 300 ms. */
export const ELECTION_MICROS = 150_000;
export const HEARTBEAT_MICROS = 50_000;
/** A slow network, so that messages are visible on the same time scale as the timers. */
export const LINK_MICROS = 15_000;
export const SLOW_SYNC_MICROS = 80_000;

/** The names of the nodes, which also limit their number. */
export const NAMES = "abcdefghi";
export const MIN_NODES = 3;
export const MAX_INITIAL_NODES = 7;
export const MAX_SEED = 2 ** 48;
/** Rewinding replays the run from its start, so the length of a run bounds the time that a rewind takes. */
export const MAX_RUN_MICROS = 120_000_000;
export const MAX_ACTIONS = 500;
export const MAX_LINK_CHARACTERS = 16_384;

export const MAX_FILE_BYTES = 64 * 1024 * 1024;
export const MAX_TRACE_RECORDS = 500_000;
export const MAX_TRACE_NODES = 16;

/** How much of a long history one frame carries. */
export const SHOWN_EVENTS = 200;
export const SHOWN_ENTRIES = 120;
export const SHOWN_MESSAGES = 80;

/** An error in a file, a link or an action. Its message is shown to the user. */
export class InputError extends Error {}

/** Quotes the user's text for an error message. */
export function quoted(text: string): string {
  return `"${text.length > 40 ? `${text.slice(0, 40)}…` : text}"`;
}
