/** Internals that `@quorate/raft/core` exported by accident. They remain, so that programs which use them keep working. */
import * as transfer from "./election/transfer.js";
import * as errors from "./error-message.js";
import * as event from "./event.js";
import * as handlers from "./handlers.js";
import * as invariants from "./invariants.js";
import * as configuration from "./membership/configuration.js";
import * as quorum from "./membership/quorum.js";
import * as message from "./message.js";
import * as log from "./replication/log.js";
import * as types from "./types.js";
import * as utf8 from "./utf8.js";

/** @deprecated Use `Raft.transferring`. */
export const isTransferring = transfer.isTransferring;
/** @deprecated Read the log through `Raft.entryAt` and `Raft.termAt`. */
export const RaftLog = log.RaftLog;
/** @deprecated Read the log through `Raft.entryAt` and `Raft.termAt`. */
export type RaftLog = log.RaftLog;
/** @deprecated Use `Raft.receive`. */
export const TABLE: typeof handlers.TABLE = handlers.TABLE;
/** @deprecated Use `new Uint8Array(0)`. */
export const EMPTY_BYTES = types.EMPTY_BYTES;
/** @deprecated Use `TextEncoder`. */
export const encodeUtf8Lossy = utf8.encodeUtf8Lossy;
/** @deprecated Use `TextDecoder` with `fatal: true`. */
export const decodeUtf8 = utf8.decodeUtf8;
/** @deprecated An implementation detail of the core. */
export const errorMessage = errors.errorMessage;
/** @deprecated An implementation detail of the core. */
export const invariant: typeof invariants.invariant = invariants.invariant;
/** @deprecated An implementation detail of the core. */
export const STEP_DOWN = event.STEP_DOWN;
/** @deprecated An implementation detail of the core. */
export const isSameContent = message.isSameContent;
/** @deprecated An implementation detail of the core. */
export const UNHEARD = configuration.UNHEARD;
/** @deprecated An implementation detail of the core. */
export const isPlaceholder = configuration.isPlaceholder;
/** @deprecated An implementation detail of the core. */
export const isSoleVoter = quorum.isSoleVoter;
/** @deprecated An implementation detail of the core. */
export const majority = quorum.majority;
/** @deprecated An implementation detail of the core. */
export const quorumValue = quorum.quorumValue;
/** @deprecated An implementation detail of the core. */
export const replicationTargets = quorum.replicationTargets;
/** @deprecated An implementation detail of the core. */
export const voteOutcome = quorum.voteOutcome;
