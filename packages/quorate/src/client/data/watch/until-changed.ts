/** Waits for the next change of a key or a range. */
import { hasCode } from "../../basics/errors.js";
import { link } from "../../basics/signals.js";
import { MAX_TIMER_MS } from "../../calls/calls.js";
import type { KeyRange } from "../keys.js";
import type { WatchStart } from "./watcher.js";
import type { Watches } from "./watches.js";

/**
 * Resolves when the key is deleted or written, when `timeoutMs` passes, or when the signal is aborted. A write counts because it
 * may detach the key from its lease, in which case no deletion would follow. After "unknown", the caller must read the key.
 */
export async function untilChanged(
  watches: Watches,
  keys: Uint8Array | KeyRange,
  after: WatchStart,
  signal: AbortSignal | undefined,
  timeoutMs = Number.POSITIVE_INFINITY,
): Promise<"deleted" | "unknown"> {
  const range = "rangeEnd" in keys ? keys : { key: keys, rangeEnd: new Uint8Array(0) };
  const timeout = new AbortController();
  // The watch decides whether the process stays alive.
  const cancelTimer =
    timeoutMs > MAX_TIMER_MS
      ? undefined
      : watches.clock.setTimer(Math.max(1, Math.ceil(timeoutMs)), () => timeout.abort(), { isBackground: true });
  using either = link(signal, timeout.signal);
  try {
    for await (const events of watches.follow(range, after, either.signal))
      return events.some(({ isDelete }) => isDelete) ? "deleted" : "unknown";
  } catch (error) {
    // After a long disconnection, the deletion may have been compacted.
    if (!hasCode(error, "compacted") && !hasCode(error, "aborted")) throw error;
  } finally {
    cancelTimer?.();
  }
  return "unknown";
}
