/** Detects a shortage of file descriptors. */
import { closeSync, openSync, readdirSync, readFileSync } from "node:fs";
import { devNull } from "node:os";

/** An event loop takes up to six descriptors. The rest is for files that other threads open in the meantime. */
const SPARE_DESCRIPTORS = 12;

export function lacksDescriptors(error: NodeJS.ErrnoException | null): boolean {
  return error?.code === "EMFILE" || error?.code === "ENFILE";
}

/** Whether there are enough descriptors for another event loop, without which Node.js may abort the process. */
export function hasSpareDescriptors(): boolean {
  return canOpen(SPARE_DESCRIPTORS);
}

/**
 * Whether the process could open `count` more descriptors. On Linux, this counts them instead of opening them, which near the limit
 * would make the calls of other threads fail.
 */
export function hasFreeDescriptors(count: number): boolean {
  try {
    const limit = numberIn("/proc/self/limits", /^Max open files +(\d+)/m);
    // The size of the descriptor table bounds their number, and is much cheaper than listing them.
    const tableSize = numberIn("/proc/self/status", /^FDSize:\s+(\d+)/m);
    if (limit === null || tableSize === null) return canOpen(count);
    if (limit - tableSize >= count) return true;
    // The listing includes the descriptor through which it is read, and any above the limit, which take no slot.
    const used = readdirSync("/proc/self/fd").filter((name) => Number(name) < limit).length - 1;
    return limit - used >= count;
  } catch (error) {
    return !lacksDescriptors(error as NodeJS.ErrnoException) && canOpen(count);
  }
}

function numberIn(path: string, pattern: RegExp): number | null {
  const digits = pattern.exec(readFileSync(path, "latin1"))?.[1];
  return digits === undefined ? null : Number(digits);
}

function canOpen(count: number): boolean {
  const opened: number[] = [];
  try {
    while (opened.length < count) opened.push(openSync(devNull, "r"));
    return true;
  } catch (error) {
    return !lacksDescriptors(error as NodeJS.ErrnoException);
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
