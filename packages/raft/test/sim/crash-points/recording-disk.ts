/**
 * A disk that records every operation with its data. By default it completes operations synchronously, so that a node can be
 * opened in one call. With a `delay`, operations take time and overlap.
 *
 * Data reaches the cache as soon as `write` is called. Syncs and directory changes take effect when they call back. A crash
 * during an operation is therefore equivalent to a crash before it, after it, or partway through a write.
 */
import {
  type Disk,
  type DiskCallback,
  DiskError,
  type DiskErrorCode,
  type DiskFile,
  type DiskResult,
} from "../../../src/runtime/ports.js";
import { applyEffect, type Content, copyOf, type DiskState, type Effect, EMPTY_IMAGE, folderOf, stateOf } from "./disk-state.js";

/** Calls `complete` when the operation is to take effect: at once, or later. */
export type IoDelay = (operation: string, path: string, complete: () => void) => void;

/** What must survive a crash after this many effects. */
export interface Expectation<Expected> {
  readonly at: number;
  readonly expected: Expected;
}

/** The history of a disk: its initial state, all effects, and what a crash had to leave at each point. */
export interface Recording<Expected> {
  readonly beginning: DiskState;
  readonly effects: readonly Effect[];
  readonly expectations: readonly Expectation<Expected>[];
  /** How many operations were requested, including reads. */
  readonly operations: number;
}

export class RecordingDisk<Expected> implements Recording<Expected> {
  readonly beginning: DiskState;
  readonly effects: Effect[] = [];
  readonly expectations: Expectation<Expected>[] = [];
  operations = 0;
  readonly #state: DiskState;
  readonly #delay: IoDelay;
  readonly #records: boolean;
  /** Counts processes. Callbacks of earlier ones are dropped. */
  #process = 0;
  #locked = false;

  /** `records`: false if nobody will read the effects. */
  constructor(
    beginning: DiskState = stateOf(EMPTY_IMAGE),
    delay: IoDelay = (_operation, _path, complete) => complete(),
    records = true,
  ) {
    this.beginning = copyOf(beginning);
    this.#state = copyOf(beginning);
    this.#delay = delay;
    this.#records = records;
  }

  /** Sets what must survive a crash from now on. */
  expect(expected: Expected): void {
    this.expectations.push({ at: this.effects.length, expected });
  }

  #happen(effect: Effect): void {
    if (this.#records) this.effects.push(effect.kind === "write" ? { ...effect, data: effect.data.slice() } : effect);
    applyEffect(this.#state, effect);
  }

  /** Mounts the disk for a new process. The previous process's callbacks are dropped, but its writes remain. */
  mount(): Disk {
    this.#process += 1;
    this.#locked = false;
    const mounted = this.#process;
    const state = this.#state;
    const isAlive = (): boolean => mounted === this.#process;
    /** Runs `body` when the operation is due, and reports the outcome. */
    const operate = (operation: string, path: string, body: () => DiskErrorCode | null, done: DiskCallback): void => {
      if (!isAlive()) return;
      this.operations += 1;
      this.#delay(operation, path, () => {
        if (!isAlive()) return;
        const code = body();
        done(code === null ? null : new DiskError(code, operation, path, "on the recording disk"));
      });
    };
    const happen = (effect: Effect): null => {
      this.#happen(effect);
      return null;
    };
    const fileOf = (path: string, content: Content): DiskFile => {
      const { file } = content;
      let busy = false;
      const exclusively = (operation: "write" | "sync", body: () => null, done: DiskCallback): void => {
        if (busy) throw new Error(`${path}: a ${operation} was requested while another write or sync is in flight`);
        busy = true;
        operate(operation, path, body, (error) => {
          busy = false;
          done(error);
        });
      };
      return {
        path,
        read: (position, length, done) => {
          let read: Uint8Array | null = null;
          const body = (): null => {
            read = content.bytes.slice(position, position + length);
            return null;
          };
          operate("read", path, body, (error) => done(error, read));
        },
        write: (position, data, done) => {
          if (!isAlive()) return;
          happen({ kind: "write", file, position, data });
          exclusively("write", () => null, done);
        },
        sync: (done) => exclusively("sync", () => happen({ kind: "sync", file }), done),
        truncate: (length, done) => operate("truncate", path, () => happen({ kind: "truncate", file, length }), done),
        size: (done) =>
          operate(
            "size",
            path,
            () => null,
            (error) => done(error, content.bytes.length),
          ),
        close: (done) => operate("close", path, () => null, done),
      };
    };
    const open = (path: string, mode: "read" | "write" | "create", done: DiskResult<DiskFile>): void => {
      let opened: DiskFile | null = null;
      const body = (): DiskErrorCode | null => {
        if (mode === "create") {
          if (state.names.has(path)) return "EEXIST";
          if (!state.folders.has(folderOf(path))) return "ENOENT";
          happen({ kind: "create", path, file: state.nextFile });
        }
        const content = state.names.get(path);
        if (content === undefined) return "ENOENT";
        opened = fileOf(path, content);
        return null;
      };
      operate("open", path, body, (error) => done(error, opened));
    };
    const list = (path: string, done: DiskResult<readonly string[]>): void => {
      let names: readonly string[] | null = null;
      const body = (): DiskErrorCode | null => {
        if (!state.folders.has(path)) return "ENOENT";
        names = [...state.names.keys()]
          .filter((each) => folderOf(each) === path)
          .map((each) => each.slice(path === "" ? 0 : path.length + 1))
          .sort();
        return null;
      };
      operate("list", path, body, (error) => done(error, names));
    };
    const ifThere = (path: string, effect: Effect): DiskErrorCode | null => (state.names.has(path) ? happen(effect) : "ENOENT");
    return {
      location: "the recording disk",
      open,
      list,
      makeDirectory: (path, done) =>
        operate("makeDirectory", path, () => (state.folders.has(path) ? null : happen({ kind: "makeDirectory", path })), done),
      rename: (from, to, done) => operate("rename", to, () => ifThere(from, { kind: "rename", from, to }), done),
      remove: (path, done) => operate("remove", path, () => ifThere(path, { kind: "remove", path }), done),
      syncDirectory: (path, done) => operate("syncDirectory", path, () => happen({ kind: "syncDirectory", path }), done),
      lock: (done) => {
        const body = (): DiskErrorCode | null => {
          const held = this.#locked;
          this.#locked = true;
          return held ? "EEXIST" : null;
        };
        operate("lock", "", body, done);
      },
      unlock: (done) => {
        this.#locked = false;
        operate("unlock", "", () => null, done);
      },
    };
  }
}
