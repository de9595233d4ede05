/**
 * Snapshots while the node serves: taking one, and sending one piece by piece. Those from the leader are taken over in snapshot-takeover.ts.
 * Long work is done in slices, one piece a turn, so that no snapshot ever costs an election.
 *
 * Taking (dissertation section 5.1): the state is frozen in one turn, together with the index, term and configuration it
 * stands for; its pieces are written while the machine goes on. Only when the file is durable and was read back is the log
 * compacted (rule: two snapshots), and the write-ahead log is kept from the *older* of the two newest snapshots, so that
 * one bad file does not end the node.
 *
 * A machine that keeps itself on disk needs no file: when its own storage is durable up to an index, that is the snapshot, and the
 * log may go up to there. A file is written only when a follower needs one.
 */
import type { SnapshotMetadata, SnapshotReadRequest, SnapshotWriteRequest } from "../../../core/output.js";
import type { Raft } from "../../../core/raft.js";
import type { Entry, Index, LogPosition, Micros, Term } from "../../../core/types.js";
import type { DurableStorage, StateMachine } from "../../api/state-machine.js";
import type { GroupLog } from "../../log/group-log.js";
import { Pace } from "../../pace.js";
import type { Driver } from "../driver.js";
import type { Group } from "../group.js";
import type { MachineHost } from "../machine-host.js";
import { MOST_WAITS, patientCompactionPoint } from "../trailing.js";
import { causeOf, guard } from "../user-code.js";
import { positionOf } from "./snapshot-file.js";
import type { SnapshotStore, SnapshotWriting } from "./snapshot-store.js";
import { createTakeover } from "./snapshot-takeover.js";

export interface SnapshotParts<Machine extends StateMachine> {
  readonly group: Group<Machine>;
  readonly raft: Raft;
  readonly driver: Driver<Machine>;
  readonly host: MachineHost<Machine>;
  readonly files: SnapshotStore;
  readonly log: GroupLog;
}

export interface SnapshotWork {
  considerTaking(): void;
  /** How many of these entries, which are applied next, there may be before a snapshot is due. */
  countUntilDue(entries: readonly Entry[]): number;
  readPiece(request: SnapshotReadRequest): void;
  writePiece(request: SnapshotWriteRequest): void;
  /** Nobody will go on with what was received so far. */
  dropPartial(): void;
  /** Has a snapshot of all that is applied, and says which; takes one if the newest is older. */
  takeNow(done: (error: Error | null, position: LogPosition | null) => void): void;
  /** The file of the snapshot at `index` was found damaged: if it is the newest, it is written again. */
  replace(index: Index): void;
  /** Old segments of a shared log are there for this group: it writes what it needs again, so that they can go. */
  freeLog(): void;
  stop(): void;
}

/** When the log grows by so much more than was written of a snapshot, pieces are written together, and up to so much a turn. */
const BEHIND_BYTES = 1024 * 1024;
const MOST_TOGETHER_BYTES = 4 * 1024 * 1024;
/** A smaller snapshot is written in a moment, however often. */
const LARGE_BYTES = 16 * 1024 * 1024;
/** Beside a large state, the log may have this many times `snapshotLogEntries`. It limits what a start must apply again. */
const LARGE_ENTRIES_FACTOR = 10;

/** A follower that was not heard for so many election timeouts has to begin again when it is back. */
const MOST_AWAY = 10;

export function createSnapshotWork<Machine extends StateMachine>(parts: SnapshotParts<Machine>): SnapshotWork {
  const { group, raft, driver, host, files, log } = parts;
  const { clock, options } = group;
  const electionMicros = options.electionTimeoutMs * 1000;
  let taking: SnapshotWriting | null = null;
  let stopped = false;
  /** A durable machine is asked to be durable. */
  let syncing = false;
  /** Gives up what `freeLog` has begun. */
  let securing: (() => void) | null = null;
  /** What waits until the machine has applied all of a batch that it does in steps. */
  const postponed: (() => void)[] = [];
  /** Who waits for the snapshot that is being taken. */
  let waiting: ((error: Error | null) => void)[] = [];
  /** A follower waits for it. */
  let isAwaited = false;
  /** How many bytes will be written and read back, by a guess, and how many were. */
  let workBytes = 0;
  let doneBytes = 0;
  const pace = new Pace(clock, 3, () => stopped || isAwaited || waiting.length > 0 || isBehind());

  const ended = (error: Error | null): void => {
    taking = null;
    const told = waiting;
    waiting = [];
    for (const each of told) each(error);
  };

  /** What user code throws fails the node here, and goes no further: between two turns it would end the process. Null: it threw. */
  const orFail = <T>(body: () => T, what = ""): T | null => {
    try {
      return body();
    } catch (error) {
      group.fail(`${what}${error instanceof Error ? error.message : String(error)}`, causeOf(error));
      return null;
    }
  };

  const inTurn = (body: () => void): void => {
    clock.setImmediate(() => {
      if (!stopped) orFail(body);
    });
  };

  /** A new one is worth its while when the log since the last one outgrew it. */
  function isDue(entries = host.entriesSinceSnapshot, bytes = host.bytesSinceSnapshot): boolean {
    const { snapshotLogEntries, maxSnapshotLogBytes } = options;
    const snapshotLogBytes = Math.min(options.snapshotLogBytes, maxSnapshotLogBytes);
    if (entries < snapshotLogEntries && bytes < snapshotLogBytes) return false;
    const lastBytes = host.durable === null ? files.bytesOf(positionOf(raft.snapshot)) : 0;
    if (bytes >= Math.min(lastBytes, maxSnapshotLogBytes)) return true;
    // The log is smaller than the state: writing all of that again costs more than reading some more entries at the next start.
    const isLarge = lastBytes >= LARGE_BYTES;
    return entries >= snapshotLogEntries * (isLarge ? LARGE_ENTRIES_FACTOR : 1);
  }

  /**
   * A large snapshot is written with rests, and is to be done before the log has grown by `snapshotLogBytes`: until then, what is frozen takes
   * memory beside all that is new. Where the log must be kept small there is no memory for that.
   */
  function isBehind(): boolean {
    const mostGrown = Math.min(options.snapshotLogBytes, options.maxSnapshotLogBytes);
    if (Math.min(workBytes, mostGrown) < LARGE_BYTES) return true;
    return host.bytesSinceSnapshot * workBytes > Math.min(doneBytes, workBytes) * mostGrown;
  }

  /**
   * What is at or below `position` may go from the disk. Not while the log is restarted there after a snapshot from the leader, which
   * says by itself where it begins: until that is written, the disk has other entries there, and what follows them does not follow this.
   */
  function release(position: LogPosition): void {
    if (raft.isLogStartDurable) log.release(position);
  }

  /** Lets go what is not needed beside a state that is durable up to `index`. */
  function compactTo(core: Raft, now: Micros, index: Index): void {
    core.compact(now, patientCompactionPoint(core, index, options, now - electionMicros));
  }

  /** All that is applied up to now is to survive without the log. */
  function makeDurable(durable: DurableStorage): void {
    const metadata = metadataAt(raft, raft.lastApplied);
    if (metadata.configuration.voters.length === 0) return;
    host.countAnew();
    syncing = true;
    durable.sync((error) => {
      if (stopped) return;
      syncing = false;
      if (error !== null) return group.fail(`the state machine's storage can't be made durable: ${error.message}`);
      const { lastIncludedIndex } = metadata;
      driver.tell((core, now) => {
        core.snapshotTaken(now, metadata);
        compactTo(core, now, lastIncludedIndex);
      });
      group.publish({ type: "snapshotTaken", lastIncludedIndex, bytes: 0 });
      release(raft.logStart);
    });
  }

  /** While a follower is being sent a file it stays the newest snapshot, or the transfer would begin again and again. */
  function isSending(): boolean {
    if (host.entriesSinceSnapshot >= MOST_WAITS * options.snapshotLogEntries) return false;
    if (host.bytesSinceSnapshot >= MOST_WAITS * options.snapshotLogBytes) return false;
    return taking !== null || [...raft.progress.values()].some(({ state }) => state === "snapshot");
  }

  /** `forFollower`: one waits for it. A durable machine's is written only if somebody does. */
  function take(forFollower = host.durable !== null): void {
    if (host.isBusy) {
      postponed.push(() => {
        if (!stopped && taking === null) take(forFollower);
      });
      return;
    }
    const index = raft.lastApplied;
    const metadata = metadataAt(raft, index);
    // A member that was just taken in is not told yet who the members are there; a snapshot must say it.
    if (metadata.configuration.voters.length === 0) return;
    const pieces = orFail(() => host.freeze());
    if (pieces === null) return;
    workBytes = 2 * (files.bytesOf(positionOf(raft.snapshot)) + host.bytesSinceSnapshot);
    doneBytes = 0;
    // Only where the file lets the log go up to here.
    if (host.durable === null) host.countAnew();
    isAwaited = forFollower;
    const writing = files.begin(metadata, (readBytes, next) => {
      doneBytes += readBytes;
      pace.rest(next);
    });
    taking = writing;
    const failed = (error: Error): void => {
      writing.abort();
      ended(error);
      group.warning(`a snapshot at ${index} could not be written: ${error.message}; the log is kept and it is tried again later`);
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
        // So much may have been applied meanwhile that the next one is due, and nothing may follow that would ask for it.
        considerTaking();
      });
    const step = (): void => {
      pace.begin();
      for (let together = 0; ; ) {
        const next = guard("snapshot", () => pieces.next());
        if (next.done === true) return finish();
        const { part, bytes } = next.value;
        written += bytes.length;
        doneBytes += bytes.length;
        together += bytes.length;
        const isLast = together >= MOST_TOGETHER_BYTES || host.bytesSinceSnapshot < written + BEHIND_BYTES;
        const added = (error: Error | null): void => {
          if (stopped || taking !== writing) return;
          if (error !== null) failed(error);
          else if (isLast) pace.rest(() => inTurn(step));
        };
        writing.add(bytes, added, part);
        if (isLast) return;
      }
    };
    inTurn(step);
  }

  function considerTaking(): void {
    // `take` waits by itself.
    if (host.isBusy && (postponed.length > 0 || host.durable !== null)) return;
    for (const each of postponed.splice(0)) each();
    if (taking !== null && host.durable === null) {
      if (isBehind()) pace.hurry();
      return;
    }
    if (stopped || syncing || raft.lastApplied <= raft.snapshot.lastIncludedIndex || !isDue()) return;
    if (host.durable === null) take();
    else if (!isSending()) makeDurable(host.durable);
  }

  /** A durable machine's log waits for the machine's own storage. */
  function afterFile(): void {
    if (host.durable === null) return compact();
    files.prune((error) => {
      if (!stopped && error !== null) pruneFailed(error);
    }, inNeed());
  }

  /**
   * A transfer goes on with the file that it has begun, and the next one begins with the snapshot in force: a newer one may have been
   * received, and overtaken by the log before it was put in place.
   */
  function inNeed(): readonly LogPosition[] {
    const heardSince = clock.now() - MOST_AWAY * electionMicros;
    const alive = [...raft.progress.values()].filter(({ lastContact }) => lastContact >= heardSince);
    return [raft.snapshot, ...alive.flatMap(({ snapshot }) => snapshot ?? [])].map(positionOf);
  }

  function pruneFailed(error: Error): void {
    group.warning(`old snapshots could not be removed: ${error.message}`);
  }

  /** What is on the disk is damaged, and nothing of it was sent. The state itself is in memory: it is written again. */
  function replace(index: Index): void {
    if (stopped || taking !== null || index !== raft.snapshot.lastIncludedIndex) return;
    group.warning(`the snapshot at ${index} is damaged; nothing of it was sent, and a new one is taken`);
    take(true);
  }

  function compact(): void {
    files.prune((error, oldestKept) => {
      if (stopped) return;
      if (error !== null) pruneFailed(error);
      driver.tell((core, now) => compactTo(core, now, core.snapshot.lastIncludedIndex));
      const start = raft.logStart;
      if (oldestKept !== null) release(oldestKept.index < start.index ? oldestKept : start);
    }, inNeed());
  }

  function freeLog(): void {
    if (stopped || securing !== null) return;
    // A machine's own storage holds all that the log has let go, and no file is needed.
    if (host.durable !== null) return driver.tell((core, now) => core.rewriteLog(now, core.logStart.index));
    let isOver = false;
    const giveUp = files.secure(raft.logStart.index, (error, older) => {
      const isCopied = securing !== null;
      isOver = true;
      securing = null;
      if (stopped) return;
      if (error !== null) {
        // Perhaps the newest one is damaged. The state itself is in memory; the log will ask again.
        group.warning(`a second copy of the newest snapshot could not be written: ${error.message}`);
        if (taking === null) take();
        return;
      }
      // Only what is in memory is written again: from the end of the older snapshot on, or from before it.
      driver.tell((core, now) => core.rewriteLog(now, older));
      // The file before those two, and the log since then, are of no use any more.
      if (isCopied) compact();
    });
    if (!isOver) securing = giveUp;
  }

  const { writePiece, dropPartial } = createTakeover(parts, {
    isStopped: () => stopped,
    orFail,
    inTurn,
    whenIdle: (body) =>
      postponed.push(() => {
        if (!stopped) body();
      }),
    afterFile,
  });

  // ---- On request ----

  const nothingToTake = (): Error =>
    new Error(stopped ? "the node was closed" : "this node is no member yet: there is no state to take a snapshot of");

  function takeNow(done: (error: Error | null, position: LogPosition | null) => void): void {
    if (stopped) return done(nothingToTake(), null);
    if (host.isBusy) {
      postponed.push(() => takeNow(done));
      return;
    }
    const newest = positionOf(raft.snapshot);
    // What a durable machine holds by itself has no file.
    if (taking === null && newest.index >= raft.lastApplied && files.bytesOf(newest) > 0) return done(null, newest);
    if (taking !== null) {
      // It was begun before, and may lack what is applied now.
      waiting.push(() => takeNow(done));
      pace.hurry();
      return;
    }
    const position = { index: raft.lastApplied, term: raft.termAt(raft.lastApplied) ?? 0 };
    take();
    if (taking === null) return done(nothingToTake(), null);
    waiting.push((error) => done(error, error === null ? position : null));
  }

  return {
    takeNow,
    replace,
    freeLog,
    considerTaking,
    countUntilDue(entries) {
      // Due already, and not taken yet: one is being written, or can't be now. Then batches stay whole.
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
    readPiece(request) {
      files.read(positionOf(request), request.offset, request.maxBytes, (piece, isDamaged) => {
        if (stopped) return;
        if (isDamaged) replace(request.lastIncludedIndex);
        // There is no such file, or no good one. The follower is asked again, and by then it may be there.
        else if (piece === null && host.durable !== null && taking === null) take();
        driver.tell((core, now) => core.snapshotChunkRead(now, request.to, request.lastIncludedIndex, request.offset, piece));
      });
    },
    writePiece,
    dropPartial,
    stop() {
      stopped = true;
      pace.hurry();
      for (const each of postponed.splice(0)) each();
      securing?.();
      taking?.abort();
      ended(nothingToTake());
      dropPartial();
    },
  };
}

/** What a snapshot at `index`, which is applied, stands for. */
export function metadataAt(raft: Raft, index: Index, term: Term = raft.termAt(index) ?? 0): SnapshotMetadata {
  const { configuration, index: configurationIndex } = raft.configurationAt(index);
  return { lastIncludedIndex: index, lastIncludedTerm: term, configuration, configurationIndex };
}
