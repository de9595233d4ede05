/**
 * Decides on the leader whether a command with a `key` runs. The promise: within `limits.keyMs`, it is applied once, and every repetition
 * gets its result.
 *
 * 1. The result is stored by the slot that has the command's changes, so either both are applied or neither is.
 * 2. A repetition also sees the keys of unapplied entries. Its own entry is applied only after those (the base check).
 * 3. No key is evicted. A full table refuses new keys, and a result that is too large fails its command.
 */
import { shown } from "../../runtime/api/given-options.js";
import { encodeRefusal, type KeyedCommand, splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import type { Applied } from "./applied.js";
import { digestOf } from "./argument-digest.js";
import type { Failure, Ran } from "./command-run.js";
import type { Step } from "./entries.js";
import { bytesOfKey, KeyTable, type StoredKey, textOf } from "./key-table.js";

/** Under a steady load, the expired keys of this long are swept together. */
const SWEEP_INTERVAL_MS = 1000;

export class LeaderKeys {
  readonly #applied: Applied;
  readonly #now: () => number;
  /** The keys of unapplied entries. */
  #staged = new KeyTable();
  /** The number of keys that the applied table had added before those. */
  #addedBefore = 0;
  /** The table's time minus this leader's clock. It is set on first use, when the whole log is applied. */
  #offset: number | null = null;
  #sweptAt = Number.NEGATIVE_INFINITY;

  constructor(applied: Applied, now: () => number) {
    this.#applied = applied;
    this.#now = now;
  }

  get #time(): number {
    const now = this.#now();
    this.#offset ??= this.#applied.keys.time - now;
    return Math.max(Math.floor(this.#offset + now), this.#staged.time, this.#applied.keys.time);
  }

  get #limits(): Applied["definition"]["versioning"]["limits"] {
    return this.#applied.definition.versioning.limits;
  }

  /** The whole log is applied, so any keys that are still staged and not in the table are lost. */
  endPipeline(): void {
    if (this.#staged.oldest !== undefined) this.#staged = new KeyTable();
    this.#addedBefore = this.#applied.keys.added;
  }

  /** Returns the result of a repetition, or else the key for `store`. Throws what the codec throws. */
  find({ key, command }: KeyedCommand): Uint8Array | Omit<StoredKey, "result"> {
    const { keys, definition } = this.#applied;
    const { name = "", args = command } = splitCommand(command) ?? {};
    const [id, at, digest] = [
      `${name.length}:${name}${key}`,
      this.#time,
      digestOf(definition.codec, decode(definition.codec, args)),
    ];
    const stored = this.#staged.get(id) ?? keys.get(id);
    if (stored === undefined || stored.at < at - this.#limits.keyMs) return { id, at, digest };
    if (stored.digest === digest) return Buffer.from(stored.result, "latin1");
    const message = `the key ${shown(key)} was already used for ${name} with other arguments, so nothing changed: use a new key for each new call`;
    return encodeRefusal("keyReused", message);
  }

  /** Adds the step that stores a command's result. Call `stage` once the command has its slot. */
  store(ran: Ran, { id, at, digest }: Omit<StoredKey, "result">): { readonly ran: Ran; readonly key: StoredKey } | Failure {
    const { keyBytes, keyResultBytes } = this.#limits;
    if (ran.result.length > keyResultBytes)
      return {
        message: `${ran.title} failed and changed nothing: its result takes ${ran.result.length} bytes, but a call with a key can store ${keyResultBytes} (limits.keyResultBytes): return less, and read the rest with a query`,
      };
    const key = { id, at, digest, result: textOf(ran.result, "latin1") };
    const { keys } = this.#applied;
    for (; this.#addedBefore < keys.added; this.#addedBefore += 1) this.#staged.dropOldest();
    if (keys.bytes + this.#staged.bytes + bytesOfKey(key) > keyBytes)
      return {
        code: "keysFull",
        message: `the stored keys have reached limits.keyBytes (${keyBytes}), so nothing changed: try again once older keys have expired, or raise the limit`,
      };
    return { ran: { ...ran, steps: [...ran.steps, { kind: "key", key }] }, key };
  }

  stage(key: StoredKey): void {
    this.#staged.add(key);
  }

  /** The step that drops the expired keys, if it is due. */
  takeSweep(): Step | null {
    const { oldest } = this.#applied.keys;
    if (oldest === undefined) return null;
    const time = this.#time;
    const cutoff = time - this.#limits.keyMs;
    if (oldest.at >= cutoff || time < this.#sweptAt + SWEEP_INTERVAL_MS) return null;
    this.#sweptAt = time;
    return { kind: "sweep", time, cutoff };
  }

  /** Without commands, one sweep follows once all keys have expired. */
  idleMs(): number {
    const { newest } = this.#applied.keys;
    if (newest === undefined) return Number.POSITIVE_INFINITY;
    return Math.max(newest.at + this.#limits.keyMs + 1, this.#sweptAt + SWEEP_INTERVAL_MS) - this.#time;
  }
}
