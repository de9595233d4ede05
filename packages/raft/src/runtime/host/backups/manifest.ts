/**
 * The backup of a whole cluster is a directory with a backup file for each group, and `manifest.json`, which is written last. Files are
 * numbered, so a group's name never becomes a path. The manifest's checksum covers its values and not its layout, and identifies the
 * backup.
 */
import { decodeUtf8, encodeUtf8Lossy } from "../../../core/utf8.js";
import { shown } from "../../api/given-options.js";
import { Refusal } from "../../api/refusal.js";
import { hexadecimal } from "../../cluster-id.js";
import { hash128 } from "../../hash128.js";
import { ifThere, listFolder, readWhole } from "../../log/read.js";
import { type Disk, DiskError } from "../../ports.js";
import { readBackup } from "../../process/backup-io.js";
import { asError, type Task, together } from "../../task.js";
import { groupsText } from "../common/host-view.js";
import { nameOfObject, objectNamed } from "../list/object-names.js";
import { parseShardName, shardIndexOf, shardName } from "../list/shards.js";

export const MANIFEST = "manifest.json";
const PRODUCT = "quorate cluster backup";
const FORMAT = 1;
/** The format of a consistent cut. Any other backup keeps format 1, so that release 0.14.0 can restore it. */
const CUT_FORMAT = 2;
/** In `missing`, it stands for the cut that a backup has failed to take. */
export const NO_CUT = "#cut";
/** Enough for the most groups that a cluster can have, with the longest names. */
const MAX_BYTES = 256 * 1024 * 1024;
const MAX_READS = 8;
/** Follows the number of the run, in the name of a manifest that is not published yet. */
export const DRAFT = "manifest.part";
/** The number of the run, and that of the file. */
export const GROUP_FILE = /^[0-9a-f]{8}-\d{6,}\.backup$/;

export interface SavedGroup {
  readonly name: string;
  readonly kind: string | null;
  /** The names of its voters, if a program has chosen them. */
  readonly members: readonly string[] | null;
  readonly file: string;
  readonly bytes: number;
  readonly checksum: number;
}

/** A group that a backup or a restore could not handle. */
export interface GroupFailure {
  readonly name: string;
  readonly reason: string;
}

export interface Manifest {
  /** The ID of the source cluster. */
  readonly cluster: string;
  readonly takenAt: string;
  /** Whether the versioned groups were saved as a consistent cut (cut.ts). */
  readonly consistent: boolean;
  readonly groups: readonly SavedGroup[];
  /** The groups that the latest run could not save. `groups` may have an older copy, from an earlier run or a stale replica. */
  readonly missing: readonly GroupFailure[];
}

export interface StoredManifest extends Manifest {
  readonly checksum: string;
}

/** How far a backup or a restore of all groups has got. */
export interface BackupProgress {
  /** A backup only saves. A restore verifies all files, restores the groups, and waits for them to start. */
  readonly activity: "saving" | "verifying" | "restoring" | "starting";
  readonly groups: number;
  /** The groups for which this activity has ended successfully. */
  readonly done: number;
  /** The bytes that it has copied so far. */
  readonly bytes: number;
}

function checksumOf({ cluster, takenAt, consistent, groups, missing }: Manifest): string {
  const saved = groups.map(({ name, kind, members, file, bytes, checksum }) => [name, kind, members, file, bytes, checksum]);
  const values = [cluster, takenAt, saved, missing.map(({ name, reason }) => [name, reason]), ...(consistent ? [true] : [])];
  return hexadecimal(hash128(encodeUtf8Lossy(JSON.stringify(values))));
}

/** Each group has a line, so that a search for its name shows its file. */
export function encodeManifest(manifest: Manifest): Uint8Array {
  const { cluster, takenAt, groups, missing } = manifest;
  const format = manifest.consistent ? CUT_FORMAT : FORMAT;
  const head = JSON.stringify({ product: PRODUCT, format, checksum: checksumOf(manifest), cluster, takenAt });
  const lines = (items: readonly object[]): string => items.map((item) => `\n${JSON.stringify(item)}`).join(",");
  return encodeUtf8Lossy(`${head.slice(0, -1)},\n"missing":[${lines(missing)}],\n"groups":[${lines(groups)}]}\n`);
}

/**
 * Returns null if the directory has no manifest, or does not exist. Without hard links, an empty file reserves the manifest's name
 * (../../log/new-file.ts). The draft tells such a file, which a crash has left behind, from a manifest that was truncated.
 */
export function* findManifest(disk: Disk): Task<StoredManifest | null> {
  const bytes = yield* ifThere(readWhole(disk, MANIFEST, MAX_BYTES));
  if (bytes === null) return null;
  if (bytes.length === 0 && (yield* listFolder(disk, "")).some((name) => name.endsWith(DRAFT))) return null;
  const refusal = (problem: string): Refusal => new Refusal(`${disk.location}/${MANIFEST} ${problem}. Nothing was changed`);
  const damaged = "is damaged, or was edited: copy it again, or use another backup";
  let parsed: StoredManifest & { readonly product?: unknown; readonly format?: unknown };
  try {
    parsed = { ...(JSON.parse(decodeUtf8(bytes)?.trimStart() ?? "") as StoredManifest) };
  } catch {
    throw refusal(`is not JSON in UTF-8, so it ${damaged}`);
  }
  if (parsed.product !== PRODUCT) throw refusal("is not the manifest of a Quorate backup: check the path");
  if (parsed.format !== FORMAT && parsed.format !== CUT_FORMAT)
    throw refusal(
      `does not have format ${FORMAT} or ${CUT_FORMAT}, which this version supports: use the version that wrote it, or a newer one`,
    );
  parsed = { ...parsed, consistent: parsed.format === CUT_FORMAT };
  if (!isWellFormed(parsed) || parsed.checksum !== checksumOf(parsed)) throw refusal(damaged);
  return parsed;
}

/** The checksum only detects accidents, so this also keeps every file inside the directory. */
function isWellFormed({ cluster, takenAt, groups, missing }: Manifest): boolean {
  const isText = (value: unknown): value is string => typeof value === "string";
  const isListOf = <T>(list: readonly T[], holds: (item: T) => boolean): boolean =>
    Array.isArray(list) && list.every((item: T) => item !== null && holds(item));
  const isSaved = ({ name, kind, members, file }: SavedGroup): boolean =>
    isText(name) &&
    (kind === null || isText(kind)) &&
    (members === null || isListOf(members, isText)) &&
    isText(file) &&
    GROUP_FILE.test(file);
  return (
    [cluster, takenAt].every(isText) &&
    isListOf(groups, isSaved) &&
    new Set(groups.map(({ name }) => name)).size === groups.length &&
    isListOf(missing, ({ name, reason }) => isText(name) && isText(reason))
  );
}

export function* readManifest(disk: Disk): Task<StoredManifest> {
  let manifest: StoredManifest | null;
  try {
    manifest = yield* findManifest(disk);
  } catch (error) {
    if (!(error instanceof DiskError) || error.code !== "ENOTDIR") throw error;
    throw new Refusal(
      `${disk.location} is a file, not the directory of a cluster's backup: to restore one group, use restoreGroup`,
    );
  }
  if (manifest !== null) return manifest;
  const isUnfinished = (yield* listFolder(disk, "")).some((name) => GROUP_FILE.test(name));
  const cause = isUnfinished
    ? "the backup has not finished: repeat it, or use another one"
    : "it is not a backup: check the path";
  throw new Refusal(`${disk.location} has no ${MANIFEST}, so ${cause}. Nothing was changed`);
}

/** The result finds the shard among `groups` that would have the object with a given full name. */
export function shardFinder<Group extends { readonly name: string }>(
  groups: readonly Group[],
): (name: string) => Group | undefined {
  const byName = new Map(groups.map((each) => [each.name, each]));
  const counts = new Map(groups.flatMap(({ name }) => parseShardName(name) ?? []).map(({ kind, count }) => [kind, count]));
  return (name) => {
    const object = objectNamed(name);
    const count = counts.get(object?.kind ?? "");
    if (object === null || count === undefined) return undefined;
    return byName.get(shardName({ kind: object.kind, index: shardIndexOf(nameOfObject(object), count), count }));
  };
}

/** Returns the group of this name, or else the shard of this object. Throws a Refusal unless its file is intact and up to date. */
export function* findInBackup(disk: Disk, wanted: string): Task<SavedGroup> {
  const { groups, missing } = yield* readManifest(disk);
  const all = [...groups, ...missing];
  const name = (all.find((each) => each.name === wanted) ?? shardFinder(all)(wanted))?.name ?? wanted;
  const saved = groups.find((group) => group.name === name);
  const failure = missing.find((group) => group.name === name)?.reason;
  if (saved === undefined)
    throw new Refusal(
      `the backup in ${disk.location} has no group ${shown(name)}: ${failure ?? "check the name in its manifest.json"}`,
    );
  if (failure !== undefined)
    throw new Refusal(
      `the backup has only an older copy of ${shown(name)} (${failure}): to restore that copy, pass the file ${disk.location}/${saved.file}`,
    );
  yield* verifyGroup(disk, saved);
  return saved;
}

/** Throws a Refusal unless the group's file is intact, and is the one that the manifest describes. */
function* verifyGroup(disk: Disk, { file, bytes, checksum, kind }: SavedGroup): Task<void> {
  const found = yield* ifThere(readBackup(disk, file));
  if (found === null) throw new Refusal(`${disk.location}/${file} is missing`);
  if (found.bytes !== bytes || found.checksum !== checksum || (found.head.kind ?? null) !== kind)
    throw new Refusal(`${disk.location}/${file} belongs to another group or backup`);
}

/** Returns the groups that the backup lacks, or whose files are not intact. An error of `report` ends the check. */
export function* verifyGroups(
  disk: Disk,
  { groups, missing }: Manifest,
  report: (progress: BackupProgress) => void,
): Task<readonly GroupFailure[]> {
  const names = new Set(groups.map(({ name }) => name));
  const failures = missing.map(({ name, reason }) => ({
    name,
    reason: name === NO_CUT ? reason : `${names.has(name) ? "only an older copy was saved" : "it was not saved"}: ${reason}`,
  }));
  let [done, bytes] = [0, 0];
  const verify = function* (group: SavedGroup): Task<void> {
    report({ activity: "verifying", groups: groups.length, done, bytes });
    try {
      yield* verifyGroup(disk, group);
      [done, bytes] = [done + 1, bytes + group.bytes];
    } catch (error) {
      failures.push({ name: group.name, reason: asError(error).message });
    }
  };
  yield* together(
    groups.map((group) => () => verify(group)),
    MAX_READS,
  );
  return failures;
}

/** Continues a sentence whose subject is an incomplete backup. */
export function shortfallText(failures: readonly GroupFailure[]): string {
  const [groups, cut] = [failures.filter(({ name }) => name !== NO_CUT), failures.find(({ name }) => name === NO_CUT)];
  const lacks = groups.length === 0 ? [] : [`lacks ${failuresText(groups)}`];
  return [...lacks, ...(cut === undefined ? [] : [`is not a consistent cut (${cut.reason})`])].join(", and ");
}

/** Names the first few groups, and gives the first reason. */
export function failuresText(failures: readonly GroupFailure[]): string {
  const [first] = failures;
  const subject = failures.length === 1 ? "" : `${JSON.stringify(first?.name)}: `;
  return `${groupsText(failures.map(({ name }) => name))} (${subject}${first?.reason})`;
}
