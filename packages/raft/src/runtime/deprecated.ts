/**
 * Earlier names of exports of `@quorate/raft/runtime`, and internals that it exported by accident. They remain, so that programs
 * which use them keep working.
 */
import * as givenOptions from "./api/given-options.js";
import * as structuredError from "./api/structured-error.js";
import * as clusterId from "./cluster-id.js";
import * as nodeApi from "./facade/node-api.js";
import * as raftHost from "./facade/raft-host.js";
import * as finding from "./log/finding.js";
import * as backup from "./offline/backup.js";
import * as migrate from "./offline/migrate.js";
import * as recover from "./offline/recover.js";
import * as scanDirectory from "./offline/scan-directory.js";
import * as task from "./task.js";

/** @deprecated A generator, which does nothing when awaited. Use `backUpDirectory` from `@quorate/raft`. */
export const backUpDirectory = backup.backUpDirectory;
/** @deprecated A generator, which does nothing when awaited. Use `loadBackup` from `@quorate/raft`. */
export const loadBackup = migrate.loadBackup;
/** @deprecated A generator, which does nothing when awaited. Use `loadDirectory` from `@quorate/raft`. */
export const loadDirectory = migrate.loadDirectory;
/** @deprecated A generator, which does nothing when awaited. Use `recoverDirectory` from `@quorate/raft`. */
export const recoverDirectory = recover.recoverDirectory;
/** @deprecated Use `createNodeApi`. */
export const createFace = nodeApi.createNodeApi;
/** @deprecated Use `createHostApi`. */
export const createHostFace = raftHost.createHostApi;
/** @deprecated An implementation detail of the runtime. */
export const call = task.call;
/** @deprecated An implementation detail of the runtime. */
export const perform = task.perform;
/** @deprecated An implementation detail of the runtime. */
export const editDistance = givenOptions.editDistance;
/** @deprecated An implementation detail of the runtime. */
export const invalid = givenOptions.invalid;
/** @deprecated An implementation detail of the runtime. */
export const worded = structuredError.worded;
/** @deprecated An implementation detail of the runtime. */
export const hexadecimal = clusterId.hexadecimal;
/** @deprecated An implementation detail of the runtime. */
export const worstOf = finding.worstOf;
/** @deprecated An implementation detail of the runtime. */
export const lookingAt = scanDirectory.lookingAt;
