/**
 * Records a host's kinds in its directory, and refuses a start that renames one (kind-rules.ts).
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
import { submitRead } from "../../group/requests.js";
import { encodeChecked, PREFIX_BYTES } from "../../log/checked-fields.js";
import { ifThere, readWhole } from "../../log/read.js";
import { replaceFile } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import type { Directory } from "../../process/data-directory.js";
import { perform, type Task } from "../../task.js";
import { type HostView, isRemoved, listOf } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { GroupRecord } from "../list/group-record.js";
import { type KindHistory, refusalOf, replacementIn, withStart } from "./kind-rules.js";

const FILE = "kinds";
const MAGIC = 0x444e494b;
const FORMAT = 1;

type Host = Pick<HostView, "kinds" | "root" | "unstarted">;

interface Parts {
  readonly disk: Disk;
  readonly local: { readonly isStopped: boolean; readonly isListStale: boolean };
  readonly directory: () => Directory | null;
}

export class KindGuard {
  readonly #host: Host;
  readonly #parts: Parts;
  readonly #kinds: ReadonlySet<string>;
  #history: KindHistory = [];
  #boot = 0;

  constructor(host: Host, parts: Parts) {
    this.#host = host;
    this.#parts = parts;
    this.#kinds = new Set(host.kinds.keys());
  }

  /** Records this start's kinds, unless `check` must decide on them. A host without kinds lets the file expire. */
  *beforeBoot(boot: number): Task<void> {
    if (this.#kinds.size === 0) return;
    const { disk } = this.#parts;
    const history = yield* readHistory(disk, boot);
    this.#history = replacementIn(history, this.#kinds) === null ? withStart(history, this.#kinds) : history;
    this.#boot = boot;
    yield* writeHistory(disk, boot, this.#history);
  }

  /**
   * Throws if the start is refused. Call it once group 0 is open, and before the other groups are opened. This host's list may lack the
   * latest creations and removals, so it decides alone only if no majority responds.
   */
  *check(): Task<void> {
    const replacement = replacementIn(this.#history, this.#kinds);
    if (replacement === null) return;
    const { root } = this.#host;
    const { disk, local, directory } = this.#parts;
    const timeoutMs = TIMEOUTS.listAtStart * root.options.electionTimeoutMs;
    yield* perform((done) => submitRead(root, "stale", undefined, () => done(null)));
    yield* perform((done) => submitRead(root, "linearizable", timeoutMs, () => done(null)));
    const refusal = refusalOf(replacement, this.#knownGroups());
    if (refusal !== null) throw refusal;
    if (local.isStopped) return;
    yield* directory()?.whileLocked(() => writeHistory(disk, this.#boot, withStart(this.#history, this.#kinds))) ?? [];
  }

  /** The list also has the objects without a replica here, and the replicas of a dropped kind can be newer than the list. */
  *#knownGroups(): Iterable<GroupRecord> {
    const { root, unstarted } = this.#host;
    const list = listOf(root);
    if (list !== "notStarted" && !this.#parts.local.isListStale) yield* list.groups;
    for (const record of unstarted) if (!isRemoved(root, record.group)) yield record;
  }
}

function* readHistory(disk: Disk, boot: number): Task<KindHistory> {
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

function writeHistory(disk: Disk, boot: number, history: KindHistory): Task<void> {
  const content = encodeChecked(MAGIC, FORMAT, (fields) => {
    fields.u64(boot);
    for (const kinds of history) {
      fields.u32(kinds.size);
      for (const kind of kinds) fields.text(kind);
    }
  });
  return replaceFile(disk, FILE, content);
}
