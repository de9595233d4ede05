/**
 * The long streams of a host's groups, such as snapshots that are written, verified or loaded, run in *background* passes of their own.
 * Together they get one slice of each turn of the event loop, which is therefore no longer for many groups than for one.
 */
import { overriding } from "../overriding.js";
import type { Clock, Disk, DiskFile } from "../ports.js";

export type Background = Pick<Clock, "setImmediate">;

/** Smaller reads are of headers, and of the snapshots of small groups. */
const MIN_STREAM_BYTES = 256 * 1024;

/** The reads of all streams can complete in one turn, and processing their bytes takes milliseconds each. */
export function readingInBackground(disk: Disk, background: Background): Disk {
  const paced = (file: DiskFile): DiskFile =>
    overriding(file, {
      read(position, length, done, space) {
        const later: typeof done = (...result) => background.setImmediate(() => done(...result));
        file.read(position, length, length < MIN_STREAM_BYTES ? done : later, space);
      },
    });
  return overriding(disk, {
    open: (path, mode, done) => disk.open(path, mode, (error, file) => done(error, file && mode === "read" ? paced(file) : file)),
  });
}
