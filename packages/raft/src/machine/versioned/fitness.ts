/**
 * Decides whether code that is not older than a state was written for it. Code that was not is *unfit*, and is treated like outdated code.
 *
 * 1. Every step from the state's version to the code's must be declared, as a function or as null.
 * 2. At the state's version, the code's key paths (key-paths.ts) must equal the recorded ones. A missing key is never filled in, because
 *    `initial` may hold sample records.
 * 3. Code runs on an older state if only null steps lie between them, so that state must already have the code's new paths. If a
 *    function lies between them, migration.ts checks its result instead.
 *
 * Rules 2 and 3 need a record of the state's version. Without one, a new key cannot be told from a key that a command has deleted.
 *
 * A member that replays an old state may lack a step that its group no longer needs, so it only counts as ahead until it has
 * caught up. A sole voter fails to open instead, and waits for its replay only if the versions and paths in its log suggest that
 * it will be unfit. A host with an unfit replica creates no group of that kind, and logs neither an initial state nor key paths
 * for one, unless its code fits the record of another group of that kind.
 */
import { decoding } from "../../core/bytes.js";
import type { PathRecord } from "../../runtime/api/executor.js";
import { isPartEntry } from "../../runtime/api/versioned-data.js";
import type { VersionedDefinition } from "./definition.js";
import { decodeEffects, decodePart } from "./entries.js";
import { addedPaths, lacksPath, pathsText } from "./key-paths.js";
import { type Header, leadingRecordOf } from "./snapshot.js";

type Code = Pick<VersionedDefinition, "paths" | "versioning">;
type Stored = Readonly<Pick<Header, "record" | "version">>;

/** What depends only on the header, so that it need not be computed for each command. */
export interface Fitness extends Stored {
  /** Why rule 1 or 2 fails, or null. */
  readonly refusal: string | null;
  /** For rule 3: the paths that the state must have, and the version that adds them. */
  readonly needs: { readonly version: number; readonly paths: readonly string[] } | null;
}

export function fitnessOf(code: Code, { version, record }: Stored): Fitness {
  if (version > code.versioning.version) return { version, record, refusal: null, needs: null };
  const recorded = record?.version === version ? record.paths : null;
  return {
    version,
    record,
    refusal: missingStep(code, version) ?? (recorded === null ? null : changedPaths(code, version, recorded)),
    needs: recorded === null ? null : neededPaths(code, version, recorded),
  };
}

/** Why the code is unfit for this state, or null. Without a state, every new path counts as missing. */
export function unfitnessOn(state: object | null, { version, refusal, needs }: Fitness): string | null {
  if (refusal !== null || needs === null) return refusal;
  const missing = needs.paths.filter((path) => state === null || lacksPath(state, path));
  if (missing.length === 0) return null;
  return `version ${needs.version} adds ${pathsText(missing)}, which the state of version ${version} lacks, but migrations[${needs.version}] is null: replace null with a function that assigns every new key`;
}

export function missingStep({ versioning }: Code, stateVersion: number): string | null {
  // A classic state is converted to version 1 without a step.
  const from = Math.max(1, stateVersion);
  if (from >= versioning.oldest) return null;
  let step = from + 1;
  while (versioning.migrations.has(step) || versioning.nullSteps.has(step)) step += 1;
  return `the state has version ${from} and the code has version ${versioning.version}, but migrations lacks step ${step}: add or restore that migration, or declare \`${step}: null\` if version ${step} needs no change to the state`;
}

function changedPaths({ paths, versioning }: Code, version: number, recorded: string): string | null {
  const own = paths.get(version) ?? recorded;
  const [added, removed] = [addedPaths(recorded, own), addedPaths(own, recorded)];
  if (added.length + removed.length === 0) return null;
  const changes = [
    ...(added.length > 0 ? [`adds ${pathsText(added)}`] : []),
    ...(removed.length > 0 ? [`lacks ${pathsText(removed)}`] : []),
  ];
  const difference = `${changes.join(" and ")}, compared with the keys that the state has recorded for version ${version}`;
  if (version < versioning.version)
    return `heldInitial ${difference}: set heldInitial to the initial state of version ${version}`;
  const step = added.length > 0 ? "add a migration that assigns every new key" : `declare \`${version + 1}: null\` in migrations`;
  return `initial ${difference}: raise version to ${version + 1} and ${step}, or undo the change. Keys that are computed belong in a Map`;
}

function neededPaths({ paths, versioning }: Code, stateVersion: number, recorded: string): Fitness["needs"] {
  for (let version = stateVersion + 1; versioning.nullSteps.has(version); version += 1) {
    const added = addedPaths(recorded, paths.get(version) ?? recorded);
    if (added.length > 0) return { version, paths: added };
  }
  return null;
}

/** The version and the record after these entries, without applying them. It is a forecast, because an entry may yet be discarded. */
export function storedAfter(header: Stored, entries: Iterable<Uint8Array>): Stored {
  let { version, record } = header;
  let incoming: PathRecord | undefined;
  const take = (data: Uint8Array): void => {
    for (const step of decodeEffects(data)?.steps ?? []) {
      if (step.kind === "version") version = step.version;
      if (step.kind === "paths") record = step.record;
    }
    if (!isPartEntry(data)) return;
    const part = decodePart(data);
    if (part.isFirst) incoming = leadingRecordOf(part.bytes);
    if (part.isLast) [version, record] = [part.version, incoming ?? record];
  };
  // The log of a classic machine may hold arbitrary bytes.
  for (const data of entries) decoding(() => take(data));
  return { version, record };
}
