/** Reports the progress of an offline operation by observing its reads and writes. */
import { overriding } from "../overriding.js";
import type { Clock, Disk, DiskError, DiskFile } from "../ports.js";
import { asError } from "../task.js";

/** How far an operation has got with one file. */
export interface OfflineProgress {
  readonly activity: "reading" | "hashing" | "writing";
  readonly path: string;
  readonly bytes: number;
  /** Null if it is not known. */
  readonly totalBytes: number | null;
}

type Report = (progress: OfflineProgress) => void;

/** An error that `report` throws fails that read or write, so the operation cleans up as it does after a disk error. */
export function withProgress(disk: Disk, clock: Clock, report: Report): Disk {
  return overriding(disk, {
    open: (path, mode, done) => disk.open(path, mode, (error, file) => done(error, file && observed(file, clock, report))),
  });
}

function observed(file: DiskFile, clock: Clock, report: Report): DiskFile {
  const { path } = file;
  let size: number | null = null;
  const failureOf = (progress: OfflineProgress): DiskError | null => {
    try {
      report(progress);
      return null;
    } catch (thrown) {
      return asError(thrown) as DiskError;
    }
  };
  return overriding(file, {
    read(position, length, done) {
      const failure = failureOf({ activity: "reading", path, bytes: position, totalBytes: size });
      if (failure === null) file.read(position, length, done);
      else done(failure, null);
    },
    write(position, data, done) {
      const failure = failureOf({ activity: "writing", path, bytes: position, totalBytes: null });
      if (failure !== null) return done(failure);
      // Writes may complete synchronously. Without a turn of the event loop, the caller could not notice a signal.
      file.write(position, data, (error) => clock.setImmediate(() => done(error)));
    },
    size(done) {
      file.size((error, bytes) => {
        size = bytes;
        done(error, bytes);
      });
    },
  });
}
