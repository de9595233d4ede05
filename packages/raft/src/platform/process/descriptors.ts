/** Detects a shortage of file descriptors. */
import { closeSync, openSync } from "node:fs";
import { devNull } from "node:os";

/** An event loop takes up to six descriptors. The rest is for files that other threads open in the meantime. */
const SPARE_DESCRIPTORS = 12;

export function lacksDescriptors(error: NodeJS.ErrnoException | null): boolean {
  return error?.code === "EMFILE" || error?.code === "ENFILE";
}

/** Whether there are enough descriptors for another event loop, without which Node.js may abort the process. */
export function hasSpareDescriptors(): boolean {
  const opened: number[] = [];
  try {
    while (opened.length < SPARE_DESCRIPTORS) opened.push(openSync(devNull, "r"));
    return true;
  } catch (error) {
    return !lacksDescriptors(error as NodeJS.ErrnoException);
  } finally {
    for (const descriptor of opened) closeSync(descriptor);
  }
}
