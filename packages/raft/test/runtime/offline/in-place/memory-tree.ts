/**
 * A file system in memory whose folders can be renamed and removed, which the simulator's disks do not allow. Operations complete
 * synchronously. A change of names is durable after a sync of a folder that it touches, and content after a sync of its file.
 */
import type { TreeDisk } from "../../../../src/runtime/offline/in-place.js";
import { type DiskCallback, DiskError, type DiskErrorCode, type DiskFile } from "../../../../src/runtime/ports.js";
import type { SeededRandom } from "../../../../src/sim/ports/random.js";

/** The arrays are never modified, so images can share them. */
interface File {
  bytes: Uint8Array;
  durable: Uint8Array;
  writtenAt: number;
}

class Folder {
  readonly entries = new Map<string, File | Folder>();
  readonly durable = new Map<string, File | Folder>();
  lockedBy: Process | null = null;
}

/** Names that change atomically. Null removes a name. */
type Change = readonly (readonly [folder: Folder, name: string, node: File | Folder | null])[];

/** A user of the file system. Once it has died, its locks are free and its operations never complete. */
export class Process {
  isAlive = true;
  /** Runs before every operation that changes something, and may kill the process. */
  beforeStep: () => void = () => undefined;
}

export class MemoryTree {
  readonly #wallMs: () => number;
  readonly #root: Folder;
  #unsynced: Change[] = [];

  constructor(wallMs: () => number, root = new Folder()) {
    this.#wallMs = wallMs;
    this.#root = root;
  }

  has(path: string): boolean {
    return this.#find(path) !== undefined;
  }

  /** A copy of what a crash would leave now: everything after a kill, and a random part of the unsynced changes after a power loss. */
  image(powerLoss: SeededRandom | null = null): MemoryTree {
    const kept = this.#withPredecessors(() => powerLoss?.chance(400) ?? true);
    const copy = (node: File | Folder): File | Folder => {
      if (!(node instanceof Folder)) {
        const bytes = powerLoss?.chance(500) === true ? node.durable : node.bytes;
        return { bytes, durable: bytes, writtenAt: node.writtenAt };
      }
      const names = new Map(node.durable);
      for (const [folder, name, child] of kept.flat()) if (folder === node) setName(names, name, child);
      const result = new Folder();
      for (const [name, child] of names) result.entries.set(name, copy(child));
      for (const [name, child] of result.entries) result.durable.set(name, child);
      return result;
    };
    return new MemoryTree(this.#wallMs, copy(this.#root) as Folder);
  }

  /** The selected changes, and those that precede them in the same folders. */
  #withPredecessors(selects: (change: Change) => boolean): Change[] {
    const folders = new Set<Folder>();
    const taken: Change[] = [];
    for (const change of this.#unsynced.toReversed()) {
      if (!selects(change) && !change.some(([folder]) => folders.has(folder))) continue;
      for (const [folder] of change) folders.add(folder);
      taken.unshift(change);
    }
    return taken;
  }

  #sync(synced: Folder): void {
    const changes = this.#withPredecessors((change) => change.some(([folder]) => folder === synced));
    for (const [folder, name, node] of changes.flat()) setName(folder.durable, name, node);
    this.#unsynced = this.#unsynced.filter((change) => !changes.includes(change));
  }

  #find(path: string): File | Folder | undefined {
    let node: File | Folder | undefined = this.#root;
    for (const name of partsOf(path)) node = node instanceof Folder ? node.entries.get(name) : undefined;
    return node;
  }

  #rename(...names: (readonly [path: string, node: File | Folder | null])[]): DiskErrorCode | null {
    const change: Change[number][] = [];
    for (const [path, node] of names) {
      const parts = partsOf(path);
      const folder = this.#find(parts.slice(0, -1).join("/"));
      if (!(folder instanceof Folder)) return "ENOENT";
      change.push([folder, parts.at(-1) ?? "", node]);
    }
    for (const [folder, name, node] of change) setName(folder.entries, name, node);
    this.#unsynced.push(change);
    return null;
  }

  #makeFolder(path: string): Folder {
    let folder = this.#root;
    for (const name of partsOf(path)) {
      if (!folder.entries.has(name)) {
        const created = new Folder();
        folder.entries.set(name, created);
        this.#unsynced.push([[folder, name, created]]);
      }
      this.#sync(folder);
      folder = folder.entries.get(name) as Folder;
    }
    return folder;
  }

  /** Everything below a path and the path itself, in an order in which it can be removed. */
  #walk(path: string): string[] {
    const node = this.#find(path);
    if (!(node instanceof Folder)) return node === undefined ? [] : [path];
    return [...[...node.entries.keys()].sort().flatMap((name) => this.#walk(`${path}/${name}`)), path];
  }

  mount(process = new Process(), location = ""): TreeDisk {
    const at = (path: string): string => `${location}/${path}`;
    const errorOf = (code: DiskErrorCode, path: string): DiskError => new DiskError(code, "access", at(path), "in memory");
    const step = (path: string, done: DiskCallback, body: () => DiskErrorCode | null): void => {
      if (process.isAlive) process.beforeStep();
      if (!process.isAlive) return;
      const code = body();
      done(code === null ? null : errorOf(code, path));
    };
    const withNode = <T>(
      path: string,
      done: (error: DiskError | null, result: T | null) => void,
      body: (node: File | Folder) => T,
    ) => {
      const node = this.#find(at(path));
      if (process.isAlive) done(node === undefined ? errorOf("ENOENT", path) : null, node === undefined ? null : body(node));
    };
    let locked: Folder | null = null;
    const disk: TreeDisk = {
      location: location || "/",
      open: (path, mode, done) => {
        const open = (): void => withNode(path, done, (node) => this.#open(path, node as File, step));
        if (mode !== "create") return open();
        const file = { bytes: new Uint8Array(0), durable: new Uint8Array(0), writtenAt: this.#wallMs() };
        const create = () => (this.has(at(path)) ? "EEXIST" : this.#rename([at(path), file]));
        step(path, (error) => (error === null ? open() : done(error, null)), create);
      },
      list: (path, done) => withNode(path, done, (node) => [...(node as Folder).entries.keys()].sort()),
      ageOf: (path, done) => withNode(path, done, (node) => this.#wallMs() - (node as File).writtenAt),
      makeDirectory: (path, done) =>
        step(path, done, () => {
          this.#makeFolder(at(path));
          return null;
        }),
      rename: (from, to, done) =>
        step(to, done, () => {
          const [node, replaced] = [this.#find(at(from)), this.#find(at(to))];
          if (node === undefined) return "ENOENT";
          if (replaced instanceof Folder && replaced.entries.size > 0) return "OTHER";
          return this.#rename([at(to), node], [at(from), null]);
        }),
      remove: (path, done) => step(path, done, () => (this.has(at(path)) ? this.#rename([at(path), null]) : "ENOENT")),
      removeTree: (path, done) => {
        for (const each of this.#walk(at(path)))
          step(
            path,
            () => undefined,
            () => this.#rename([each, null]),
          );
        if (process.isAlive) done(null);
      },
      syncDirectory: (path, done) =>
        step(path, done, () => {
          const folder = this.#find(at(path));
          if (folder instanceof Folder) this.#sync(folder);
          return folder === undefined ? "ENOENT" : null;
        }),
      lock: (done) => {
        const folder = this.#makeFolder(location);
        if (folder.lockedBy?.isAlive === true) return done(errorOf("EEXIST", ""));
        folder.lockedBy = process;
        locked = folder;
        done(null);
      },
      unlock: (done) => {
        if (locked !== null) locked.lockedBy = null;
        locked = null;
        done(null);
      },
      subdirectory: (path) => this.mount(process, at(path)),
    };
    return disk;
  }

  #open(path: string, file: File, step: (path: string, done: DiskCallback, body: () => null) => void): DiskFile {
    const rewrite = (done: DiskCallback, length: number, position = 0, data: Uint8Array = new Uint8Array(0)): void =>
      step(path, done, () => {
        const bytes = new Uint8Array(length);
        bytes.set(file.bytes.subarray(0, length));
        bytes.set(data, position);
        Object.assign(file, { bytes, writtenAt: this.#wallMs() });
        return null;
      });
    return {
      path,
      read: (position, length, done) => done(null, file.bytes.slice(position, position + length)),
      write: (position, data, done) => rewrite(done, Math.max(file.bytes.length, position + data.length), position, data),
      truncate: (length, done) => rewrite(done, length),
      sync: (done) =>
        step(path, done, () => {
          file.durable = file.bytes;
          return null;
        }),
      size: (done) => done(null, file.bytes.length),
      close: (done) => done(null),
    };
  }
}

function partsOf(path: string): string[] {
  return path.split("/").filter((name) => name !== "");
}

function setName(names: Map<string, File | Folder>, name: string, node: File | Folder | null): void {
  if (node === null) names.delete(name);
  else names.set(name, node);
}
