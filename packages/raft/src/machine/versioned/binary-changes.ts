/**
 * One command's changes in a batch entry, for the default codec. Logs store the format, so it must not change
 * (docs/internals/versioned-machines.md).
 */
import { DecodeError } from "../../core/bytes.js";
import { headOf } from "../values/arrays.js";
import type { BinaryReader, BinaryWriter } from "../values/binary.js";
import { type Change, type Move, NONE } from "../values/change.js";
import { movesFit } from "../values/fit.js";
import type { Member } from "../values/round-trip.js";
import type { Place, StateTree } from "../values/state-tree.js";
import { MAX_DEPTH } from "../values/values.js";

/** The parts that a change has, in the low bits of its header. The other bits count the keys that it shares with the previous path. */
const DELETES = 1;
const LENGTH = 2;
const MOVES = 4;
const PART_BITS = 3;

export function writeBinaryChanges(writer: BinaryWriter, changes: readonly Change[]): void {
  writer.uint(changes.length);
  let previous: readonly unknown[] = NONE;
  for (const { path, deleted, members, length, moves = NONE } of changes) {
    let shared = 0;
    while (shared < path.length && shared < previous.length && path[shared] === previous[shared]) shared += 1;
    previous = path;
    writer.uint(
      (shared << PART_BITS) | (deleted.length > 0 ? DELETES : 0) | (length > 0 ? LENGTH : 0) | (moves.length > 0 ? MOVES : 0),
    );
    writeKeys(writer, path, shared);
    if (deleted.length > 0) writeKeys(writer, deleted, 0);
    if (length > 0) writer.uint(length);
    if (moves.length > 0) {
      writer.uint(moves.length);
      for (const move of moves) for (const number of move) writer.uint(number);
    }
    writer.uint(members.length);
    for (const member of members) {
      if (length > 0) writer.uint(Number(member[0]));
      else writer.value(member[0]);
      writer.value(member[1]);
    }
  }
}

function writeKeys(writer: BinaryWriter, keys: readonly unknown[], start: number): void {
  writer.uint(keys.length - start);
  for (let index = start; index < keys.length; index += 1) writer.value(keys[index]);
}

/** Receives the operations of one command, so that applying them needs no list of changes. */
interface Operations {
  /** Leaves containers until this many keys of the path remain. */
  leave(depth: number): void;
  enter(key: unknown): void;
  /** Starts the change to the container that was entered last. `length` is 0 unless it is an array. */
  begin(length: number, deleted: readonly unknown[], moves: readonly Move[]): void;
  /** The key of an element is a number, above the previous one and below the length. */
  set(key: unknown, value: unknown): void;
  end(): void;
}

function readOperations(reader: BinaryReader, operations: Operations): void {
  for (let left = reader.count(), depth = 0; left > 0; left -= 1) {
    const header = reader.uint();
    const shared = header >>> PART_BITS;
    if (shared > depth) throw new DecodeError(`shares ${shared} keys with a path of ${depth}`);
    depth = shared + reader.count();
    if (depth >= MAX_DEPTH) throw new DecodeError(`has a path of ${depth} keys`);
    operations.leave(shared);
    for (let level = shared; level < depth; level += 1) operations.enter(reader.key());
    const deleted = header & DELETES ? readKeys(reader) : NONE;
    const length = header & LENGTH ? reader.uint() : 0;
    operations.begin(length, deleted, header & MOVES ? readMoves(reader) : NONE);
    for (let members = reader.count(), previous = -1; members > 0; members -= 1) {
      if (length === 0) {
        operations.set(reader.key(), reader.value(depth + 1));
        continue;
      }
      const index = reader.uint();
      if (index <= previous || index >= length) throw new DecodeError(`sets the index ${index} of ${length} after ${previous}`);
      previous = index;
      operations.set(index, reader.value(depth + 1));
    }
    operations.end();
  }
}

/** Throws a DecodeError for an operation that is malformed or does not fit the state. The earlier ones have been applied by then. */
export function applyBinaryChanges(reader: BinaryReader, tree: StateTree): void {
  readOperations(reader, new Applier(tree));
}

class Applier implements Operations {
  readonly #tree: StateTree;
  #place: Place;
  #length = 0;
  /** A change with moves is applied as a whole, because only its members show whether the moves fit. */
  #moving: (Change & { readonly members: Member[] }) | null = null;

  constructor(tree: StateTree) {
    this.#tree = tree;
    this.#place = tree.begin();
  }

  leave(depth: number): void {
    while (this.#place.depth > depth) this.#place = this.#place.parent as Place;
  }

  enter(key: unknown): void {
    this.#place = this.#tree.enter(this.#place, key);
  }

  begin(length: number, deleted: readonly unknown[], moves: readonly Move[]): void {
    const place = this.#place;
    this.#length = length;
    this.#check(place.kind === "array" ? deleted.length === 0 : length + moves.length === 0);
    this.#tree.preserve(place);
    if (moves.length > 0) this.#moving = { path: NONE, deleted, members: [], length, moves };
    else if (place.kind === "array") this.#tree.rearrange(place, { path: NONE, deleted, members: NONE, length, moves });
    for (let index = 0; index < deleted.length; index += 1) {
      this.#check(place.kind !== "object" || typeof deleted[index] === "string");
      this.#tree.delete(place, deleted[index]);
    }
  }

  set(key: unknown, value: unknown): void {
    const { kind } = this.#place;
    if (kind === "object") this.#check(typeof key === "string");
    else if (kind === "array") this.#check(this.#length > 0 && (this.#moving !== null || (key as number) <= this.#elements()));
    if (this.#moving === null) this.#tree.set(this.#place, key, value);
    else this.#moving.members.push([key, value]);
  }

  end(): void {
    const change = this.#moving;
    if (change !== null) {
      this.#moving = null;
      this.#check(movesFit(this.#place.target as unknown[], change));
      this.#tree.rearrange(this.#place, change);
      for (const member of change.members) this.#tree.set(this.#place, member[0], member[1]);
    } else if (this.#length > 0) this.#check(this.#elements() === this.#length);
  }

  #elements(): number {
    const { target } = this.#place;
    return (target as unknown[]).length - headOf(target);
  }

  #check(fits: boolean): void {
    if (!fits) throw new DecodeError(`has a change that does not fit the ${this.#place.kind} at its path`);
  }
}

/** For tools. As in format 2, the indexes of arrays are strings. */
export function readBinaryChanges(reader: BinaryReader): Change[] {
  const changes: (Change & { readonly members: Member[] })[] = [];
  const path: unknown[] = [];
  readOperations(reader, {
    leave: (depth) => void path.splice(depth),
    enter: (key) => void path.push(key),
    begin: (length, deleted, moves) => void changes.push({ path: [...path], deleted, members: [], length, moves }),
    set: (key, value) => void changes.at(-1)?.members.push([changes.at(-1)?.length === 0 ? key : String(key), value]),
    end: () => undefined,
  });
  return changes;
}

function readKeys(reader: BinaryReader): unknown[] {
  const keys: unknown[] = [];
  for (let left = reader.count(); left > 0; left -= 1) keys.push(reader.key());
  return keys;
}

function readMoves(reader: BinaryReader): Move[] {
  const moves: Move[] = [];
  for (let left = reader.count(); left > 0; left -= 1) moves.push([reader.uint(), reader.uint(), reader.uint()]);
  return moves;
}
