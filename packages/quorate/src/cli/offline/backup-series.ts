/** `quorate backup --keep`: a series of backups named `<prefix>-<time>.backup`, of which only the newest are kept. */
import { createReadStream } from "node:fs";
import { lstat, readdir, stat, unlink } from "node:fs/promises";
import { basename, dirname, join } from "node:path";
import { hexadecimal } from "@quorate/raft/internal";
import { type BackupHead, BackupReader } from "@quorate/raft/internal/node";
import { CommandFailure } from "../failure.js";

const SUFFIX = /-\d{8}T\d{6}\.\d{3}Z\.backup$/;
/** Up to 0.9.0, temporary files had no number. */
const TEMPORARY = /(\.[\da-f]{8})?\.part$/;
/**
 * A file's writer may be on another machine, so only its age shows that it is abandoned. A backup gives up after a minute without
 * data. The rest is a margin for slow volumes, paused processes and wrong clocks.
 */
const ABANDONED_MS = 24 * 3_600_000;

const seriesOf = (name: string): string | null => (SUFFIX.test(name) ? name.replace(SUFFIX, "") : null);

/**
 * The names sort by time. If the prefix is a directory, such as a mounted volume, the series belongs in it and not beside it.
 * Not every backup records its group, so only the name keeps one group's backups from displacing another's.
 */
export async function nextInSeries(prefix: string, group?: string): Promise<string> {
  const isDirectory = prefix.endsWith("/") || (await stat(prefix).catch(() => null))?.isDirectory() === true;
  const series = (isDirectory ? join(prefix, "quorate") : prefix) + (group === undefined ? "" : `-${encodeURIComponent(group)}`);
  return `${series}-${new Date().toISOString().replaceAll(/[-:]/g, "")}.backup`;
}

/**
 * Deletes the temporary files that killed runs have left for the name `next`, or for its whole series, and resolves with them. It
 * warns of files that are too young to delete, and never rejects.
 */
export async function deleteAbandoned(next: string, isSeries: boolean, warn: (message: string) => void): Promise<string[]> {
  const folder = dirname(next);
  const targetOf = (name: string): string | null => (isSeries ? seriesOf(name) : name);
  const deleted: string[] = [];
  // If the folder is unusable, the backup itself reports why.
  for (const name of await readdir(folder).catch(() => [])) {
    if (!TEMPORARY.test(name) || targetOf(name.replace(TEMPORARY, "")) !== targetOf(basename(next))) continue;
    const file = join(folder, name);
    try {
      const stats = await lstat(file);
      if (!stats.isFile()) continue;
      if (Date.now() - stats.mtimeMs < ABANDONED_MS) {
        warn(`the temporary file ${file} is less than 24 hours old, and was kept: delete it unless another backup is running`);
        continue;
      }
      await unlink(file);
      deleted.push(file);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== "ENOENT") warn(`the temporary file ${file} cannot be deleted (${code}): check its owner and permissions`);
    }
  }
  return deleted;
}

/** Deletes the predecessors of a verified backup, except for the newest `keep - 1`. Resolves with the deleted files. */
export async function deleteOlder(newest: string, head: BackupHead, keep: number): Promise<string[]> {
  const [folder, newestName] = [dirname(newest), basename(newest)];
  const older = (await readdir(folder, { withFileTypes: true }))
    .filter((entry) => entry.isFile() && seriesOf(entry.name) === seriesOf(newestName) && entry.name < newestName)
    .map(({ name }) => join(folder, name))
    .sort();
  const expired = (await ofSameStore(older.reverse(), head)).slice(keep - 1).reverse();
  for (const file of expired)
    await unlink(file).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== "ENOENT") throw new CommandFailure(`${newest} is intact, but ${file} cannot be deleted (${error.code})`);
    });
  return expired;
}

/**
 * Selects the backups of the same store from files that are sorted newest first.
 *
 * The cluster ID is derived from the members' names, so a store that has lost its directories and started empty has the same one.
 * Its backups must not displace those of the lost data. The incarnation tells two directories of one member apart. The backups of
 * other members count only until a changed incarnation, or a term that went backwards, shows that the store may have been recreated.
 */
async function ofSameStore(files: readonly string[], current: BackupHead): Promise<string[]> {
  const incarnations = new Map([[current.name, current.incarnation]]);
  const selected: string[] = [];
  let isContinuous = true;
  for (const file of files) {
    const old = await readHead(file);
    if (old === null || hexadecimal(old.clusterId) !== hexadecimal(current.clusterId)) continue;
    if (!incarnations.has(old.name)) incarnations.set(old.name, old.incarnation);
    const isSameDirectory = incarnations.get(old.name) === old.incarnation;
    isContinuous &&= isSameDirectory && old.term <= current.term;
    if (old.name === current.name ? isSameDirectory : isContinuous) selected.push(file);
  }
  return selected;
}

/** Reads only the start of the file. Resolves with null if it is unreadable or not a backup. */
export async function readHead(file: string): Promise<BackupHead | null> {
  const reader = new BackupReader();
  try {
    for await (const chunk of createReadStream(file, { highWaterMark: 1024 }) as AsyncIterable<Buffer>) {
      reader.push(chunk);
      if (reader.head !== null) break;
    }
  } catch {
    // The header is all that counts, and it is null unless it was intact.
  }
  return reader.head;
}
