/** One command's changes in a batch entry, for the default codec. Logs store the format, so it must not change. */
import type { BinaryReader, BinaryWriter } from "../values/binary.js";
import { type Change, type Move, NONE } from "../values/change.js";
import type { Member } from "../values/round-trip.js";
import type { StateTree } from "../values/state-tree.js";

export function writeBinaryChanges(writer: BinaryWriter, changes: readonly Change[]): void {
  writer.uint(changes.length);
  for (const { path, deleted, members, length, moves = NONE } of changes) {
    for (const keys of [path, deleted]) {
      writer.uint(keys.length);
      for (const key of keys) writer.value(key);
    }
    writer.uint(members.length);
    for (const member of members) {
      writer.value(member[0]);
      writer.value(member[1]);
    }
    writer.uint(length);
    writer.uint(moves.length);
    for (const move of moves) for (const number of move) writer.uint(number);
  }
}

export function readBinaryChanges(reader: BinaryReader): Change[] {
  const list = <Item>(read: () => Item): Item[] => {
    const items: Item[] = [];
    for (let left = reader.count(); left > 0; left -= 1) items.push(read());
    return items;
  };
  return list(() => ({
    path: list(() => reader.key()),
    deleted: list(() => reader.key()),
    members: list((): Member => [reader.key(), reader.value()]),
    length: reader.uint(),
    moves: list((): Move => [reader.uint(), reader.uint(), reader.uint()]),
  }));
}

export function applyBinaryChanges(reader: BinaryReader, tree: StateTree): void {
  for (const change of readBinaryChanges(reader)) tree.apply(change);
}
