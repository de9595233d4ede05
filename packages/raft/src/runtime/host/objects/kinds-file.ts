/**
 * The file in which a host keeps the kinds of its recent starts (kind-rules.ts).
 *
 * Release 0.14.0 ignores the file, and may change the kinds after a rollback. The file therefore has the boot counter of the start that
 * wrote it, and counts only if no other start has followed. It is written before the counter is raised, so that a start that is refused
 * or crashes does not invalidate it. A damaged file counts as missing, because no stored data depends on it.
 *
 * File: magic u32, format u16, length u32, crc32c u32, boot u64, then for each set of kinds: count u32, and the names as texts.
 */
import { ByteReader, decoding } from "../../../core/bytes.js";
import { MAX_GROUP_NAME_BYTES } from "../../api/options.js";
import { crc32c } from "../../crc32c.js";
import { encodeChecked, PREFIX_BYTES } from "../../log/checked-fields.js";
import { ifThere, readWhole } from "../../log/read.js";
import { replaceFile } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import type { Task } from "../../task.js";
import type { KindHistory } from "./kind-rules.js";

const FILE = "kinds";
const MAGIC = 0x444e494b;
const FORMAT = 1;

/** Returns an empty history if the file does not count. */
export function* readHistory(disk: Disk, boot: number): Task<KindHistory> {
  const bytes = yield* ifThere(readWhole(disk, FILE));
  if (bytes === null) return [];
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    if (reader.u32() !== MAGIC || reader.u16() !== FORMAT || reader.u32() !== bytes.length - PREFIX_BYTES) return [];
    if (reader.u32() !== crc32c(bytes, PREFIX_BYTES, bytes.length) || reader.u64() < boot - 1) return [];
    const history: Set<string>[] = [];
    while (reader.remaining > 0)
      history.push(new Set(Array.from({ length: reader.u32() }, () => reader.text(MAX_GROUP_NAME_BYTES))));
    return history;
  });
  return decoded.ok ? decoded.value : [];
}

export function writeHistory(disk: Disk, boot: number, history: KindHistory): Task<void> {
  const content = encodeChecked(MAGIC, FORMAT, (fields) => {
    fields.u64(boot);
    for (const kinds of history) {
      fields.u32(kinds.size);
      for (const kind of kinds) fields.text(kind);
    }
  });
  return replaceFile(disk, FILE, content);
}
