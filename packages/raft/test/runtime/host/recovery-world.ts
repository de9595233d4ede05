/** Virtual hosts with in-memory or on-disk state machines, and the calls of the recovery procedures. */
import type { WantedChange } from "../../../src/runtime/group/membership/membership.js";
import type { BackupSource } from "../../../src/runtime/group/online-backup.js";
import { submitChange, submitRead } from "../../../src/runtime/group/requests.js";
import { BackupReader, type SavedState } from "../../../src/runtime/group/snapshots/backup-file.js";
import type { Run } from "../../../src/runtime/host/backups/run.js";
import type { ReplaceOptions } from "../../../src/runtime/host/backups/single-restore.js";
import type { GroupHost } from "../../../src/runtime/host/group-host.js";
import type { GroupRecord } from "../../../src/runtime/host/list/group-record.js";
import { encodeBackup, stateInBackup } from "../../../src/runtime/offline/backup.js";
import { writeBackup } from "../../../src/runtime/process/backup-io.js";
import { call, perform, runTask, type Task } from "../../../src/runtime/task.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { StateMachineDisk, storageOn } from "../../../src/sim/ports/state-machine-disk.js";
import { Ledger, VirtualHosts, type VirtualHostsOptions } from "./virtual-hosts.js";

export const upTo = (count: number): number[] => Array.from({ length: count }, (_, index) => index + 1);

export const CHANGE = { expectedIndex: null, timeoutMs: 20_000, onProgress: null, untilCommitted: false };

export function ledgerOn(disk: StateMachineDisk, canDestroy = false): Ledger {
  const ledger = new Ledger();
  const state = {
    chunks: () => ledger.snapshot(),
    fill: ([chunk = new Uint8Array(0)]: readonly Uint8Array[]) => ledger.restore(chunk),
    beginRestore: () => undefined,
  };
  const storage = storageOn(disk, state, { later: (_delay, body) => body(), syncMicros: 0 });
  const destroy = (done: (error: null) => void): void => {
    disk.wipe();
    done(null);
  };
  return Object.assign(ledger, { durable: canDestroy ? { ...storage, destroy } : storage });
}

/** Runs one of the tasks of `host.backups`. */
export function backupCall<T>(host: GroupHost<Ledger>, body: (run: Run) => Task<T>): Task<T> {
  return call((done) => host.backups.start(body, undefined, done));
}

/** Like `restoreGroup` with a file that has this state. It reads the state twice. */
export function restoreOn(
  host: GroupHost<Ledger>,
  name: string,
  state: SavedState,
  options: ReplaceOptions = {},
): Task<GroupRecord> {
  const read = encodeBackup({ clusterId: new Uint8Array(16), name: "a", incarnation: 1n, takenAt: "" }, state);
  return backupCall(host, function* (run) {
    const reader = new BackupReader();
    yield* read((bytes) => {
      reader.push(bytes);
      return perform((done) => done(null));
    });
    return yield* host.backups.restoreFrom(run, { name, read, ...reader.finish() }, options, [host.root.options.id]);
  });
}

export class RecoveryWorld extends VirtualHosts {
  /** By host and path, such as `a/3`. */
  readonly databases: Map<string, StateMachineDisk>;

  /** `pathOf` gives the path of a group's database. Without it, the state is in memory. One under `disposable/` has `destroy`. */
  constructor(
    names: string,
    pathOf: ((group: string, id: number) => string) | null = null,
    leases = false,
    options: VirtualHostsOptions["options"] = {},
  ) {
    const databases = new Map<string, StateMachineDisk>();
    const open = (path: string): Ledger => {
      const disk = databases.get(path) ?? new StateMachineDisk();
      databases.set(path, disk);
      return ledgerOn(disk, path.includes("/disposable/"));
    };
    super(names.split(""), {
      options: { snapshotLogEntries: 5, trailingEntries: 0, leases, ...options },
      each: (host) => (pathOf === null ? {} : { stateMachine: (group, id) => open(`${host}/${pathOf(group, id)}`) }),
    });
    this.databases = databases;
  }

  finish<T>(task: Task<T>): T {
    return this.result<T>((done) => runTask(() => task, done));
  }

  fill(name: string, group: string, count: number, members: readonly string[] | null = null): void {
    this.create(name, group, members);
    for (const value of upTo(count)) this.write(name, group, value);
  }

  restart(name: string): void {
    this.kill(name);
    this.start(name);
    this.until(`${name} is open`, () => this.at(name).opened);
  }

  /** Starts some work, cuts the power after this many disk operations, and restarts. Returns false if the work ended first. */
  cutPower(name: string, operations: number, work: (done: () => void) => void, seed = 7): boolean {
    const disk = this.at(name).virtualDisk;
    const limit = disk.operations + operations;
    let isDone = false;
    work(() => {
      isDone = true;
    });
    this.until("the next step", () => isDone || disk.operations >= limit);
    const random = new SeededRandom(operations, seed);
    this.losePower(name, random);
    for (const [path, database] of this.databases) if (path.startsWith(`${name}/`)) database.losePower(random);
    const wasInterrupted = !isDone;
    this.restart(name);
    return wasInterrupted;
  }

  *localBackup(name: string, group: string): Task<SavedState> {
    const disk = this.emptyDisk("vault").mount();
    const source = yield* call<BackupSource>((done) => this.node(name, group).openBackup("", done, true));
    const next = (): Task<Uint8Array | null> => call((done) => source.next(done));
    yield* writeBackup(disk, "backup", function* (put) {
      for (let bytes = yield* next(); bytes !== null; bytes = yield* next()) yield* put(bytes);
    });
    source.close();
    const { state } = yield* stateInBackup(disk, "backup");
    // Keep the snapshot in memory, so that another world can read it.
    const chunks: Uint8Array[] = [];
    if (state.snapshot === null) return state;
    yield* state.snapshot.body((chunk) => perform((done) => chunks.push(chunk) && done(null)));
    const body = function* (each: (chunk: Uint8Array) => Task<void>): Task<void> {
      for (const chunk of chunks) yield* each(chunk);
    };
    return { ...state, snapshot: { ...state.snapshot, body } };
  }

  restore(name: string, group: string, state: SavedState, options: ReplaceOptions = {}): void {
    this.finish(restoreOn(this.at(name).host, group, state, options));
  }

  /** A linearizable read. */
  values(name: string, group: string): readonly number[] {
    this.result((done) => submitRead(this.node(name, group), "linearizable", 20_000, done));
    return this.read(name, group);
  }

  changeGroup(name: string, group: string, { add = "", remove = "" }): void {
    const added = add.split("").map((each) => ({ name: each, address: this.at(each).address }));
    const wanted: WantedChange = { kind: "members", add: added, remove: remove.split("") };
    this.values(name, group);
    this.result((done) => submitChange(this.node(name, group), wanted, CHANGE, done));
  }

  /** Removes a host through host a, and lets the groups elect new leaders. */
  removeHost(name: string, force: boolean | readonly string[] = false): void {
    this.result((done) => this.at("a").host.changeHosts({ kind: "members", remove: [name] }, { ...CHANGE, force }, done));
    this.run(5000);
  }

  warnings(name: string): string {
    return this.at(name)
      .events.flatMap((event) => (event.type === "warning" ? event.message : []))
      .join("\n");
  }
}
