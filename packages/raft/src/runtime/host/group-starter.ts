/**
 * Starts the groups that the reconciler has queued, one batch at a time. A batch first makes the groups' files durable, with shared
 * syncs. Each group then gets a node, which loads its state machine and opens. A group that fails is queued again after a delay.
 *
 * A group can be removed, or the host closed, whenever a task waits for the disk. Each step therefore reads the group's phase again.
 */
import type { StateMachine } from "../api/state-machine.js";
import type { Ports } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import { GROUPS_FOLDER } from "../process/group-folders.js";
import { asError, OneByOne, perform, runTask, type Task, together } from "../task.js";
import { type Timer, Timers } from "../timers.js";
import { type GroupRecord, writeGroupFiles } from "./group-files.js";
import { type GroupPhases, OPEN, type Start } from "./group-phases.js";
import { groupsText, RETRY_MICROS } from "./host-view.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import { hasStandIn } from "./stand-in.js";

const MAX_BATCH = 64;

interface Parts<Machine extends StateMachine> extends Pick<Ports, "clock" | "disk"> {
  readonly phases: GroupPhases;
  readonly local: LocalGroups<Machine>;
  readonly directory: () => Directory | null;
  readonly isStopped: () => boolean;
  /** Closes the state machine of a removed group with this name. */
  readonly freeName: (name: string) => void;
  readonly warn: (message: string) => void;
}

export class GroupStarter<Machine extends StateMachine> {
  readonly #parts: Parts<Machine>;
  readonly #batches = new OneByOne();
  /** The groups of the batch in progress. It may still write the files of those that have been removed since. */
  #batch: readonly GroupRecord[] = [];
  readonly #timers: Timers;
  readonly #nextBatch: Timer;
  readonly #retry: Timer;

  constructor(parts: Parts<Machine>) {
    this.#parts = parts;
    this.#timers = new Timers(parts.clock);
    this.#nextBatch = this.#timers.create();
    this.#retry = this.#timers.create();
  }

  /** Call this after queueing groups. The batch starts in a later turn, so that it includes all groups of this one. */
  schedule(): void {
    if (this.#parts.phases.count("queued") > 0) this.#nextBatch.nextTurnIfIdle(() => this.#startBatch());
  }

  /** The folder tells the offline tools that this is a host, even if it runs no group. After a failure, the next start tries again. */
  makeGroupsFolder(): void {
    const { disk, isStopped } = this.#parts;
    const make = (): Task<void> => perform((done) => disk.makeDirectory(GROUPS_FOLDER, done));
    if (!isStopped()) this.#runBatch([], make, () => undefined);
  }

  /** Closes a group's node, and loads a new one from the same storage. */
  *reopen({ node, record }: HostedGroup<Machine>): Task<void> {
    const load = (): Task<void> => this.#load({ record, onDisk: "file", failure: null });
    const closeAndLoad = function* (): Task<void> {
      yield* perform((done) => node.close(() => done(null)));
      yield* load();
    };
    yield* perform((done) => this.#runBatch([record], closeAndLoad, done));
  }

  /** Returns once none of these groups is in a batch, which writes its file and adds it to the directory. */
  *awaitBatchOf(groups: readonly number[]): Task<void> {
    if (this.#batch.some(({ group }) => groups.includes(group)))
      yield* perform((done) => this.#batches.whenIdle(() => done(null)));
  }

  /** Calls back once the batch in progress has ended. */
  close(done: () => void): void {
    this.#timers.stop();
    this.#batches.whenIdle(done);
  }

  #runBatch(records: readonly GroupRecord[], body: () => Task<void>, done: (error: Error | null) => void): void {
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
    const { phases, isStopped } = this.#parts;
    // A batch in progress schedules the next one when it ends.
    if (this.#batches.isBusy || isStopped()) return;
    const starts: Start[] = [];
    for (const start of phases.startsIn("queued")) {
      // The file may exist even if writing it fails.
      starts.push({ ...start, onDisk: "file" });
      if (starts.length === MAX_BATCH) break;
    }
    if (starts.length === 0) return;
    for (const start of starts) phases.enter(start.record.group, { ...start, is: "writingFile" });
    const records = starts.map(({ record }) => record);
    const ended = (error: Error | null): void => {
      if (error !== null && !isStopped()) this.#retryLater(records, error.message);
    };
    this.#runBatch(records, () => this.#writeAndLoad(starts), ended);
  }

  *#writeAndLoad(starts: readonly Start[]): Task<void> {
    const records = starts.map(({ record }) => record);
    yield* writeGroupFiles(this.#parts.disk, records);
    const loads = starts.map((start) => () => this.#load(start));
    yield* together(loads, loads.length);
  }

  /** Gives a group a node, and opens its state machine. If that fails, the group is queued again, and the error is thrown. */
  *#load(start: Start): Task<void> {
    const { phases, local, isStopped, freeName } = this.#parts;
    const { record } = start;
    const directory = this.#parts.directory();
    const isRemoved = (): boolean => phases.of(record.group).is === "absent";
    if (directory === null || isStopped() || isRemoved()) return;
    freeName(record.name);
    phases.enter(record.group, { ...start, is: "loading" });
    const hosted = local.add(record, !local.isInitialMember(record));
    try {
      yield* perform((done) => directory.addGroup(hosted.node.loader, done));
      if (local.isClosed) throw new Error("the process was closed");
    } catch (error) {
      if (isRemoved()) return;
      phases.enter(record.group, { ...start, is: "queued" });
      this.#dropNode(hosted, asError(error).message);
      throw error;
    }
    if (isRemoved()) return;
    phases.enter(record.group, OPEN);
    // The batch does not wait, because restoring a snapshot can take long.
    runTask(
      () => local.open(hosted),
      () => undefined,
    );
  }

  #dropNode(hosted: HostedGroup<Machine>, failure: string): void {
    const { local } = this.#parts;
    local.forget(hosted);
    // Its state machine may be open.
    hosted.node.close(() => undefined);
    hosted.refusal = failure;
    // Other callers wait for a retry until their timeout, but a restore is told at once.
    if (hasStandIn(hosted.record.founding)) local.waiters.settleOpened(hosted);
  }

  /** Postpones those groups of a failed batch that have neither opened nor been removed. */
  #retryLater(batch: readonly GroupRecord[], failure: string): void {
    const { phases, warn } = this.#parts;
    const failed = batch.filter(({ group }) => "record" in phases.of(group));
    if (failed.length === 0) return;
    for (const record of failed) phases.enter(record.group, { is: "retrying", record, onDisk: "file", failure });
    this.#retry.startIfIdle(RETRY_MICROS, () => {
      for (const start of phases.startsIn("retrying")) phases.enter(start.record.group, { ...start, is: "queued" });
      this.schedule();
    });
    warn(`${groupsText(failed.map(({ name }) => name))} cannot be started on this node: ${failure}; retrying`);
  }
}
