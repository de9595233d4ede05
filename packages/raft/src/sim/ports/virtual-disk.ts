/**
 * A virtual disk that loses data and fails like a real one. Writes stay in a cache until they are synced, and a power loss
 * discards a random subset of them. Operations may be slow, fail, or complete only partially. The disk outlives processes, and
 * `mount` attaches it to a new one.
 *
 * As in a real file system, contents and names become durable separately. `sync` persists a file's contents, sector by sector
 * (virtual-file.ts), and `syncDirectory` persists its name. A power loss keeps a prefix of each directory's unsynced changes. A
 * killed process loses its pending callbacks, but no completed write.
 */
import {
  type Disk,
  type DiskCallback,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type DiskResult,
} from "../../runtime/ports.js";
import type { SeededRandom } from "./random.js";
import type { Scheduler } from "./scheduler.js";
import { type PowerLossOutcome, VirtualFile } from "./virtual-file.js";

/** A directory change that is not durable yet. Null removes the name. */
interface NameChange {
  readonly folder: string;
  readonly names: readonly (readonly [path: string, content: VirtualFile | null])[];
}

export type OperationKind =
  | "open"
  | "read"
  | "write"
  | "sync"
  | "truncate"
  | "size"
  | "close"
  | "list"
  | "makeDirectory"
  | "rename"
  | "remove"
  | "syncDirectory"
  | "lock"
  | "unlock";

const BY_PATH: ReadonlySet<OperationKind> = new Set(["open", "makeDirectory", "rename", "remove", "syncDirectory"]);

/** In simulated clusters, a disk whose syncs are this fast also completes operations synchronously. */
export const QUICK_SYNC_MICROS = 500;

/** Options of the virtual disk. */
export interface VirtualDiskOptions {
  readonly scheduler: Scheduler;
  /** Determines how long operations take, and the partial effects of failed ones. */
  readonly random: SeededRandom;
  readonly location: string;
  /** Syncs of these files succeed and make nothing durable, as in a build that forgot to sync. */
  readonly ignoresSync?: (path: string) => boolean;
  /** How long a sync takes at most, in microseconds. Default 4,000; one in a hundred takes ten times as long. */
  readonly syncMicros?: number;
  /** Completes writes, and syncs that may block, synchronously. Default false. */
  readonly answersAtOnce?: boolean;
  /** Offers `checkLock`, which makes a node poll for `isDetached`. Default false. */
  readonly canDetach?: boolean;
}

/** The currently injected faults. Each count decreases when its fault occurs. */
export interface DiskFaults {
  failingSyncs: number;
  failingWrites: number;
  failingReads: number;
  shortReads: number;
  /** No space: creating and writing fail with ENOSPC. */
  full: boolean;
  /** Every sync takes this much longer, in microseconds. */
  extraSyncMicros: number;
}

const NO_FAULTS: DiskFaults = {
  failingSyncs: 0,
  failingWrites: 0,
  failingReads: 0,
  shortReads: 0,
  full: false,
  extraSyncMicros: 0,
};

/** @internal The disk of one simulated node. It tracks which data is durable and which a power loss can discard. */
export class VirtualDisk {
  readonly #options: VirtualDiskOptions;
  /** The names as processes see them, and as they are durable. */
  #names = new Map<string, VirtualFile>();
  #durableNames = new Map<string, VirtualFile>();
  #changes: NameChange[] = [];
  #folders = new Set<string>([""]);
  /** Counts mounts. Calls and callbacks of earlier ones are ignored. */
  #mount = 0;
  #lockedBy = 0;
  /** For tests: called before every operation. If it returns a code, the operation fails with it and has no effect. */
  before: ((kind: OperationKind, path: string, renamedFrom?: string) => DiskErrorCode | null) | null = null;
  /** Called for every fault that occurs. */
  onFault: ((what: keyof DiskFaults, path: string) => void) | null = null;
  /** Called for every file that a process removes. */
  onRemoved: ((path: string) => void) | null = null;
  faults: DiskFaults = { ...NO_FAULTS };
  /** True while the directory is deleted or renamed. As in POSIX, open files keep working. */
  isDetached = false;
  /** For tests: the size of the volume, from which the free space is reported. Only `faults.full` makes writes fail. */
  capacity = Number.POSITIVE_INFINITY;
  /** How many operations were requested. */
  operations = 0;

  constructor(options: VirtualDiskOptions) {
    this.#options = options;
  }

  /** The files as a reader of the whole disk would find them now. */
  get files(): ReadonlyMap<string, Uint8Array> {
    return new Map([...this.#names].map(([path, content]) => [path, content.all()]));
  }

  get usedBytes(): number {
    return this.#names.values().reduce((sum, { length }) => sum + length, 0);
  }

  get paths(): readonly string[] {
    return [...this.#names.keys()].sort();
  }

  get folders(): readonly string[] {
    return [...this.#folders].sort();
  }

  /** True if there are unsynced writes that a power loss could discard. */
  get isDirty(): boolean {
    for (const content of this.#names.values()) if (content.isDirty) return true;
    return false;
  }

  /** Changes bytes durably without the node's knowledge: bit rot, a misdirected write. */
  damage(path: string, change: (bytes: Uint8Array) => void): void {
    const content = this.#names.get(path);
    if (content === undefined) throw new Error(`${this.#options.location} has no file ${path}`);
    content.damage(change);
  }

  /** Fills this empty disk with a snapshot of another. */
  copyFrom(original: VirtualDisk): void {
    this.#folders = new Set(original.#folders);
    for (const [path, bytes] of original.files) {
      const content = new VirtualFile();
      content.write(0, bytes);
      content.sync();
      this.#names.set(path, content);
    }
    this.#durableNames = new Map(this.#names);
  }

  /** Replaces the disk by an empty one. */
  wipe(): void {
    this.kill();
    this.#names = new Map();
    this.#durableNames = new Map();
    this.#changes = [];
    this.#folders = new Set([""]);
  }

  /** Ends all faults. */
  repair(): void {
    this.faults = { ...NO_FAULTS };
  }

  /** The process has ended. What it wrote stays in the cache. */
  kill(): void {
    this.#mount += 1;
    this.#lockedBy = 0;
  }

  /** The machine loses its power. A random part of the unsynced data is kept. */
  powerLoss(random: SeededRandom, outcome: PowerLossOutcome = drawOutcome(random)): void {
    this.kill();
    // A directory whose files were removed without a sync returns, with some of them.
    for (const { folder } of this.#changes) this.#addFolder(folder);
    for (const folder of this.#folders) {
      const changes = this.#changes.filter((each) => each.folder === folder);
      for (const change of changes.slice(0, random.below(changes.length + 1))) apply(this.#durableNames, change);
    }
    this.#changes = [];
    const contents = new Set([...this.#names.values(), ...this.#durableNames.values()]);
    for (const content of contents) content.losePower(random, outcome);
    this.#names = new Map(this.#durableNames);
  }

  /** The view of one process. Callbacks run through `asNode`. Earlier views stop working. */
  mount(asNode: (body: () => void) => void = (body) => body()): Disk {
    this.#mount += 1;
    const mount = this.#mount;
    const { location, scheduler, random, answersAtOnce = false, canDetach = false } = this.#options;

    /** Runs `body` later if this mount is still alive then. `body` returns an error code or null. */
    const later = (
      kind: OperationKind,
      path: string,
      body: () => DiskErrorCode | null,
      done: (error: DiskError | null) => void,
      early: DiskErrorCode | null = this.#strike(kind, path),
      atOnce = false,
    ): void => {
      if (mount !== this.#mount) return;
      this.operations += 1;
      const end = (): (() => void) => {
        const code = early ?? body();
        return () => done(code === null ? null : new DiskError(code, kind, `${location}/${path}`, "on the virtual disk"));
      };
      if (atOnce) return end()();
      scheduler.schedule(this.#latency(kind), () => {
        if (mount === this.#mount) asNode(end());
      });
    };
    const change = (path: string, ...names: NameChange["names"]): void => {
      const noted = { folder: folderOf(path), names };
      apply(this.#names, noted);
      this.#changes.push(noted);
    };

    const fileOf = (path: string, content: VirtualFile): DiskFile => {
      let busy = false;
      const exclusively = (
        kind: "write" | "sync",
        body: () => DiskErrorCode | null,
        done: DiskCallback,
        early: DiskErrorCode | null,
        atOnce: boolean,
      ): void => {
        if (busy) throw new Error(`${path}: a ${kind} was requested while another write or sync is in flight`);
        busy = true;
        later(
          kind,
          path,
          body,
          (error) => {
            busy = false;
            done(error);
          },
          early,
          atOnce,
        );
      };
      return {
        path,
        read: (position, length, done, space) => {
          let read: Uint8Array | null = null;
          const wanted = this.#shortened(length, path);
          const body = (): null => {
            read = content.read(position, wanted);
            // Overwrite the caller's buffer as a real disk does, which exposes any view that outlives its read.
            space?.set(read);
            read = space?.subarray(0, read.length) ?? read;
            return null;
          };
          later("read", path, body, (error) => done(error, error === null ? read : null));
        },
        write: (position, data, done) => {
          // The data is now in the cache, so it survives a kill but may not survive a power loss.
          if (mount !== this.#mount) return;
          const code = this.#strike("write", path);
          // A failed write may have written a part.
          const written = code === null ? data : data.subarray(0, random.below(data.length + 1));
          if (written.length > 0) content.write(position, written);
          exclusively("write", () => null, done, code, answersAtOnce);
        },
        sync: (done, mayBlock = false) => {
          const code = this.#strike("sync", path);
          exclusively(
            "sync",
            () => {
              if (code !== null) content.failSync(random);
              else if (this.#options.ignoresSync?.(this.#nameOf(content)) !== true) content.sync();
              return code;
            },
            done,
            null,
            answersAtOnce && mayBlock && this.faults.extraSyncMicros === 0,
          );
        },
        truncate: (length, done) => {
          const body = (): null => {
            content.truncate(length);
            return null;
          };
          later("truncate", path, body, done);
        },
        size: (done) => {
          later(
            "size",
            path,
            () => null,
            (error) => done(error, error === null ? content.length : null),
          );
        },
        close: (done) => later("close", path, () => null, done),
      };
    };

    const checkLock = (): DiskError | null =>
      this.isDetached ? new DiskError("OTHER", "lock", location, "the data directory was deleted or renamed") : null;

    return {
      location,
      freeBytes: (done) => done(null, this.faults.full ? 0 : this.capacity - this.usedBytes),
      ...(canDetach && { checkLock }),
      open: (path, mode, done: DiskResult<DiskFile>) => {
        let file: DiskFile | null = null;
        const body = (): DiskErrorCode | null => {
          const there = this.#names.get(path);
          if (mode === "create") {
            if (there !== undefined) return "EEXIST";
            if (this.faults.full) {
              this.onFault?.("full", path);
              return "ENOSPC";
            }
            const content = new VirtualFile();
            change(path, [path, content]);
            file = fileOf(path, content);
          } else {
            if (there === undefined) return "ENOENT";
            file = fileOf(path, there);
          }
          return null;
        };
        later("open", path, body, (error) => done(error, error === null ? file : null));
      },
      list: (path, done) => {
        let names: string[] = [];
        const body = (): DiskErrorCode | null => {
          if (!this.#folders.has(path)) return "ENOENT";
          const start = path === "" ? 0 : path.length + 1;
          for (const each of this.#childrenOf(path)) names.push(each.slice(start));
          names = names.sort();
          return null;
        };
        later("list", path, body, (error) => done(error, error === null ? names : null));
      },
      makeDirectory: (path, done) => {
        // Directories are durable immediately, because losing one would lose all its files.
        const body = (): null => {
          this.#addFolder(path);
          return null;
        };
        later("makeDirectory", path, body, done);
      },
      rename: (from, to, done) => {
        const body = (): DiskErrorCode | null => {
          const content = this.#names.get(from);
          if (content === undefined) return "ENOENT";
          // One change: the new name appears when the old one disappears.
          change(to, [to, content], [from, null]);
          return null;
        };
        later("rename", to, body, done, this.#strike("rename", to, from));
      },
      remove: (path, done) => {
        const body = (): DiskErrorCode | null => {
          if (!this.#names.has(path)) return "ENOENT";
          this.onRemoved?.(path);
          change(path, [path, null]);
          return null;
        };
        later("remove", path, body, done);
      },
      removeDirectory: (path, done) => {
        const body = (): DiskErrorCode | null => {
          if (this.#childrenOf(path).length > 0) return "OTHER";
          return this.#folders.delete(path) ? null : "ENOENT";
        };
        later("remove", path, body, done);
      },
      syncDirectory: (path, done) => {
        const body = (): null => {
          for (const each of this.#changes) if (each.folder === path) apply(this.#durableNames, each);
          this.#changes = this.#changes.filter((each) => each.folder !== path);
          return null;
        };
        later("syncDirectory", path, body, done);
      },
      lock: (done) => {
        const body = (): DiskErrorCode | null => {
          if (this.#lockedBy === mount) return "EEXIST";
          this.#lockedBy = mount;
          return null;
        };
        later("lock", "", body, done);
      },
      unlock: (done) => {
        this.#lockedBy = 0;
        later("unlock", "", () => null, done);
      },
    };
  }

  #addFolder(path: string): void {
    for (let folder = path; folder !== ""; folder = folderOf(folder)) this.#folders.add(folder);
  }

  #childrenOf(path: string): readonly string[] {
    return [...this.#names.keys(), ...this.#folders].filter((each) => each !== "" && folderOf(each) === path);
  }

  /** The current name of a file, which may have been renamed while it was open. */
  #nameOf(content: VirtualFile): string {
    for (const [path, each] of this.#names) if (each === content) return path;
    return "";
  }

  /** The error to inject into this operation, or null. */
  #strike(kind: OperationKind, path: string, renamedFrom?: string): DiskErrorCode | null {
    const early = this.before?.(kind, path, renamedFrom) ?? null;
    if (early !== null) return early;
    if (this.isDetached && BY_PATH.has(kind)) return "OTHER";
    const { faults } = this;
    const spend = (what: "failingSyncs" | "failingWrites" | "failingReads"): DiskErrorCode | null => {
      if (faults[what] <= 0) return null;
      faults[what] -= 1;
      this.onFault?.(what, path);
      return "EIO";
    };
    if (kind === "sync") return spend("failingSyncs");
    if (kind === "read") return spend("failingReads");
    if (kind !== "write") return null;
    if (faults.full) {
      this.onFault?.("full", path);
      return "ENOSPC";
    }
    return spend("failingWrites");
  }

  #shortened(length: number, path: string): number {
    if (this.faults.shortReads <= 0 || length < 2) return length;
    this.faults.shortReads -= 1;
    this.onFault?.("shortReads", path);
    return this.#options.random.below(length);
  }

  #latency(kind: OperationKind): number {
    const { random, syncMicros = 4000 } = this.#options;
    if (kind === "sync" || kind === "syncDirectory") {
      const usual = random.chance(10) ? random.below(syncMicros * 10) : random.between(50, syncMicros);
      return usual + this.faults.extraSyncMicros;
    }
    return random.between(1, 50);
  }
}

/** Picks one outcome for the whole disk, so that losing everything, losing nothing and tearing a write are all common. */
function drawOutcome(random: SeededRandom): PowerLossOutcome {
  return { keepPerMille: random.pick([0, 500, 900, 1000]) ?? 500, torn: random.chance(250), garbles: false };
}

function folderOf(path: string): string {
  return path.slice(0, Math.max(0, path.lastIndexOf("/")));
}

function apply(names: Map<string, VirtualFile>, change: NameChange): void {
  for (const [path, content] of change.names) {
    if (content === null) names.delete(path);
    else names.set(path, content);
  }
}
