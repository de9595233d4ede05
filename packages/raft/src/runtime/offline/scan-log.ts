/** Scans a log segment by segment, and reports its contents and all damage. Read-only. */
import type { Index, LogItem } from "../../core/types.js";
import { readLogFolder } from "../log/commit-file.js";
import type { Finding } from "../log/finding.js";
import { GROUP } from "../log/group-log.js";
import { LogReader } from "../log/log-reader.js";
import { foreignOwner, type Owner } from "../log/owner-block.js";
import { readWhole } from "../log/read.js";
import type { Salvaged } from "../log/salvage.js";
import { newestRun, readHead, type SegmentHead } from "../log/segment-files.js";
import type { Disk } from "../ports.js";
import type { Task } from "../task.js";
import { type FoundEntry, FoundLog } from "./found-log.js";

/** A log segment file. */
export interface FoundSegment {
  readonly path: string;
  readonly id: number;
  readonly bytes: number;
  readonly batches: number;
  /** The index range and number of the entries in this segment, or null if it has none. */
  readonly entries: { readonly first: Index; readonly last: Index; readonly count: number } | null;
  /** Whether a newer run of segments has superseded this segment. */
  readonly stale: boolean;
}

export interface ScannedLog {
  readonly log: FoundLog;
  /** The log of any group. Only the requested group has the data of its entries, and only its problems are in `findings`. */
  readonly logOf: (group: number) => FoundLog;
  readonly segments: readonly FoundSegment[];
  readonly findings: readonly Finding[];
  /** The groups in the log other than the requested one. */
  readonly otherGroups: readonly number[];
  /** The expected owner or, if none was given, the owner recorded in the log. */
  readonly owner: Owner | null;
  /** The log ends in unreadable data that may have been acknowledged, so entries after the last one may be lost. */
  readonly endIsLost: boolean;
}

type SegmentWithHeader = SegmentHead & { readonly path: string; readonly id: number };

/** If `owner` is null, it is taken from the first readable segment. `keeps` selects the entries whose data is loaded. */
export function* scanLog(disk: Disk, owner: Owner | null, keeps: (index: Index) => boolean, group = GROUP): Task<ScannedLog> {
  const findings: Finding[] = [];
  const { heads, owner: resolvedOwner } = yield* readHeads(disk, owner, findings);
  const logs = new Map<number, FoundLog>();
  /** Whether records are missing since the latest header, which lists all groups. They may have held a new group's first entries. */
  let isAfterGap = false;
  const logOf = (number: number): FoundLog => {
    const log = logs.get(number) ?? new FoundLog();
    if (isAfterGap && !logs.has(number)) log.gap();
    logs.set(number, log);
    return log;
  };
  const log = logOf(group);
  const gap = (): void => {
    isAfterGap = true;
    for (const each of logs.values()) each.gap();
  };
  const take = (path: string, at: number, { steps, hardStates }: Pick<Salvaged, "steps" | "hardStates">): void => {
    for (const { group: number, item, logStart } of steps)
      if (item === undefined) logOf(number).restart(logStart);
      else logOf(number).append({ ...contentOf(item, number === group && keeps(item.index)), path, at });
    for (const [number, hardState] of hardStates ?? []) logOf(number).state(path, hardState);
  };
  const segments: FoundSegment[] = [];
  const runStart = newestRun(heads);
  const reader = new LogReader();
  let isFirst = true;
  for (const [position, { path, id, size, segment }] of heads.entries()) {
    const stale = position < runStart;
    let batches = 0;
    let entries: FoundSegment["entries"] = null;
    if (stale) {
      const what = "an obsolete segment whose removal was interrupted";
      findings.push({ degree: "note", place: path, what });
    } else if (segment === null) {
      gap();
    } else {
      for (const [number, bounds] of segment.header.groups) logOf(number).bounds(path, isFirst, bounds);
      isFirst = false;
      isAfterGap = false;
      const next = heads[position + 1];
      const bytes = yield* readWhole(disk, path);
      for (const reading of reader.read(segment, bytes, next?.segment?.header ?? null, next === undefined)) {
        if (reading.kind === "batch") {
          batches += 1;
          for (const { item } of reading.batch.steps) if (item !== undefined) entries = withEntry(entries, item);
          take(path, reading.at, reading.batch);
          continue;
        }
        findings.push(reading.finding);
        if (reading.kind === "torn") continue;
        const isComplete = reading.kind === "damaged" && reading.left.isComplete;
        // The lost records may precede or follow the salvaged part of the batch, so mark a gap on both sides.
        if (!isComplete) gap();
        if (reading.kind === "damaged") take(path, reading.at, reading.left);
        if (!isComplete) gap();
      }
    }
    segments.push({ path, id, bytes: size, batches, entries, stale });
  }
  findings.push(...log.findings());
  const otherGroups = [...logs.keys()].filter((number) => number !== group);
  return { log, logOf, segments, findings, otherGroups, owner: resolvedOwner, endIsLost: log.endIsLost };
}

function contentOf(item: LogItem, isKept: boolean): Omit<FoundEntry, "path" | "at"> {
  const { index, term, type } = item;
  if (type === "lost") return { index, term, type: null, bytes: 0, data: null };
  return { index, term, type, bytes: item.data.length, data: isKept || type === "configuration" ? item.data : null };
}

/** Adds an entry of an intact batch to a segment's summary. */
function withEntry(entries: FoundSegment["entries"], { index, type }: LogItem): FoundSegment["entries"] {
  if (type === "lost") return entries;
  const { first, last, count } = entries ?? { first: index, last: index, count: 0 };
  return { first: Math.min(first, index), last: Math.max(last, index), count: count + 1 };
}

function* readHeads(
  disk: Disk,
  owner: Owner | null,
  findings: Finding[],
): Task<{ readonly heads: readonly SegmentWithHeader[]; readonly owner: Owner | null }> {
  const heads: SegmentWithHeader[] = [];
  let resolvedOwner = owner;
  const { segments, others } = yield* readLogFolder(disk);
  for (const place of others) {
    const what = place.endsWith(".tmp") ? "a partly preallocated segment; it is removed at startup" : "not a log file";
    findings.push({ degree: "note", place, what });
  }
  for (const file of segments) {
    let head = yield* readHead(disk, file);
    if (head.segment !== null) {
      const { clusterId, name, incarnation } = head.segment.header;
      resolvedOwner ??= { clusterId, name, incarnation };
      const wrong = foreignOwner(resolvedOwner, head.segment.header);
      if (wrong !== null) head = { size: head.size, segment: null, wrong };
    }
    if (head.segment === null)
      findings.push({ degree: "damage", place: file.path, what: `it ${head.wrong}; its contents are unknown` });
    heads.push({ ...head, ...file });
  }
  return { heads, owner: resolvedOwner };
}
