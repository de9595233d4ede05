/** Creates and removes a host's groups as the group list changes, regardless of which host changed it. reconcile.ts decides. */
import type { Index } from "../../core/types.js";
import type { StateMachine } from "../api/state-machine.js";
import type { Group } from "../group/group.js";
import type { StoredGroup } from "../group/storage.js";
import type { Ports, TimerHandle } from "../ports.js";
import type { Directory } from "../process/data-directory.js";
import type { ProcessResources } from "../process/process-resources.js";
import { asError, OneByOne, perform, runTask, type Task, together } from "../task.js";
import { type GroupRecord, readGroupFiles, removeGroupFile, writeGroupFiles } from "./group-files.js";
import type { GroupList } from "./group-list.js";
import type { HostedGroup, LocalGroups } from "./local-groups.js";
import { stepFor } from "./reconcile.js";
import { hasStandIn } from "./restore-group.js";

/** The number of groups that are created together, sharing their syncs. */
const MAX_CREATE_BATCH = 64;
/** The delay before retrying a directory change that failed, for example for lack of space. */
const RETRY_MICROS = 1_000_000;
const STORAGE_IN_USE =
  "a restored group needs empty storage, but its state machine opened the data of another group: move that storage aside, or include the group's id in its path";

export class Reconciler<Machine extends StateMachine> {
  readonly #root: Group<GroupList>;
  readonly #local: LocalGroups<Machine>;
  readonly #process: ProcessResources;
  readonly #ports: Ports;
  /** The groups that may have to be created or removed here, according to `#reconciledList`. */
  readonly #unreconciled = new Map<number, GroupRecord>();
  #reconciledList: GroupList | null = null;
  /** The indexes of the removal markers, including those from before a restart. The last one is current. */
  #removalMarkers: readonly Index[] = [];
  #isReconciling = false;
  /** Applies changes from the group list to the directory, one at a time. */
  readonly #changes = new OneByOne();
  #retry: TimerHandle | null = null;
  /** Groups that could not be created or removed locally since the retry timer was set. The others proceed meanwhile. */
  readonly #failed = new Set<number>();

  constructor(root: Group<GroupList>, local: LocalGroups<Machine>, hostProcess: ProcessResources, ports: Ports) {
    this.#root = root;
    this.#local = local;
    this.#process = hostProcess;
    this.#ports = ports;
  }

  get directory(): Directory | null {
    return this.#process.directory;
  }

  *readGroups(): Task<readonly StoredGroup[]> {
    const { records, marks } = yield* readGroupFiles(this.#ports.disk);
    this.#removalMarkers = marks;
    return records.map((record) => this.#local.add(record).node.loader);
  }

  /** `forgotten` is a group that is no longer hosted. */
  schedule(forgotten?: GroupRecord): void {
    if (forgotten !== undefined) return void this.#unreconciled.set(forgotten.group, forgotten);
    if (this.#isReconciling || this.#local.isClosed) return;
    this.#isReconciling = true;
    this.#ports.clock.setImmediate(() => {
      this.#isReconciling = false;
      this.#changeNext();
    });
  }

  #changeNext(): void {
    const list = this.#root.running?.runner.machine;
    const { directory } = this.#process;
    if (list === undefined || directory === null || this.#changes.isBusy || this.#local.isClosed) return;
    // A list that was restored from a snapshot does not know which groups it has lost.
    if (list !== this.#reconciledList) for (const { record } of this.#local.all) this.#unreconciled.set(record.group, record);
    this.#reconciledList = list;
    for (const record of list.takeChanges()) this.#unreconciled.set(record.group, record);
    const marker = Math.max(0, ...this.#removalMarkers);
    const missing: GroupRecord[] = [];
    for (const [group, record] of this.#unreconciled) {
      const hosted = this.#local.get(group);
      const step = stepFor(group, list, { isHosted: hosted !== undefined, marker });
      if (step === "none") this.#unreconciled.delete(group);
      if (this.#failed.has(group)) continue;
      if (step === "open" && missing.length < MAX_CREATE_BATCH) missing.push(record);
      if (step === "remove" && hosted !== undefined && hosted.state !== "opening")
        return this.#change(`the files of group "${record.name}" cannot be removed from this node`, [record], () =>
          this.#remove(directory, hosted, list.knownThrough),
        );
    }
    // These groups were removed while their entries were still in the log. A group that is still listed resumes from its log.
    for (const group of directory.unclaimed()) if (list.hasRemoved(group)) directory.forgetGroup(group);
    this.#local.settleRemoved((group) => list.hasRemoved(group));
    const what = missing.length === 1 ? `group "${missing[0]?.name}"` : `${missing.length} groups`;
    if (missing.length > 0) this.#change(`${what} cannot be started on this node`, missing, () => this.#add(directory, missing));
  }

  /** `what` is the warning to emit if the change fails. */
  #change(what: string, records: readonly GroupRecord[], body: () => Task<unknown>): void {
    this.#changes.run(body, (error) => {
      this.schedule();
      if (error === null || this.#local.isClosed) return;
      this.#root.warning(`${what}: ${error.message}; retrying`);
      for (const { group } of records) this.#failed.add(group);
      const { clock } = this.#ports;
      this.#retry ??= clock.setTimer(clock.now() + RETRY_MICROS, () => {
        this.#retry = null;
        this.#failed.clear();
        this.schedule();
      });
    });
  }

  *#add(directory: Directory, records: readonly GroupRecord[]): Task<void> {
    yield* writeGroupFiles(this.#ports.disk, records);
    if (!this.#local.isClosed)
      yield* together(
        records.map((record) => () => this.#begin(directory, record)),
        Number.POSITIVE_INFINITY,
      );
  }

  *#begin(directory: Directory, record: GroupRecord): Task<void> {
    const hosted = this.#local.add(record);
    const isRestored = hasStandIn(record.founding);
    const hasLog = isRestored && directory.unclaimed().includes(record.group);
    try {
      yield* perform((done) => directory.addGroup(hosted.node.loader, done));
      if (this.#local.isClosed) throw new Error("the process was closed");
      // The database of a removed group would pass for a prefix of the restored log, and this member would silently diverge.
      if (isRestored && !hasLog && directory.storageOf(record.group).checkpoint !== null) throw new Error(STORAGE_IN_USE);
    } catch (error) {
      this.#local.forget(record);
      // Its state machine may be open.
      hosted.node.close(() => undefined);
      hosted.refusal = asError(error).message;
      if (isRestored) this.#local.settleWaiting(hosted);
      throw error;
    }
    runTask(
      () => this.#local.open(hosted),
      () => undefined,
    );
  }

  /** `through` is an index of the group list at which the group no longer exists. */
  *#remove(directory: Directory, hosted: HostedGroup<Machine>, through: Index): Task<void> {
    const { group } = hosted.record;
    hosted.state = "ending";
    yield* perform((done) => hosted.node.close(() => done(null)));
    // The marker may exist even if the attempt fails.
    this.#removalMarkers = [...this.#removalMarkers.filter((mark) => mark !== through), through];
    yield* removeGroupFile(this.#ports.disk, group, through, this.#removalMarkers);
    // The new marker supersedes lower ones. A higher marker from before a restart stays.
    this.#removalMarkers = this.#removalMarkers.filter((mark) => mark >= through);
    directory.forgetGroup(group);
    this.#local.forget(hosted.record);
  }

  /** Opens a group again, after its storage has been filled. */
  *reopen(directory: Directory, hosted: HostedGroup<Machine>): Task<void> {
    yield* perform((done) => this.#changes.run(() => this.#reopen(directory, hosted), done));
  }

  *#reopen(directory: Directory, hosted: HostedGroup<Machine>): Task<void> {
    yield* perform((done) => hosted.node.close(() => done(null)));
    if (!this.#local.isClosed && hosted.state !== "ending") yield* this.#begin(directory, hosted.record);
  }

  isOpening(through: Index): boolean {
    const list = this.#root.running?.runner.machine;
    const isAwaited = (group: number): boolean => group <= through && !this.#failed.has(group);
    return [...(list?.groups ?? [])].some(
      ({ group }) => isAwaited(group) && (this.#local.get(group)?.state ?? "opening") === "opening",
    );
  }

  /** Calls back once all pending writes have finished. */
  close(done: () => void): void {
    if (this.#retry !== null) this.#ports.clock.clearTimer(this.#retry);
    this.#changes.run(function* () {}, done);
  }
}
