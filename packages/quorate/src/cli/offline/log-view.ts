/** What `quorate log inspect` and `quorate log verify` print. */

import type { Finding, ScannedDirectory } from "@quorate/raft";
import { hexadecimal, incarnationText, printable } from "@quorate/raft/internal";
import { worstOf } from "@quorate/raft/internal/node";
import type { ExitCode } from "../failure.js";
import { printableJson } from "../output/table.js";
import type { EntryRange } from "./commands.js";
import { configurationText, type EntryItem, entryItems } from "./entry-text.js";

const WORDS: Readonly<Record<Finding["degree"], string>> = { note: "note", torn: "torn", doubtful: "DOUBTFUL", damage: "DAMAGE" };

function findingLine({ degree, place, what, lost = [] }: Finding): string {
  const names = lost.map(({ index, term }) => `${index} (term ${term})`);
  const named = names.length === 0 ? "" : `; lost: ${names.length === 1 ? "entry" : "entries"} ${shortList(names)}`;
  return `${WORDS[degree]}: ${printable(place)}: ${what}${named}`;
}

function shortList(texts: readonly string[]): string {
  return texts.length <= 12 ? texts.join(", ") : `${texts.slice(0, 10).join(", ")}, … ${texts.at(-1)}, ${texts.length} in all`;
}

const UNCHECKED = "the state machine's own storage was not checked";

function groupText({ name, id, last, onDisk, isDeleted, verdict }: ScannedDirectory["groups"][number]): string {
  const empty = isDeleted ? "has left this host, which keeps only a tombstone" : "no data on this host";
  const holds = last.index === 0 ? empty : `up to entry ${last.index} of term ${last.term}`;
  return `${printable(JSON.stringify(name))} (id ${id}): ${verdict === "note" ? "" : `${WORDS[verdict]}, `}${holds}${onDisk ? `; ${UNCHECKED}` : ""}`;
}

/** 0 if the data is intact, 1 if the last write is torn or doubtful, and 2 if the data is damaged. */
export function exitCodeOf(found: ScannedDirectory): ExitCode {
  const worst = worstOf(found.findings);
  return worst === "damage" ? 2 : worst === "note" ? 0 : 1;
}

/** One line for each finding, and one for the verdict. */
export function verifyLines(found: ScannedDirectory): readonly string[] {
  const { findings, location, last, entries, hardState, snapshots, blocked } = found;
  const lines = [...found.groups.map((group) => `group ${groupText(group)}`), ...findings.map(findingLine)];
  if (found.onDisk) lines.push(`note: ${UNCHECKED}`);
  if (blocked !== null) lines.push(`note: no node may start here: ${blocked}`);
  const holds = `${entries.length} entries, the last ${last.index} of term ${last.term}; known to be committed up to ${Math.max(hardState.commitIndex, snapshots.find(({ metadata }) => metadata !== null)?.lastIncludedIndex ?? 0)}`;
  const verdicts: Readonly<Record<Finding["degree"], string>> = {
    note: "intact",
    torn: "intact, except for a torn last write, which the node discards at startup",
    doubtful: "its last write cannot be read, and may have been acknowledged: see docs/guides/disaster.md",
    damage: "damaged: see docs/guides/disaster.md",
  };
  return [...lines, `${location}: ${verdicts[worstOf(findings)]} (${holds})`];
}

function directoryLines(found: ScannedDirectory): readonly string[] {
  const { identity, owner, founders, hardState, start, last, segments, snapshots, configurations } = found;
  const lines = [`data directory   ${found.location}`];
  if (owner === null) lines.push("identity         none: no node has ever started here");
  else {
    lines.push(`cluster          ${hexadecimal(owner.clusterId)}`);
    lines.push(`name             ${owner.name}`);
    lines.push(`incarnation      ${incarnationText(owner.incarnation)}`);
    lines.push(`starts           ${identity?.boot ?? "unknown: the identity file cannot be read"}`);
  }
  for (const { name, incarnation } of founders) lines.push(`initial member   ${name} ${incarnationText(incarnation)}`);
  lines.push(
    `term             ${hardState.currentTerm}${hardState.votedFor === null ? ", no vote" : `, voted for ${hardState.votedFor}`}`,
  );
  lines.push(`committed        at least up to ${hardState.commitIndex}`);
  lines.push(`log              entries ${start.index + 1} to ${last.index}, the last of term ${last.term}`);
  for (const { index, configuration } of configurations)
    lines.push(`configuration    ${index}: ${configurationText(configuration)}`);
  for (const { name, id, address } of configurations.at(-1)?.configuration.members ?? [])
    lines.push(`member           ${name} at ${address} (${id})`);
  for (const { path, lastIncludedIndex, lastIncludedTerm, bytes, metadata } of snapshots)
    lines.push(
      `snapshot         ${path}: up to ${lastIncludedIndex} of term ${lastIncludedTerm}, ${bytes} bytes, ${metadata === null ? "DAMAGED" : "intact"}`,
    );
  for (const { path, bytes, batches, entries: held, stale } of segments)
    lines.push(
      `segment          ${path}: ${bytes} bytes, ${batches} batches, ${held === null ? "no entries" : `${held.count} entries from ${held.first} to ${held.last}`}${stale ? ", obsolete" : ""}`,
    );
  for (const group of found.groups) lines.push(`group            ${groupText(group)}`);
  if (found.blocked !== null) lines.push(`start forbidden  ${found.blocked}`);
  for (const finding of found.findings) lines.push(findingLine(finding));
  return lines;
}

/** `range`: the entries to list. */
export function* inspectLines(
  found: ScannedDirectory,
  range: EntryRange,
  isCustom: boolean,
  withChanges: boolean,
): Iterable<string> {
  const { entries } = found;
  const row = (index: number | string, term: number | string, bytes: number | string, type: string, words = ""): string =>
    `${String(index).padStart(10)} ${String(term).padStart(6)} ${String(bytes).padStart(8)}  ${words === "" ? type : `${type.padEnd(13)} ${words}`}`;
  yield* [...directoryLines(found), "", row("index", "term", "bytes", "type")];
  const listed = entries.filter(({ index }) => index >= range.from && index <= range.to);
  for (const entry of listed) {
    const { index, term, bytes, type } = entry;
    // Each line repeats the index, so that the output of grep identifies the entry.
    for (const [slot, item] of entryItems(entry, isCustom).entries()) {
      yield row(index, term, slot === 0 ? bytes : "", type ?? "LOST", type === null ? "its content cannot be read" : item.text);
      if (withChanges) for (const change of item.changes() ?? []) yield row(index, "", "", "change", printable(change));
    }
  }
  if (listed.length < entries.length) yield `${listed.length} of ${entries.length} entries; choose others with --from and --to`;
}

/** The JSON is a single string, which V8 limits to about 512 million characters. */
const MAX_CHANGES_LENGTH = 128_000_000;

/** The same as one line of JSON. */
export function inspectJson(
  found: ScannedDirectory,
  range: EntryRange,
  isCustom: boolean,
  warn: (message: string) => void,
  maxChangesLength = MAX_CHANGES_LENGTH,
): string {
  let length = 0;
  const changesOf = (index: number, item: EntryItem): readonly string[] | null => {
    if (length > maxChangesLength) return null;
    const changes = item.changes();
    for (const change of changes ?? []) length += change.length;
    if (length <= maxChangesLength) return changes;
    warn(
      `the JSON is too large, so it omits the changes from entry ${index} on: use --changes instead of --json, or narrow the range with --from and --to`,
    );
    return null;
  };
  const { owner, identity, founders, hardState, start, last, segments, snapshots, configurations, findings, endIsLost, blocked } =
    found;
  return printableJson({
    directory: found.location,
    verdict: worstOf(findings),
    clusterId: owner === null ? null : hexadecimal(owner.clusterId),
    name: owner?.name ?? null,
    incarnation: owner === null ? null : incarnationText(owner.incarnation),
    starts: identity?.boot ?? null,
    founders: founders.map(({ name, incarnation }) => ({ name, incarnation: incarnationText(incarnation) })),
    hardState,
    log: { start, last, endIsLost },
    configurations,
    snapshots: snapshots.map(({ metadata, ...rest }) => ({ ...rest, whole: metadata !== null })),
    segments,
    blocked,
    onDisk: found.onDisk,
    groups: found.groups,
    findings,
    entries: found.entries
      .filter(({ index }) => index >= range.from && index <= range.to)
      .flatMap((entry) =>
        entryItems(entry, isCustom).map((item, slot) => ({
          index: entry.index,
          term: entry.term,
          type: entry.type,
          bytes: slot === 0 ? entry.bytes : 0,
          says: item.text,
          changes: changesOf(entry.index, item),
        })),
      ),
  });
}
