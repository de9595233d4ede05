/**
 * Takes and sends snapshots while the node keeps serving. snapshot-takeover.ts installs those received from the leader. Long work
 * is split into one chunk per turn, so that a snapshot never triggers an election.
 *
 * To take a snapshot (dissertation section 5.1), the node captures the state in one turn, along with its index, term and
 * configuration. The chunks are written while the state machine continues. The log is compacted only once the file is durable and
 * verified (rule: two snapshots). The write-ahead log is retained from the *older* of the two newest snapshots, so that the node
 * survives one corrupt file.
 *
 * An on-disk state machine needs no file. Once its own storage is durable up to an index, that serves as the snapshot, and the
 * log can be compacted up to it. A file is written only when a follower needs one.
 */
import type { SnapshotMetadata, SnapshotReadRequest, SnapshotWriteRequest } from "../../../core/output.js";
import type { Raft } from "../../../core/raft.js";
import type { Entry, Index, LogPosition, Micros, Term } from "../../../core/types.js";
import type { DurableStorage, StateMachine } from "../../api/state-machine.js";
import type { GroupLog } from "../../log/group-log.js";
import { Pace } from "../../pace.js";
import { asError } from "../../task.js";
import type { GroupContext, GroupPeers } from "../context.js";
import type { Driver } from "../driver.js";
import type { MachineHost } from "../machine/machine-host.js";
import { causeOf, guard } from "../machine/user-code.js";
import type { Proposals } from "../proposals/proposals.js";
import { createLogFreeing } from "./log-freeing.js";
import { LogTrimming } from "./log-trimming.js";
import { readingAhead } from "./read-ahead.js";
import { positionOf } from "./snapshot-file.js";
import type { SnapshotStore, SnapshotWriting } from "./snapshot-store.js";
import { createTakeover } from "./snapshot-takeover.js";
import { STAGGERED_BYTES, Stagger } from "./stagger.js";
import { MAX_WAITS, patientCompactionPoint } from "./trailing.js";

export interface SnapshotParts<Machine extends StateMachine> {
  readonly group: Pick<GroupContext<Machine>, "clock" | "fail" | "newMachine" | "options" | "publish" | "warning">;
  readonly proposals: Pick<Proposals, "skippedTo">;
  readonly raft: Raft;
  readonly driver: Pick<Driver, "stateReplaced" | "tell">;
  readonly host: MachineHost<Machine>;
  readonly files: SnapshotStore;
  readonly log: GroupLog;
  readonly peers: Pick<GroupPeers, "free">;
}

export interface SnapshotWork {
  considerTaking(): void;
  /** Takes an early snapshot if the log on disk is out of proportion to the state (log-trimming.ts). */
  considerTrimming(): void;
  /** How many of these upcoming entries can be applied before a snapshot is due. */
  countUntilDue(entries: readonly Entry[]): number;
  readChunk(request: SnapshotReadRequest): void;
  writeChunk(request: SnapshotWriteRequest): void;
  /** Discards the partially received snapshot. */
  dropPartial(): void;
  /** Reports the position of a snapshot that covers every applied entry, taking a new one if necessary. */
  takeNow(done: (error: Error | null, position: LogPosition | null) => void): void;
  /** Handles a corrupt snapshot file at `index`. If it is the newest, it is rewritten. */
  replace(index: Index): void;
  /** Rewrites this group's entries, so that the old segments of a shared log that they occupy can be removed. */
  freeLog(): void;
  stop(): void;
}

/** If the log outgrows the snapshot's progress by this much, several chunks are written per turn, up to this many bytes. */
const BEHIND_BYTES = 1024 * 1024;
const MAX_TOGETHER_BYTES = 4 * 1024 * 1024;
/** Snapshots below this size are cheap enough to write at any frequency. */
const LARGE_BYTES = 16 * 1024 * 1024;
/** With a large state, the log may grow to this multiple of `snapshotLogEntries`. This bounds the replay at startup. */
const LARGE_ENTRIES_FACTOR = 10;

/** A follower that has been silent for this many election timeouts must restart its transfer when it returns. */
const MAX_AWAY_TIMEOUTS = 10;

export function createSnapshotWork<Machine extends StateMachine>(parts: SnapshotParts<Machine>): SnapshotWork {
  const { group, raft, driver, host, files, log } = parts;
  const { clock, options } = group;
  const electionMicros = options.electionTimeoutMs * 1000;
  let taking: SnapshotWriting | null = null;
  let stopped = false;
  /** True while an on-disk state machine is syncing. */
  let syncing = false;
  /** Work that waits for the state machine to finish a partly applied batch. */
  const postponed: (() => void)[] = [];
  /** Callbacks waiting for the snapshot in progress. */
  let waiting: ((error: Error | null) => void)[] = [];
  /** Like `waiting`, but does not make the snapshot urgent. */
  let afterTaking: ((error: Error | null) => void) | null = null;
  /** True if a follower is waiting for this snapshot. */
  let isAwaited = false;
  /** The estimated total bytes to write and verify, and the bytes done so far. */
  let workBytes = 0;
  let doneBytes = 0;
  let failedAt = Number.NEGATIVE_INFINITY;
  /** How much the log may grow while a snapshot is in progress. */
  const maxLogGrowth = Math.min(options.snapshotLogBytes, options.maxSnapshotLogBytes);
  const isUrgent = (): boolean => stopped || isAwaited || waiting.length > 0;
  const pace = new Pace(clock, 3, () => isUrgent() || isBehind());
  const stagger = new Stagger(clock, raft, mayWait);
  const hurry = (): void => {
    stagger.review();
    pace.hurry();
  };

  const ended = (error: Error | null): void => {
    taking = null;
    const told = afterTaking === null ? waiting : [afterTaking, ...waiting];
    waiting = [];
    afterTaking = null;
    for (const each of told) each(error);
  };

  /**
   * Runs user code, and fails the node if it throws. An uncaught exception between turns would crash the process. Returns null on
   * failure.
   */
  const orFail = <T>(body: () => T, what = ""): T | null => {
    try {
      return body();
    } catch (error) {
      group.fail(`${what}${asError(error).message}`, causeOf(error));
      return null;
    }
  };

  const inTurn = (body: () => void): void => {
    clock.setImmediate(() => {
      if (!stopped) orFail(body);
    });
  };

  /** A new snapshot is worthwhile once the log since the last one is larger than that snapshot. */
  function isDue(entries = host.entriesSinceSnapshot, bytes = host.bytesSinceSnapshot): boolean {
    const { snapshotLogEntries, maxSnapshotLogBytes } = options;
    const snapshotLogBytes = Math.min(options.snapshotLogBytes, maxSnapshotLogBytes);
    if (entries < snapshotLogEntries && bytes < snapshotLogBytes) return false;
    const lastBytes = host.durable === null ? files.bytesOf(positionOf(raft.snapshot)) : 0;
    if (bytes >= Math.min(lastBytes, maxSnapshotLogBytes)) return true;
    // While the log is smaller than the state, rewriting the state costs more than replaying extra entries at the next startup.
    const isLarge = lastBytes >= LARGE_BYTES;
    return entries >= snapshotLogEntries * (isLarge ? LARGE_ENTRIES_FACTOR : 1);
  }

  /**
   * Whether throttling must stop. A large snapshot is throttled, but should finish before the log grows by `snapshotLogBytes`,
   * because the captured state stays in memory alongside all new data until then. A node with a small log limit has no memory to
   * spare for that.
   */
  function isBehind(): boolean {
    if (Math.min(workBytes, maxLogGrowth) < LARGE_BYTES) return true;
    return host.bytesSinceSnapshot * workBytes > Math.min(doneBytes, workBytes) * maxLogGrowth;
  }

  /** Waiting uses only a share of the allowed log growth, so that the snapshot still finishes before the next one is due. */
  function mayWait(share: number): boolean {
    if (isUrgent() || maxLogGrowth < LARGE_BYTES || barrier() > raft.snapshot.lastIncludedIndex) return false;
    const bytes = host.bytesSinceSnapshot / share;
    return bytes < maxLogGrowth && !isDue(host.entriesSinceSnapshot / share, bytes);
  }

  /**
   * Lets the log on disk drop entries up to `position`. This is skipped while the log is being reset after a received snapshot,
   * because the reset sets its own start. Until it is written, the disk holds different entries, which do not follow this
   * position.
   */
  function release(position: LogPosition): void {
    if (raft.isLogStartDurable) log.release(position);
  }

  /** Compacts the log, given that the state is durable up to `index`. */
  function compactTo(core: Raft, now: Micros, index: Index): void {
    core.compact(now, patientCompactionPoint(core, index, options, now - electionMicros));
  }

  /** Syncs an on-disk state machine, so that everything applied so far survives without the log. */
  function makeDurable(durable: DurableStorage): void {
    const metadata = metadataAt(raft, raft.lastApplied);
    if (metadata.configuration.voters.length === 0) return;
    host.resetCounters();
    syncing = true;
    durable.sync((error) => {
      if (stopped) return;
      syncing = false;
      if (error !== null) return group.fail(`the state machine's storage cannot be synced: ${error.message}`);
      const { lastIncludedIndex } = metadata;
      driver.tell((core, now) => {
        core.snapshotTaken(now, metadata);
        compactTo(core, now, lastIncludedIndex);
      });
      group.publish({ type: "snapshotTaken", lastIncludedIndex, bytes: 0 });
      release(raft.logStart);
    });
  }

  /** A snapshot that is being sent must remain the newest one, or the transfer would keep restarting. */
  function isSending(): boolean {
    if (host.entriesSinceSnapshot >= MAX_WAITS * options.snapshotLogEntries) return false;
    if (host.bytesSinceSnapshot >= MAX_WAITS * options.snapshotLogBytes) return false;
    return taking !== null || [...raft.progress.values()].some(({ state }) => state === "snapshot");
  }

  /**
   * Takes a snapshot. `forFollower` means that a follower is waiting for it, which is the only reason to write one for an on-disk
   * state machine.
   */
  function take(forFollower = host.durable !== null): void {
    if (host.isBusy) {
      postponed.push(() => {
        if (!stopped && taking === null) take(forFollower);
      });
      return;
    }
    const index = raft.lastApplied;
    const metadata = metadataAt(raft, index);
    // A member that has just joined may not know the configuration at this index, and a snapshot must include it.
    if (metadata.configuration.voters.length === 0) return;
    const chunks = orFail(() => host.freeze());
    if (chunks === null) return;
    const lastBytes = files.bytesOf(positionOf(raft.snapshot));
    workBytes = 2 * (lastBytes + host.bytesSinceSnapshot);
    doneBytes = 0;
    // Reset the counters only if this file allows the log to be compacted.
    if (host.durable === null) host.resetCounters();
    isAwaited = forFollower;
    const writing = files.begin(metadata, (readBytes, next) => {
      doneBytes += readBytes;
      pace.rest(next);
    });
    taking = writing;
    const failed = (error: Error): void => {
      failedAt = clock.now();
      writing.abort();
      ended(error);
      group.warning(`a snapshot at ${index} could not be written: ${error.message}; keeping the log and retrying later`);
    };
    let written = 0;
    const finish = (): void =>
      writing.finish((error, bytes) => {
        if (stopped || taking !== writing) return;
        if (error !== null) return failed(error);
        group.publish({ type: "snapshotTaken", lastIncludedIndex: index, bytes });
        driver.tell((core, now) => core.snapshotTaken(now, metadata));
        ended(null);
        afterFile();
        // The next snapshot may already be due, and there may be no later entry to trigger it.
        considerTaking();
      });
    let hasWaited = false;
    // Unless the previous snapshot was large, this one is known to be large only once that much of it has been written.
    const nextStep = (): void => {
      if (hasWaited || Math.max(lastBytes, written) < STAGGERED_BYTES) return inTurn(step);
      hasWaited = true;
      stagger.awaitTurn(Math.max(workBytes / 2, written), () => inTurn(step));
    };
    const step = (): void => {
      pace.begin();
      for (let together = 0; ; ) {
        const next = guard("snapshot", () => chunks.next());
        if (next.done === true) return finish();
        const { part, bytes } = next.value;
        written += bytes.length;
        doneBytes += bytes.length;
        together += bytes.length;
        const isLast = together >= MAX_TOGETHER_BYTES || host.bytesSinceSnapshot < written + BEHIND_BYTES;
        const added = (error: Error | null): void => {
          if (stopped || taking !== writing) return;
          if (error !== null) failed(error);
          else if (isLast) pace.rest(nextStep);
        };
        writing.add(bytes, added, part);
        if (isLast) return;
      }
    };
    nextStep();
  }

  /** See `StateMachine.logBarrier`. */
  function barrier(): Index {
    return host.durable === null ? (host.machine.logBarrier ?? 0) : 0;
  }

  /** After a failure, the next attempt waits for an election timeout, so that a full disk is not retried for every entry. */
  function isDueForBarrier(): boolean {
    const index = barrier();
    return index > raft.snapshot.lastIncludedIndex && index <= raft.lastApplied && clock.now() - failedAt >= electionMicros;
  }

  function compactToBarrier(): void {
    const index = barrier();
    if (stopped || index <= raft.logStart.index || index > raft.snapshot.lastIncludedIndex) return;
    driver.tell((core, now) => core.compact(now, index));
  }

  function considerTaking(): void {
    // `take` postpones itself while the state machine is busy.
    if (host.isBusy && (postponed.length > 0 || host.durable !== null)) return;
    for (const each of postponed.splice(0)) each();
    compactToBarrier();
    if (taking !== null && host.durable === null) {
      stagger.review();
      if (isBehind()) pace.hurry();
      return;
    }
    if (stopped || syncing || raft.lastApplied <= raft.snapshot.lastIncludedIndex || !(isDue() || isDueForBarrier())) return;
    if (host.durable === null) take();
    else if (!isSending()) makeDurable(host.durable);
  }

  /**
   * Cleans up after a snapshot file is written. For an on-disk state machine, log compaction waits for the machine's own storage
   * instead.
   */
  function afterFile(): void {
    if (host.durable === null) return compact();
    files.prune((error) => {
      if (!stopped && error !== null) pruneFailed(error);
    }, inNeed());
  }

  /**
   * The snapshots to retain: those being sent, and the current one, which new transfers use. The current one may not be the
   * newest, because a received snapshot can be overtaken by the log before it is installed.
   */
  function inNeed(): readonly LogPosition[] {
    const heardSince = clock.now() - MAX_AWAY_TIMEOUTS * electionMicros;
    const alive = [...raft.progress.values()].filter(({ lastContact }) => lastContact >= heardSince);
    return [raft.snapshot, ...alive.flatMap(({ snapshot }) => snapshot ?? [])].map(positionOf);
  }

  function pruneFailed(error: Error): void {
    group.warning(`old snapshots could not be removed: ${error.message}`);
  }

  /** Replaces a corrupt snapshot file with a new one from the state in memory. None of the corrupt data was sent. */
  function replace(index: Index): void {
    if (stopped || index !== raft.snapshot.lastIncludedIndex) return;
    if (taking !== null) {
      isAwaited = true;
      return hurry();
    }
    group.warning(`the snapshot at ${index} is damaged and was not sent; taking a new snapshot`);
    take(true);
  }

  function compact(then?: () => void): void {
    files.prune((error, oldestKept) => {
      if (stopped) return;
      if (error !== null) pruneFailed(error);
      driver.tell((core, now) => compactTo(core, now, core.snapshot.lastIncludedIndex));
      const start = raft.logStart;
      if (oldestKept !== null) release(oldestKept.index < start.index ? oldestKept : start);
      then?.();
    }, inNeed());
  }

  const freeing = createLogFreeing(parts, {
    isTaking: () => taking !== null,
    compact,
    release,
    take(done) {
      if (taking === null) take();
      if (taking === null) done(nothingToTake());
      else afterTaking = done;
    },
  });
  const trimming = new LogTrimming(parts, freeing.trim);

  const { writeChunk, dropPartial } = createTakeover(parts, {
    isStopped: () => stopped,
    orFail,
    inTurn,
    whenIdle: (body) =>
      postponed.push(() => {
        if (!stopped) body();
      }),
    afterFile,
  });

  const readFromFile = readingAhead(
    (request, done) => (stopped ? done(null, false) : files.read(positionOf(request), request.offset, request.maxBytes, done)),
    (follower) => raft.progress.get(follower)?.state === "snapshot",
  );

  // ---- On request ----

  const nothingToTake = (): Error =>
    new Error(stopped ? "the node was closed" : "this node is not a member yet, so it has no state to snapshot");

  function takeNow(done: (error: Error | null, position: LogPosition | null) => void): void {
    if (stopped) return done(nothingToTake(), null);
    if (host.isBusy) {
      postponed.push(() => takeNow(done));
      return;
    }
    const newest = positionOf(raft.snapshot);
    // An on-disk state machine's own checkpoint has no snapshot file.
    if (taking === null && newest.index >= raft.lastApplied && files.bytesOf(newest) > 0) return done(null, newest);
    if (taking !== null) {
      // The snapshot in progress started earlier, and may lack the latest entries.
      waiting.push(() => takeNow(done));
      hurry();
      return;
    }
    const position = { index: raft.lastApplied, term: raft.termAt(raft.lastApplied) ?? 0 };
    take();
    if (taking === null) return done(nothingToTake(), null);
    waiting.push((error) => done(error, error === null ? position : null));
    hurry();
  }

  // The log on disk may begin before the barrier of the restored state.
  if (barrier() > raft.logStart.index && barrier() <= raft.snapshot.lastIncludedIndex) raft.compact(clock.now(), barrier());

  return {
    takeNow,
    replace,
    freeLog: freeing.freeLog,
    considerTaking,
    considerTrimming: () => trimming.review(),
    countUntilDue(entries) {
      // If a snapshot is overdue, because one is being written or cannot be taken now, do not split batches.
      if (host.durable !== null || isDue()) return entries.length;
      const before = host.entriesSinceSnapshot;
      let bytes = host.bytesSinceSnapshot;
      let count = 0;
      for (const { data } of entries) {
        count += 1;
        bytes += data.length;
        if (isDue(before + count, bytes)) break;
      }
      return count;
    },
    readChunk(request) {
      readFromFile(request, (chunk, isDamaged) => {
        if (stopped) return;
        if (isDamaged) replace(request.lastIncludedIndex);
        // The file is missing or corrupt. Write a new one, which may be ready when the transfer is retried.
        else if (chunk === null && host.durable !== null && taking === null) take();
        driver.tell((core, now) => core.snapshotChunkRead(now, request.to, request.lastIncludedIndex, request.offset, chunk));
      });
    },
    writeChunk,
    dropPartial,
    stop() {
      stopped = true;
      trimming.stop();
      hurry();
      for (const each of postponed.splice(0)) each();
      freeing.stop();
      taking?.abort();
      ended(nothingToTake());
      dropPartial();
    },
  };
}

/** The metadata of a snapshot at the applied index `index`. */
export function metadataAt(raft: Raft, index: Index, term: Term = raft.termAt(index) ?? 0): SnapshotMetadata {
  const { configuration, index: configurationIndex } = raft.configurationAt(index);
  return { lastIncludedIndex: index, lastIncludedTerm: term, configuration, configurationIndex };
}
