/**
 * Keeps the groups that are being removed stopped, also across restarts. ../groups/removals.ts sends the reports, each of which
 * promises that this host never runs the group again.
 *
 * One file has the reports on all such groups, so a batch of any size needs two syncs. A report leaves the file only once the
 * removal fence (removal-fence.ts) keeps the group from starting.
 *
 * File: magic u32, format u16, length u32, crc32c u32, then the reports as in the note `groupsStopped`, without a count.
 */
import { ByteReader, decoding } from "../../../core/bytes.js";
import { invariant } from "../../../core/invariants.js";
import type { Index } from "../../../core/types.js";
import { crc32c } from "../../crc32c.js";
import type { Group } from "../../group/group.js";
import { encodeChecked, PREFIX_BYTES } from "../../log/checked-fields.js";
import { ifThere, readWhole } from "../../log/read.js";
import { REMEDY } from "../../log/remedy.js";
import { remove, replaceFile } from "../../log/replace-file.js";
import type { Disk } from "../../ports.js";
import { GROUPS_FOLDER } from "../../process/group-folders.js";
import { perform, type Task } from "../../task.js";
import type { StopReport } from "../../wire/host-notes.js";
import { stopReport } from "../../wire/host-notes.js";
import { reportOf } from "../common/group-reports.js";
import type { GroupList } from "../list/group-list.js";
import { BatchWorker, type WorkerParts } from "./batch-worker.js";
import { isStarting, onDiskIn, type Phase, reportIn } from "./group-phases.js";
import type { RemovalFence } from "./removal-fence.js";

const FILE = `${GROUPS_FOLDER}/stopped`;
const MAGIC = 0x504f5453;
const FORMAT = 1;

/** The reports that are durable, numbered from 1 in the order in which they became so. */
export interface DurableStops {
  readonly count: number;
  /** Those with a higher number, except on groups that are free. */
  after(number: number): readonly StopReport[];
}

interface Stop {
  readonly report: StopReport;
  /** Null until it is durable. */
  number: number | null;
  /** An index at which the list had freed the group. */
  freedAt: Index | null;
}

interface Parts extends WorkerParts {
  readonly disk: Disk;
  readonly fence: Pick<RemovalFence, "durable">;
  /** Further reports are durable. */
  readonly onStopped: () => void;
}

export class GroupStopper implements DurableStops {
  count = 0;
  readonly #parts: Parts;
  readonly #stops = new Map<number, Stop>();
  /** The `lastRemoval` of the list at the last `takeFreed`. */
  #freedThrough: Index = 0;
  #isFolderDurable = false;
  readonly #writes: BatchWorker;

  constructor(parts: Parts) {
    this.#parts = parts;
    const explain = (cause: string): string => `the removal of groups cannot be recorded in ${FILE}: ${cause}`;
    this.#writes = new BatchWorker(parts, () => this.#write(), explain);
  }

  /** Returns the groups that are stopped. Call this at startup, once the folder is synced, and before any group gets a node. */
  *load(): Task<Iterable<number>> {
    for (const report of yield* readStops(this.#parts.disk))
      this.#stops.set(report.group, { report, number: ++this.count, freedAt: null });
    return this.#stops.keys();
  }

  has(group: number): boolean {
    return this.#stops.has(group);
  }

  after(number: number): readonly StopReport[] {
    const stops = [...this.#stops.values()].filter((stop) => (stop.number ?? 0) > number && stop.freedAt === null);
    return stops.map(({ report }) => report);
  }

  /** Records a group that has just stopped. */
  add(report: StopReport): void {
    invariant(!this.has(report.group), "a stop report never changes", `group ${report.group}`);
    this.#stops.set(report.group, { report, number: null, freedAt: null });
    if (!this.#writes.willRetry) this.#writes.request("nextTurn");
  }

  /** The groups that the list has freed since the last call. */
  *takeFreed(list: Pick<GroupList, "hasFreed" | "lastRemoval">): Iterable<number> {
    if (list.lastRemoval === this.#freedThrough) return;
    this.#freedThrough = list.lastRemoval;
    for (const [group, stop] of this.#stops) {
      if (stop.freedAt !== null || !list.hasFreed(group)) continue;
      stop.freedAt = list.lastRemoval;
      yield group;
    }
  }

  /** Every removal up to this index of the list is permanent. */
  forgetThrough(index: Index): void {
    const { durable } = this.#parts.fence;
    invariant(index <= durable, "a removal is confirmed only once it is durable", `${index} > ${durable}`);
    const { size } = this.#stops;
    for (const [group, { freedAt }] of this.#stops) if (freedAt !== null && freedAt <= index) this.#stops.delete(group);
    if (size > 0 && this.#stops.size === 0) this.#writes.request("now");
  }

  close(): Task<void> {
    return this.#writes.close();
  }

  *#write(): Task<void> {
    const { disk, local, onStopped } = this.#parts;
    if (local.isStopped) return;
    const stops = [...this.#stops.values()];
    // If a crash brings the file back, its groups are only removed again.
    if (stops.length === 0) return yield* remove(disk, FILE);
    if (!this.#isFolderDurable) {
      yield* perform((done) => disk.makeDirectory(GROUPS_FOLDER, done));
      yield* perform((done) => disk.syncDirectory("", done));
      this.#isFolderDurable = true;
    }
    const content = encodeChecked(MAGIC, FORMAT, (fields) => {
      for (const { report } of stops) stopReport.write(fields, report);
    });
    yield* replaceFile(disk, FILE, content);
    for (const stop of stops) stop.number ??= ++this.count;
    if (!local.isStopped) onStopped();
  }
}

/** Whether a node is about to load its log. It is stopped only afterwards, or its report would not count. */
export function isAboutToLoad(phase: Phase, node: Group | undefined): boolean {
  return node?.running === null && !node.hasStopped && !hasNeverRun(phase) && reportIn(phase) === null;
}

/** What this host reports of a group that it is about to stop. */
export function stopReportOf(group: number, phase: Phase, node: Group | undefined): StopReport {
  if (hasNeverRun(phase)) return { group, log: null, isComplete: true, promisedTo: null };
  const closed = reportIn(phase);
  const raft = node?.running?.raft;
  if (node === undefined || raft === undefined) return { group, log: closed, isComplete: false, promisedTo: "" };
  // A member can be closed while its log is damaged. A former member is not needed to block its group anyway.
  const isComplete = closed === null && raft.recovering === null;
  return { group, log: closed ?? reportOf(node), isComplete, promisedTo: raft.leasePromisedTo(node.clock.now()) };
}

function hasNeverRun(phase: Phase): boolean {
  return (isStarting(phase) ? phase.hadOnDisk : onDiskIn(phase)) === "nothing";
}

/** Throws if the file is corrupt, because this host could then run a group whose name has been reused. */
function* readStops(disk: Disk): Task<readonly StopReport[]> {
  const bytes = yield* ifThere(readWhole(disk, FILE));
  if (bytes === null) return [];
  const decoded = decoding(() => {
    const reader = new ByteReader(bytes);
    if (reader.u32() !== MAGIC || reader.u16() !== FORMAT || reader.u32() !== bytes.length - PREFIX_BYTES) return null;
    if (reader.u32() !== crc32c(bytes, PREFIX_BYTES, bytes.length)) return null;
    const reports: StopReport[] = [];
    while (reader.remaining > 0) reports.push(stopReport.read(reader));
    return reports;
  });
  if (decoded.ok && decoded.value !== null) return decoded.value;
  throw new Error(`${disk.location}/${FILE} is damaged: the groups that this host must not run again are unknown. ${REMEDY}`);
}
