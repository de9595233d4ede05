/** Reads the start of a node's data. Nothing on disk names the state machine, so a tool has to recognize it by its bytes. */
import { EMPTY_BYTES, type Entry } from "../../core/types.js";
import { decodeSessionEntry } from "../group/session-table/request.js";
import { BodyReader } from "../group/snapshots/snapshot-body.js";
import { readBody } from "../group/snapshots/snapshot-file.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import { readBackup } from "./backup-io.js";

const MAX_COMMANDS = 100;

/** Bytes that a state machine wrote or was given. Data that cannot be read is left out. */
export interface DataSample {
  /** The first chunk of a snapshot, which is empty if the snapshot has none, or null if there is no snapshot. */
  readonly chunk: Uint8Array | null;
  /** The first 100 commands of the log, unless a chunk was found first. */
  readonly commands: readonly Uint8Array[];
}

/** A field is null if it cannot be read. */
interface LoggedEntry {
  readonly type: Entry["type"] | null;
  readonly data: Uint8Array | null;
}

/** Thrown to stop reading once the sample is complete. */
class SampleComplete extends Error {}

export class Sampler {
  #chunk: Uint8Array | null = null;
  readonly #commands: Uint8Array[] = [];
  #body = new BodyReader();

  get sample(): DataSample {
    return { chunk: this.#chunk, commands: this.#commands };
  }

  *readBackup(disk: Disk, path: string): Task<void> {
    const content = { snapshot: (bytes: Uint8Array) => this.#takeBody(bytes), entry: (entry: Entry) => this.#takeEntry(entry) };
    const { snapshotBytes } = yield* readBackup(disk, path, content);
    if (snapshotBytes > 0) this.#chunk = EMPTY_BYTES;
  }

  *readSnapshot(disk: Disk, path: string): Task<void> {
    this.#body = new BodyReader();
    yield* readBody(
      disk,
      path,
      () => undefined,
      (bytes) => this.#takeBody(bytes),
    );
    this.#body.finish();
    this.#chunk = EMPTY_BYTES;
  }

  *readLog(scan: Task<{ readonly entries: readonly LoggedEntry[] }>): Task<void> {
    for (const entry of (yield* scan).entries) this.#takeEntry(entry);
  }

  #takeBody(bytes: Uint8Array): undefined {
    this.#chunk = this.#body.push(bytes.slice()).find(({ part }) => part === "machine")?.bytes ?? null;
    if (this.#chunk !== null) throw new SampleComplete();
  }

  #takeEntry({ type, data }: LoggedEntry): void {
    const request = type === "session" ? decodeSessionEntry(data ?? EMPTY_BYTES) : null;
    if (request?.kind === "command") this.#commands.push(request.command);
    if (type === "command" && data !== null) this.#commands.push(data);
    if (this.#commands.length >= MAX_COMMANDS) throw new SampleComplete();
  }
}

/** Samples a backup. Never fails. */
export function* sampleBackup(disk: Disk, path: string): Task<DataSample> {
  const sampler = new Sampler();
  yield* attempt(sampler.readBackup(disk, path));
  return sampler.sample;
}

/** Ignores errors, because the operation that follows reads the same data and explains what is wrong with it. */
export function* attempt<T>(task: Task<T>): Task<T | null> {
  try {
    return yield* task;
  } catch {
    return null;
  }
}
