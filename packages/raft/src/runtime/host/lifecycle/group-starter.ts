/**
 * Starts the groups that the reconciler has queued, one batch at a time. A batch first finishes the deletion of those that have only a
 * tombstone, makes the groups' files durable, with shared syncs, and reads the logs of those that were closed. Each group then gets a node,
 * which loads its state machine and opens. A group that fails is queued again after a delay, and one that lacks file descriptors goes to
 * descriptor-waitlist.ts.
 *
 * A group can be removed, or the host closed, whenever a task waits for the disk. Each step therefore reads the group's phase again.
 */
import { invariant } from "../../../core/invariants.js";
import type { StateMachine } from "../../api/state-machine.js";
import type { Ports } from "../../ports.js";
import { GROUPS_FOLDER } from "../../process/group-folders.js";
import type { ProcessResources } from "../../process/process-resources.js";
import { asError, OneByOne, perform, runTask, type Task, together } from "../../task.js";
import { type Timer, Timers } from "../../timers.js";
import { cannotStartText, RETRY_MICROS, type Root } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import type { DescriptorReserve } from "./descriptor-reserve.js";
import { DescriptorWaitlist } from "./descriptor-waitlist.js";
import { type EraserParts, eraseGroups } from "./group-eraser.js";
import { groupFileOf, isEmptied, writeGroupFiles } from "./group-files.js";
import { type GroupPhases, OPEN, type Start } from "./group-phases.js";
import type { GroupStopper } from "./group-stopper.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import type { Reopenings } from "./reopenings.js";

const MAX_BATCH = 64;

interface Parts<Machine extends StateMachine> extends Pick<Ports, "clock" | "disk"> {
  readonly root: Pick<Root, "warning">;
  readonly hostProcess: Pick<ProcessResources, "announceAbsence" | "directory" | "flush">;
  readonly phases: GroupPhases;
  readonly local: LocalGroups<Machine>;
  readonly reopenings: Pick<Reopenings, "failed" | "succeeded">;
  readonly reserve: Pick<DescriptorReserve, "allows" | "isIntact">;
  readonly stopper: Pick<GroupStopper, "has">;
  readonly eraser: EraserParts<Machine>;
  /** Closes the state machine of a removed group with this name. */
  readonly freeName: (name: string) => void;
  /** The group's core is about to start. */
  readonly onResuming: (group: number) => void;
}

export class GroupStarter<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #batches = new OneByOne();
  /** The groups of the batch in progress. It may still write the files of those that have been removed since. */
  #batch: readonly GroupRecord[] = [];
  readonly #timers: Timers;
  readonly #nextBatch: Timer;
  readonly #retry: Timer;
  readonly #waitlist: DescriptorWaitlist;

  constructor(parts: Parts<Machine>) {
    const { clock, root, local, phases, reserve } = parts;
    this.#parts = parts;
    this.#timers = new Timers(clock);
    this.#nextBatch = this.#timers.create();
    this.#retry = this.#timers.create();
    this.#waitlist = new DescriptorWaitlist({ clock, root, local, phases, reserve, onQueued: () => this.schedule() });
  }

  /** Call this after queueing groups. The batch starts in a later turn, so that it includes all groups of this one. */
  schedule(): void {
    if (this.#parts.phases.count("queued") > 0) this.#nextBatch.nextTurnIfIdle(() => this.#startBatch());
  }

  /** The folder tells the offline tools that this is a host, even if it runs no group. After a failure, the next start tries again. */
  makeGroupsFolder(): void {
    const { disk, local } = this.#parts;
    const make = (): Task<void> => perform((done) => disk.makeDirectory(GROUPS_FOLDER, done));
    if (!local.isStopped) this.runBatch([], make, () => undefined);
  }

  /** Takes away the node of a group for whose state machine startup had no file descriptors. */
  postponeAtStartup(group: number): void {
    const { local, hostProcess } = this.#parts;
    const hosted = local.get(group);
    // It may have been removed already.
    if (hosted === undefined) return;
    // A group that cannot be recovered must never start. It gets a new node, which reports why it cannot be opened.
    if (hostProcess.directory?.refuses(group) === true) local.add(hosted.record);
    else this.#postpone(hosted, startOfStored(hosted.record));
  }

  /** Returns true if the group is an object that this host cannot run. */
  skipIfKindIsMissing(start: Start): boolean {
    const failure = this.#parts.local.missingKindOf(start.record);
    if (failure === null) return false;
    this.#parts.phases.enter(start.record.group, { ...start, is: "lacksKind", failure });
    this.#announceAbsence(start);
    return true;
  }

  /** The first leader of a new group may be waiting for this replica's version. The router tells a leader that starts later. */
  #announceAbsence({ record }: Start): void {
    this.#parts.hostProcess.announceAbsence(record.group);
    this.#parts.hostProcess.flush();
  }

  /** Startup gives every stored group a node, because the log must be checked for all of them. */
  dropIfKindIsMissing(hosted: HostedGroup<Machine>): void {
    if (!this.skipIfKindIsMissing(startOfStored(hosted.record))) return;
    this.#parts.local.forget(hosted);
    hosted.node.close(() => undefined);
  }

  /** Returns once none of these groups is in a batch, which writes its file and adds it to the directory. */
  *awaitBatchOf(isMeant: (group: number) => boolean): Task<void> {
    if (this.#batch.some(({ group }) => isMeant(group))) yield* perform((done) => this.#batches.whenIdle(() => done(null)));
  }

  /** Returns once the batch in progress has ended. */
  *close(): Task<void> {
    this.#timers.stop();
    this.#waitlist.close();
    yield* perform((done) => this.#batches.whenIdle(() => done(null)));
  }

  /** Runs work that writes the files of `records`. It overlaps with no start of a group, and with no removal of these groups. */
  runBatch(records: readonly GroupRecord[], body: () => Task<void>, done: (error: Error | null) => void): void {
    const begin = (): Task<void> => {
      this.#batch = records;
      return body();
    };
    this.#batches.run(begin, (error) => {
      this.#batch = [];
      done(error);
      this.schedule();
    });
  }

  #startBatch(): void {
    const { phases, local } = this.#parts;
    // A batch in progress schedules the next one when it ends.
    if (this.#batches.isBusy || local.isStopped) return;
    const starts: Start[] = [];
    for (const start of phases.startsIn("queued")) {
      starts.push(start);
      if (starts.length === MAX_BATCH) break;
    }
    if (starts.length === 0) return;
    for (const start of starts) phases.enter(start.record.group, { ...start, is: "writingFile" });
    const ended = (error: Error | null): void => {
      if (local.isStopped) return;
      if (error !== null) this.#retryLater(starts, error.message);
      this.#waitlist.afterBatch(starts);
    };
    this.runBatch(recordsOf(starts), () => this.#writeAndStart(starts), ended);
  }

  *#writeAndStart(batch: readonly Start[]): Task<void> {
    const { disk, local, hostProcess, eraser } = this.#parts;
    const failures = yield* eraseGroups(eraser, recordsOf(batch), "starts");
    const starts = batch.filter(({ record }) => !failures.has(record.group));
    const files = starts.map(({ record }) => {
      const tombstone = local.tombstones.get(record.group);
      return { record, tombstone: tombstone === undefined ? null : ({ ...tombstone, data: "new" } as const) };
    });
    yield* writeGroupFiles(disk, files);
    for (const { record, tombstone } of files) if (tombstone !== null) local.tombstones.set(record.group, tombstone);
    const groups = starts.map(({ record }) => record.group);
    yield* hostProcess.directory?.readLogs(groups, () => local.isStopped) ?? [];
    const tasks = starts.map((start) => () => this.#start(start));
    yield* together(tasks, tasks.length);
    const [failure] = failures.values();
    if (failure !== undefined) throw failure;
  }

  *#start(start: Start): Task<void> {
    const { disk, reserve } = this.#parts;
    const hosted = yield* this.#load(start);
    if (hosted === null) return;
    if (reserve.allows(hosted.node)) return this.#open(hosted);
    this.#postpone(hosted, start);
    // The next startup opens the groups with a file first, and one that has never run must not take the place of one that has.
    // Safety does not depend on this, so an error is ignored.
    if (start.hadOnDisk !== "file") yield* perform((done) => disk.remove(groupFileOf(start.record.group), () => done(null)));
  }

  /**
   * Gives a group a node, and opens its state machine. Returns null if the group was removed, or the host has stopped. After a
   * failure, the group is queued again, and the error is thrown.
   */
  *#load(start: Start): Task<HostedGroup<Machine> | null> {
    const { phases, local, stopper, freeName } = this.#parts;
    const { record } = start;
    const { directory } = this.#parts.hostProcess;
    const isRemoved = (): boolean => phases.of(record.group).is === "absent";
    if (directory === null || local.isStopped || isRemoved()) return null;
    invariant(!stopper.has(record.group), "a removed group never runs again", `group ${record.group}`);
    invariant(local.get(record.group) === undefined, "a group starts only without a node", `group ${record.group}`);
    freeName(record.name);
    phases.enter(record.group, { ...start, is: "loading" });
    const hosted = local.add(record, !local.startsAsMember(record));
    try {
      yield* perform((done) => directory.addGroup(hosted.node.loader, done));
      if (local.isClosed) throw new Error("the process was closed");
    } catch (error) {
      if (isRemoved()) return null;
      const failure = asError(error).message;
      phases.enter(record.group, { ...start, is: "queued", failure });
      this.#dropNode(hosted);
      throw error;
    }
    return isRemoved() ? null : hosted;
  }

  /** The batch does not wait for this, because restoring a snapshot can take long. */
  #open(hosted: HostedGroup<Machine>): void {
    const { phases, local, reopenings, onResuming } = this.#parts;
    const { group } = hosted.record;
    invariant(!isEmptied(local.tombstones.get(group)), "a group never starts on deleted data", `group ${group}`);
    onResuming(group);
    const report = phases.closedReportOf(group);
    phases.enter(group, report === null ? OPEN : { is: "reopening", report });
    reopenings.succeeded(group);
    runTask(
      () => local.open(hosted),
      () => undefined,
    );
  }

  #dropNode(hosted: HostedGroup<Machine>): void {
    const { phases, local } = this.#parts;
    const wasClosed = phases.closedReportOf(hosted.record.group) !== null;
    // The program may hold the node of a closed group, and its calls must keep waiting for the next attempt.
    if (wasClosed && !local.isClosed && !hosted.node.hasStopped) return local.unload(hosted, () => undefined);
    local.forget(hosted);
    // Its state machine may be open.
    hosted.node.close(() => undefined);
  }

  /** Delays those groups of a failed batch that it has left unfinished. One that was closed waits for a further message. */
  #retryLater(batch: readonly Start[], failure: string): void {
    const { clock, root, phases, reopenings } = this.#parts;
    const failed = batch.filter(({ record }) => ["writingFile", "queued"].includes(phases.of(record.group).is));
    if (failed.length === 0) return;
    for (const start of failed) {
      const { record, report } = start;
      if (report !== null) reopenings.failed(record.group, clock.now(), failure);
      phases.enter(record.group, report === null ? { ...start, is: "retrying", failure } : { is: "closed", report });
    }
    this.#retry.startIfIdle(RETRY_MICROS, () => {
      for (const start of phases.startsIn("retrying")) phases.enter(start.record.group, { ...start, is: "queued" });
      this.schedule();
    });
    root.warning(`${cannotStartText(recordsOf(failed), failure)}; retrying`);
  }

  #postpone(hosted: HostedGroup<Machine>, start: Start): void {
    this.#waitlist.add(start);
    this.#announceAbsence(start);
    this.#dropNode(hosted);
  }
}

function startOfStored(record: GroupRecord): Start {
  return { record, hadOnDisk: "file", failure: null, report: null };
}

function recordsOf(starts: readonly Start[]): readonly GroupRecord[] {
  return starts.map(({ record }) => record);
}
