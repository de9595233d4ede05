/**
 * The key-value store as a replicated state machine. It applies commands from the log (commands.ts), returns results
 * (results.ts), and can freeze its state for a snapshot (snapshot/writer.ts). The same commands produce the same state and
 * results on every member. An invalid command returns an error and changes nothing.
 *
 * Reads do not go through the log: they use the current state, and the caller must ensure that it is recent enough. A
 * linearizable read first waits until the machine has applied everything that was committed when the read was requested.
 */
import type { CommittedEntry, StateMachine } from "@quorate/raft/runtime";
import { withChecksums } from "@quorate/raft/runtime";
import { COMPACTED, FUTURE_REVISION, malformed, RESPONSE_TOO_LARGE, type StoreFault } from "../protocol/faults.js";
import {
  checkDeleteRangeRequest,
  checkPutRequest,
  checkRangeRequest,
  checkTxnRequest,
  HIGHEST_MAX_TXN_OPS,
  isReadOnly,
  MAX_TXN_OPS,
} from "../protocol/kv/checks.js";
import type { PutRequest, RangeRequest, TxnRequest } from "../protocol/kv/messages.js";
import {
  decodeCompactionRequest,
  decodeDeleteRangeRequest,
  decodePutRequest,
  decodeTxnRequest,
} from "../protocol/kv/request-codec.js";
import { writeHeader } from "../protocol/kv/response-codec.js";
import { ProtobufError, WireWriter, WriterFullError } from "../protocol/wire-format.js";
import { admitCommand } from "./auth/admission.js";
import { applyAuthChange } from "./auth/changes.js";
import type { AuthData } from "./auth/data.js";
import { decodeAuthRecord } from "./auth/records.js";
import { isEmptyAuthData, loadAuthData } from "./auth/snapshot.js";
import type { AuthState } from "./auth/state.js";
import type { Alarm } from "./cluster/alarms.js";
import { type Announcement, decodeRaisedVersion, FeatureVersion } from "./cluster/feature-version.js";
import { decodeStartRevision } from "./cluster/start-revision.js";
import { ClusterState } from "./cluster/state.js";
import { requiredVersion } from "./command-table.js";
import { CommandKind, decodeAttributes, type MemberAttributes } from "./commands.js";
import { applyingLeaseExpire, applyingLeaseRevoke, applyLeaseGrant, applyLeaseRenew } from "./leases/commands.js";
import type { LeaseTable } from "./leases/table.js";
import { MAX_BUMPED_REVISION } from "./max-revision.js";
import type { OperationCounts } from "./mvcc/counts.js";
import { type HistoryHash, hashingHistory } from "./mvcc/history-hash.js";
import { MvccStore } from "./mvcc/mvcc.js";
import { type Outcome, writingOutcome } from "./mvcc/outcome.js";
import { estimateBytes, selectingRange, writingSelection } from "./mvcc/range.js";
import { type RangeChunk, readChunk } from "./mvcc/range-chunk.js";
import { checkPut, createBudget, deletingRange, executePut, executingTxn, type LeaseExists } from "./mvcc/txn.js";
import { beginDone, encodeFault, headerOf, type ResponseOrigin } from "./results.js";
import { SnapshotReader } from "./snapshot/reader.js";
import { freeze, SnapshotError, snapshotChunks } from "./snapshot/writer.js";
import { inOneGo, type Steps } from "./steps.js";
import type { HistoryObserver } from "./watch/history.js";

/** A batch yields after this many bytes of long commands, which is at most a few milliseconds of work. */
const STEP_TXN_BYTES = 1 << 18;

/** If compactions keep invalidating a read between its steps, the last of these attempts runs without yielding. */
const MAX_ATTEMPTS = 3;

/** Unless noted otherwise, these options affect how the log is applied, so they must be the same on every member. */
export interface KvMachineOptions {
  /**
   * Local to this member: the node fails if its data needs more memory than this. The quota normally keeps the data far below the
   * limit. If the quota is missing or too large, the operating system would otherwise kill the process without an explanation.
   * Default: no limit.
   */
  readonly maxMemoryBytes?: number;
  /** The maximum number of operations in a write transaction before feature version 4; see protocol/kv/checks.ts. Default 128. */
  readonly maxTxnOps?: number;
  /** The maximum size of a response. A larger one fails with RESPONSE_TOO_LARGE. Default 1 GiB. */
  readonly maxResponseBytes?: number;
  /** Local to this member: notified after writes, which it then reads from the history. */
  readonly observer?: HistoryObserver;
  /** Local to this member: called after every batch and after a restore, before `observer`. */
  readonly onAuthState?: (auth: AuthState) => void;
  /** Local to this member: called after every batch and after a restore, even if no key has changed. */
  readonly onChange?: () => void;
  /** Called before each batch of commands. */
  readonly onApply?: () => void;
  /** The store adds its operations to these. */
  readonly counts?: OperationCounts;
}

export class KvMachine implements StateMachine {
  /** Dropping a store would free nothing: its data is outside the heap, and watches read it until the next one is complete. */
  readonly keepDuringRestore = true;
  private readonly store: MvccStore;
  private readonly cluster: ClusterState;
  private readonly maxMemoryBytes: number;
  private readonly maxTxnOps: number;
  private readonly maxResponseBytes: number;
  private readonly observer: HistoryObserver | null;
  private readonly onAuthState: KvMachineOptions["onAuthState"];
  private readonly onChange: KvMachineOptions["onChange"];
  private readonly onApply: KvMachineOptions["onApply"];
  private readonly leaseExists: LeaseExists = (id) => this.store.leases.get(id) !== undefined;
  private used = false;
  private reader: SnapshotReader | null = null;

  constructor(options: KvMachineOptions = {}) {
    this.store = new MvccStore(options.counts);
    this.cluster = new ClusterState(this.store.leases);
    this.maxMemoryBytes = options.maxMemoryBytes ?? Number.POSITIVE_INFINITY;
    this.maxTxnOps = options.maxTxnOps ?? MAX_TXN_OPS;
    this.maxResponseBytes = options.maxResponseBytes ?? 2 ** 30;
    this.observer = options.observer ?? null;
    this.onAuthState = options.onAuthState;
    this.onChange = options.onChange;
    this.onApply = options.onApply;
  }

  /** The revision of the last write; 1 before the first. */
  get currentRevision(): number {
    return this.store.currentRevision;
  }

  /** The oldest revision that can be read. -1 if nothing was ever compacted. */
  get compactedRevision(): number {
    return this.store.compactedRevision;
  }

  /** The name and client URLs that each member has published, by member id. May include former members. */
  get members(): ReadonlyMap<bigint, MemberAttributes> {
    return this.cluster.view.members;
  }

  /** The active alarms, oldest first. */
  get alarms(): readonly Alarm[] {
    return this.cluster.view.alarms;
  }

  /** The feature version that the cluster uses. */
  get featureVersion(): number {
    return this.cluster.featureVersion;
  }

  /** The feature version that each member supports, by member id. May include former members. */
  get announcements(): ReadonlyMap<bigint, Announcement> {
    return this.cluster.view.announcements;
  }

  /** Users and roles. Callers must not modify them. */
  get auth(): AuthState {
    return this.cluster.auth;
  }

  get logBarrier(): number {
    return this.cluster.logBarrier;
  }

  /** The lease table. Callers must not modify it. */
  get leases(): LeaseTable {
    return this.store.leases;
  }

  /** For conversions to and from etcd's snapshot format. Only an offline machine may be modified through it. */
  get mvcc(): MvccStore {
    return this.store;
  }

  /** The revision to compact to in order to keep the newest `bytes` of history. */
  revisionBefore(bytes: number): number {
    return this.store.revisionBefore(bytes);
  }

  /** The memory that keys and versions take, including compacted data that is not freed yet. The quota applies to it. */
  get sizeInBytes(): number {
    return this.store.sizeInBytes;
  }

  /** The part of `sizeInBytes` that is in use. */
  get sizeInUseInBytes(): number {
    return this.store.sizeInUseInBytes;
  }

  /** Whether memory is still to be freed after a compaction. */
  get sweeping(): boolean {
    return this.store.sweeper.busy;
  }

  /** Frees memory for a few tenths of a millisecond. `apply` does enough to keep up; an idle host may do more. */
  sweep(): void {
    this.store.sweeper.step();
  }

  /** Makes `sweep` also rewrite the mostly live slabs that it normally skips. */
  sweepThoroughly(): void {
    this.store.sweeper.startThorough();
  }

  /**
   * Raises the revision by `amount` and compacts everything before it. Keys keep their revisions. Called directly, this bypasses
   * the log, so it is only for the offline copy from which a new cluster starts, never for the store of a running member.
   */
  bumpRevision(amount: number): void {
    const revision = this.store.currentRevision + amount;
    if (!Number.isSafeInteger(amount) || amount < 1 || revision > MAX_BUMPED_REVISION)
      throw new RangeError(`revision ${this.store.currentRevision} can't be bumped by ${amount}`);
    this.store.currentRevision = revision;
    this.store.compact(revision);
  }

  /**
   * Replaces all users and roles. Like `bumpRevision`, this is only for an offline copy. Throws a RangeError if the data is invalid
   * or exceeds a limit.
   */
  importAuth(data: AuthData): void {
    if (!isEmptyAuthData(data)) this.cluster.raise(FeatureVersion.auth);
    loadAuthData(this.auth, data);
  }

  /** Several members propose a start revision at about the same time, and only the first takes effect. */
  private startAt(revision: number): void {
    if (this.store.currentRevision === 1 && revision > 1) this.bumpRevision(Math.min(revision, MAX_BUMPED_REVISION) - 1);
  }

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return inOneGo(this.applyInSteps(entries));
  }

  /** Applies a batch, yielding during long commands. Most batches take one step. */
  *applyInSteps(entries: readonly CommittedEntry[]): Steps<readonly Uint8Array[]> {
    this.used = true;
    this.checkMemory();
    this.onApply?.();
    const results: Uint8Array[] = [];
    const revisions: number[] = [];
    let bytes = 0;
    for (const { data: logged, index } of entries) {
      const data = this.cluster.auth.isAvailable ? admitCommand(this.cluster.auth, logged) : logged;
      if (!(data instanceof Uint8Array)) {
        results.push("code" in data ? encodeFault(data) : this.applyPut(data));
      } else if (requiredVersion(data) > this.cluster.raisedVersion) {
        // Every member rejects it, including older builds, to which the command really is unknown.
        results.push(unknownCommand(data));
      } else {
        try {
          const result = this.applyCommand(data, index);
          if (result instanceof Uint8Array) {
            results.push(result);
          } else {
            if (bytes > STEP_TXN_BYTES) {
              yield;
              bytes = 0;
            }
            bytes += data.length;
            results.push(yield* result);
          }
        } catch (error) {
          // Everything is decoded before anything is changed.
          if (!(error instanceof ProtobufError)) throw error;
          results.push(encodeFault(malformed(error.message)));
        }
      }
      this.store.checkCommitted();
      revisions.push(this.store.currentRevision);
    }
    yield* this.store.sweeper.keepUp();
    this.onAuthState?.(this.cluster.auth);
    this.observer?.changed(this.store);
    this.onChange?.();
    // Results may differ between builds, for example in the wording of an error, but revisions must not.
    return withChecksums(results, revisions);
  }

  snapshot(): Iterable<Uint8Array> {
    this.store.checkCommitted();
    return snapshotChunks(freeze(this.store, this.cluster));
  }

  /** Throws a SnapshotError if the chunks are not a snapshot of this store. The instance can't be used then. */
  restore(chunk: Uint8Array, last: boolean): void {
    if (this.reader === null) {
      if (this.used) throw new SnapshotError("a snapshot is restored into a fresh store only");
      this.used = true;
      this.reader = new SnapshotReader(this.store, this.cluster);
    }
    this.reader.feed(chunk, last);
    this.checkMemory();
    if (!last) return;
    this.reader = null;
    this.onAuthState?.(this.cluster.auth);
    this.observer?.changed(this.store);
    this.onChange?.();
  }

  /**
   * Encodes the response to a range request, including its header, as consecutive chunks. Commands may be applied between the
   * steps. The response reflects the state at the first step. If that revision is compacted before the last step, a read of the
   * latest state restarts at a newer revision.
   */
  *rangeResponseInSteps(request: RangeRequest, origin: ResponseOrigin): Steps<readonly Uint8Array[] | StoreFault> {
    const fault = checkRangeRequest(request);
    if (fault !== null) return fault;
    for (let attempt = 1; attempt < MAX_ATTEMPTS; attempt += 1) {
      const response = yield* this.readingRange(request, origin);
      if (response !== COMPACTED || request.revision > 0) return response;
    }
    return inOneGo(this.readingRange(request, origin));
  }

  /** One chunk of a RangeStream. */
  rangeChunk(request: RangeRequest): RangeChunk | StoreFault {
    return readChunk(this.store, request);
  }

  private *readingRange(request: RangeRequest, origin: ResponseOrigin): Steps<readonly Uint8Array[] | StoreFault> {
    const { store } = this;
    const selection = yield* selectingRange(store, request, store.currentRevision);
    if ("code" in selection) return selection;
    const writer = new WireWriter(48 + estimateBytes(store, selection), this.maxResponseBytes);
    try {
      writeHeader(writer, headerOf(origin, selection.revision));
      const chunks: Uint8Array[] = [];
      const fault = yield* writingSelection(store, writer, selection, chunks);
      return fault ?? [...chunks, writer.finish()];
    } catch (error) {
      if (error instanceof WriterFullError) return RESPONSE_TOO_LARGE;
      throw error;
    }
  }

  /** Like `rangeResponseInSteps`, for a read-only transaction. Throws for one that writes, which must go through the log. */
  *txnResponseInSteps(request: TxnRequest, origin: ResponseOrigin): Steps<Uint8Array | StoreFault> {
    if (!isReadOnly(request)) throw new Error("a transaction that writes was given as a read");
    const fault = checkTxnRequest(request, HIGHEST_MAX_TXN_OPS);
    if (fault !== null) return fault;
    for (let attempt = 1; attempt < MAX_ATTEMPTS; attempt += 1) {
      const response = yield* this.readingTxn(request, origin);
      if (response !== COMPACTED) return response;
    }
    return inOneGo(this.readingTxn(request, origin));
  }

  private *readingTxn(request: TxnRequest, origin: ResponseOrigin): Steps<Uint8Array | StoreFault> {
    const { store } = this;
    const { currentRevision: revision } = store;
    const budget = createBudget();
    const outcome = yield* executingTxn(store, request, this.leaseExists, budget, revision);
    if ("code" in outcome) return outcome;
    if (budget.passed) return RESPONSE_TOO_LARGE;
    return yield* this.writing(outcome, (capacity) => {
      const writer = new WireWriter(48 + capacity, this.maxResponseBytes);
      writeHeader(writer, headerOf(origin, revision));
      return writer;
    });
  }

  /** Hashes the history up to `revision`, or all of it for 0 (mvcc/history-hash.ts). */
  hashingHistory(revision: number): Steps<HistoryHash | StoreFault> {
    return hashingHistory(this.store, revision);
  }

  private *writing(outcome: Outcome, begin: (capacity: number) => WireWriter): Steps<Uint8Array | StoreFault> {
    if (outcome.bytes > this.maxResponseBytes) return RESPONSE_TOO_LARGE;
    try {
      const writer = begin(outcome.bytes + (outcome.bytes >>> 10));
      return (yield* writingOutcome(this.store, writer, outcome)) ?? writer.finish();
    } catch (error) {
      if (error instanceof WriterFullError) return RESPONSE_TOO_LARGE;
      throw error;
    }
  }

  /** A long command, which can touch many keys, returns its steps instead of a result, and has not started yet. */
  private applyCommand(command: Uint8Array, index: number): Uint8Array | Steps<Uint8Array> {
    const kind = command[0] as (typeof CommandKind)[CommandKind] | undefined;
    switch (kind) {
      case CommandKind.put:
        return this.applyPut(decodePutRequest(command, 1));
      case CommandKind.txn:
        return this.applyingTxn(command);
      case CommandKind.deleteRange:
        return this.applyingDeleteRange(command);
      case CommandKind.compact:
        return this.applyCompact(command);
      case CommandKind.attributes:
        this.cluster.put(decodeAttributes(command, 1));
        return this.done();
      case CommandKind.raiseFeatureVersion:
        this.cluster.raise(decodeRaisedVersion(command), index);
        return this.done();
      case CommandKind.startRevision:
        this.startAt(decodeStartRevision(command));
        return this.done();
      case CommandKind.leaseGrant:
        return applyLeaseGrant(this.store, command, index);
      case CommandKind.leaseRenew:
        return applyLeaseRenew(this.store, command, index);
      case CommandKind.leaseRevoke:
        return applyingLeaseRevoke(this.store, command);
      case CommandKind.leaseExpire:
        return applyingLeaseExpire(this.store, command);
      case CommandKind.auth: {
        const fault = applyAuthChange(this.cluster.auth, decodeAuthRecord(command, 1));
        return fault === null ? this.done() : encodeFault(fault);
      }
      default:
        // A command without a handler is a compile error here. Admission has removed any valid `onBehalfOf` header.
        kind satisfies typeof CommandKind.onBehalfOf | undefined;
        return unknownCommand(command);
    }
  }

  private applyPut(request: PutRequest): Uint8Array {
    const fault = checkPutRequest(request) ?? checkPut(this.store, request, this.leaseExists);
    if (fault !== null) return encodeFault(fault);
    const outcome = executePut(this.store, request);
    this.store.commit();
    return request.prevKv ? inOneGo(this.encodingResult(outcome)) : this.done();
  }

  private *applyingDeleteRange(command: Uint8Array): Steps<Uint8Array> {
    const request = decodeDeleteRangeRequest(command, 1);
    const fault = checkDeleteRangeRequest(request);
    if (fault !== null) return encodeFault(fault);
    const budget = createBudget();
    const outcome = yield* deletingRange(this.store, request, budget);
    this.store.commit();
    return budget.passed ? encodeFault(RESPONSE_TOO_LARGE) : yield* this.encodingResult(outcome);
  }

  private *applyingTxn(command: Uint8Array): Steps<Uint8Array> {
    const request = decodeTxnRequest(command, 1);
    const budget = createBudget();
    // Older builds reject a larger transaction, so all members must, until none of those can be left.
    const maxTxnOps = this.featureVersion >= FeatureVersion.auth ? HIGHEST_MAX_TXN_OPS : this.maxTxnOps;
    const outcome = checkTxnRequest(request, maxTxnOps) ?? (yield* executingTxn(this.store, request, this.leaseExists, budget));
    if ("code" in outcome) return encodeFault(outcome);
    this.store.commit();
    return budget.passed ? encodeFault(RESPONSE_TOO_LARGE) : yield* this.encodingResult(outcome);
  }

  /** The `physical` flag is handled by the KV service, which delays its response until `sweeping` is false. */
  private applyCompact(command: Uint8Array): Uint8Array {
    const { revision } = decodeCompactionRequest(command, 1);
    if (revision <= this.store.compactedRevision) return encodeFault(COMPACTED);
    if (revision > this.store.currentRevision) return encodeFault(FUTURE_REVISION);
    this.store.compact(revision);
    return this.done();
  }

  private checkMemory(): void {
    const { sizeInBytes } = this;
    if (sizeInBytes <= this.maxMemoryBytes) return;
    const [taken, limit] = [sizeInBytes, this.maxMemoryBytes].map((bytes) => `${Math.ceil(bytes / 1e6)} MB`);
    throw new Error(`its data takes ${taken} of memory, but the limit is ${limit}: give the process more memory and restart it`);
  }

  private done(): Uint8Array {
    return beginDone(this.store.currentRevision).finish();
  }

  private *encodingResult(outcome: Outcome): Steps<Uint8Array> {
    const response = yield* this.writing(outcome, (capacity) =>
      beginDone(this.store.currentRevision, capacity, this.maxResponseBytes),
    );
    return "code" in response ? encodeFault(response) : response;
  }
}

function unknownCommand(command: Uint8Array): Uint8Array {
  return encodeFault(malformed(command.length === 0 ? "it is empty" : `unknown kind ${command[0]}`));
}
