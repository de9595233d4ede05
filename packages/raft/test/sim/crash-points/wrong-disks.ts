/**
 * Disk wrappers that imitate buggy builds by skipping or delaying an operation. The crash-point tests must catch each of them.
 */
import type { Disk, DiskCallback, DiskFile } from "../../../src/runtime/ports.js";

type Wrap = (disk: Disk) => Disk;

function withFiles(disk: Disk, file: (file: DiskFile) => DiskFile): Disk {
  return {
    ...disk,
    open: (path, mode, done) => disk.open(path, mode, (error, opened) => done(error, opened === null ? null : file(opened))),
  };
}

/** The bug affects only one folder: "" has the identity, and "log" and "snapshots" the rest. */
const isIn = (folder: string, path: string): boolean => (folder === "" ? !path.includes("/") : path.startsWith(`${folder}/`));

/** Takes as long as an operation, and does nothing. */
const nothing =
  (file: DiskFile) =>
  (done: DiskCallback): void =>
    file.size((error) => done(error));

/** Never syncs files that have no final name yet, as if they were renamed too early. */
export const namesBeforeItSyncs =
  (folder: string): Wrap =>
  (disk) => {
    const isNamed = new Set<DiskFile>();
    const open: { path: string; file: DiskFile }[] = [];
    const wrapped = withFiles(disk, (file) => {
      if (!isIn(folder, file.path) || !file.path.endsWith(".tmp")) return file;
      open.push({ path: file.path, file });
      return { ...file, sync: (done) => (isNamed.has(file) ? file.sync(done) : nothing(file)(done)) };
    });
    return {
      ...wrapped,
      rename: (from, to, done) => {
        for (const { path, file } of open.filter((each) => each.path === from)) if (path === from) isNamed.add(file);
        disk.rename(from, to, done);
      },
    };
  };

/** Never syncs batches. Segments are created correctly. */
export const doesNotSyncBatches: Wrap = (disk) => {
  const named = new Set<DiskFile>();
  let unnamed: DiskFile[] = [];
  const wrapped = withFiles(disk, (file) => {
    unnamed.push(file);
    return { ...file, sync: (done) => (named.has(file) ? nothing(file)(done) : file.sync(done)) };
  });
  return {
    ...wrapped,
    rename: (from, to, done) => {
      if (to.endsWith(".segment")) for (const file of unnamed) named.add(file);
      unnamed = [];
      disk.rename(from, to, done);
    },
  };
};

export const doesNotSyncFolder =
  (folder: string): Wrap =>
  (disk) => ({
    ...disk,
    syncDirectory: (path, done) => (path === folder ? disk.list(path, (error) => done(error)) : disk.syncDirectory(path, done)),
  });

/** Reports a sync at once and does it afterwards. Other requests wait meanwhile. */
export const answersBeforeItSyncs: Wrap = (disk) =>
  withFiles(disk, (file) => {
    let busy = false;
    let waiting: (() => void)[] = [];
    const whenIdle = (body: () => void): void => {
      if (busy) waiting.push(body);
      else body();
    };
    const sync = (done: DiskCallback): void => {
      busy = true;
      file.sync(() => {
        busy = false;
        const next = waiting;
        waiting = [];
        for (const body of next) whenIdle(body);
      });
      done(null);
    };
    return {
      ...file,
      write: (position, data, done) => {
        const copy = data.slice();
        whenIdle(() => file.write(position, copy, done));
      },
      sync: (done) => whenIdle(() => sync(done)),
      close: (done) => whenIdle(() => file.close(done)),
    };
  });
