/**
 * Decides on the leader whether a command with a `key` runs. The promise: for as long as its key counts, it is applied once, and every
 * repetition gets its result.
 *
 * 1. The result is stored by the slot that has the command's changes, so either both are applied or neither is.
 * 2. A repetition also sees the keys of unapplied entries. Its own entry is applied only after those (the base check).
 * 3. No key is evicted. A full table refuses new keys, and a result that is too large fails its command.
 * 4. A key counts for `limits.keyMs`. One that contains the key of an event counts until it is swept (key-expiry.ts).
 */
import { eventKeysIn } from "../../runtime/api/event-keys.js";
import { shown } from "../../runtime/api/given-options.js";
import { encodeRefusal, type KeyedCommand, splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import { digestOf, isExactDigest } from "./argument-digest.js";
import type { Failure, Ran } from "./command-run.js";
import type { VersionedDefinition } from "./definition.js";
import { bytesOfKey, type StoredKey, textOf } from "./key-table.js";
import type { StagedCell } from "./staged-cell.js";

export type NewKey = Omit<StoredKey, "result">;

/** Returns the result of a repetition, or else the key for `withStoredKey`. `at` is the key clock. Throws what the codec throws. */
export function findKey(
  { codec, versioning }: VersionedDefinition,
  staged: StagedCell,
  { key, command }: KeyedCommand,
  { at, hasFormat4 }: { readonly at: number; readonly hasFormat4: boolean },
): Uint8Array | NewKey {
  const { name = "", args = command } = splitCommand(command) ?? {};
  const [id, values] = [`${name.length}:${name}${key}`, decode(codec, args)];
  const stored = staged.keyOf(id);
  if (stored === undefined || (stored.at < at - versioning.limits.keyMs && eventKeysIn(id) === null))
    return { id, at, digest: digestOf(codec, values, hasFormat4) };
  if (stored.digest === digestOf(codec, values, isExactDigest(stored.digest))) return Buffer.from(stored.result, "latin1");
  const message = `the key ${shown(key)} was already used for ${name} with other arguments, so nothing changed: use a new key for each new call`;
  return encodeRefusal("keyReused", message);
}

/** Adds the step that stores a command's result. */
export function withStoredKey(
  { versioning }: VersionedDefinition,
  staged: StagedCell,
  ran: Ran,
  { id, at, digest }: NewKey,
): Ran | Failure {
  const { keyBytes, keyResultBytes } = versioning.limits;
  if (ran.result.length > keyResultBytes)
    return {
      message: `${ran.title} failed and changed nothing: its result takes ${ran.result.length} bytes, but a call with a key can store ${keyResultBytes} (limits.keyResultBytes): return less, and read the rest with a query`,
    };
  const key = { id, at, digest, result: textOf(ran.result, "latin1") };
  if (staged.keyBytes + bytesOfKey(key) > keyBytes)
    return {
      code: "keysFull",
      message: `the stored keys have reached limits.keyBytes (${keyBytes}), so nothing changed: try again once older keys have expired, or raise the limit`,
    };
  return { ...ran, steps: [...ran.steps, { kind: "key", key }] };
}
