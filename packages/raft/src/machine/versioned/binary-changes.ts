/**
 * One command's changes in a batch entry, for the default codec. Logs store the format, so it must not change
 * (docs/internals/versioned-machines.md).
 */
import { DecodeError } from "../../core/bytes.js";
import type { BinaryReader, BinaryWriter } from "../values/binary.js";
import { type Change, type Move, NONE } from "../values/change.js";
import { checkFit } from "../values/fit.js";
import type { Member } from "../values/round-trip.js";
import type { StateTree } from "../values/state-tree.js";
import { MAX_DEPTH, withLength } from "../values/values.js";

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

/** Throws a DecodeError for a change that is malformed or does not fit the state, before that change has any effect. */
export function applyBinaryChanges(reader: BinaryReader, tree: StateTree): void {
  let path: readonly unknown[] = NONE;
  for (let left = reader.count(); left > 0; left -= 1) {
    const change = readChange(reader, path);
    tree.apply(change, false, checkFit);
    path = change.path;
  }
}

/** For tools. As in format 2, the indexes of arrays are strings. */
export function readBinaryChanges(reader: BinaryReader): Change[] {
  const changes: Change[] = [];
  for (let left = reader.count(); left > 0; left -= 1) {
    const change = readChange(reader, changes.at(-1)?.path ?? NONE);
    changes.push(
      change.length === 0 ? change : { ...change, members: change.members.map(([key, value]) => [String(key), value]) },
    );
  }
  return changes;
}

/** The members of an array have numbers as keys. */
function readChange(reader: BinaryReader, previous: readonly unknown[]): Change {
  const header = reader.uint();
  const path = readKeys(reader, previous, header >>> PART_BITS);
  if (path.length >= MAX_DEPTH) throw new DecodeError(`has a path of ${path.length} keys`);
  const deleted = header & DELETES ? readKeys(reader, NONE, 0) : NONE;
  const length = header & LENGTH ? reader.uint() : 0;
  const moves = header & MOVES ? readMoves(reader) : NONE;
  const members = withLength<Member>(reader.count());
  for (let index = 0; index < members.length; index += 1)
    members[index] = [length > 0 ? reader.uint() : reader.key(), reader.value(path.length + 1)];
  return { path, deleted, members, length, moves };
}

function readKeys(reader: BinaryReader, previous: readonly unknown[], shared: number): readonly unknown[] {
  if (shared > previous.length) throw new DecodeError(`shares ${shared} keys with a path of ${previous.length}`);
  const keys = withLength(shared + reader.count());
  for (let index = 0; index < keys.length; index += 1) keys[index] = index < shared ? previous[index] : reader.key();
  return keys;
}

function readMoves(reader: BinaryReader): Move[] {
  const moves: Move[] = [];
  for (let left = reader.count(); left > 0; left -= 1) moves.push([reader.uint(), reader.uint(), reader.uint()]);
  return moves;
}
