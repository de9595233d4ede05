/** The output of `quorate group list` and `quorate group show`. Names and values are users' text, so every line is escaped. */
import { inspect } from "node:util";
import { type ListedGroup, printable, type ShownGroup, type ShownStuck, type SocketMethods } from "@quorate/raft/internal";
import { defaultCodec } from "@quorate/raft/internal/node";
import { alignColumns, grouped } from "../output/table.js";

const ALL = Number.POSITIVE_INFINITY;
const COLUMNS = 100;
const STUCK_HEADINGS = ["GROUP", "BLOCKED BY", "ID", "SINCE", "ATTEMPTS", "LAST ERROR"];

/** Renders a list that arrives in pages. A column widens when a later page needs it. */
export class GroupTable {
  #widths: readonly number[] | null = null;

  render(groups: readonly ListedGroup[]): string[] {
    const rows = groups.map(({ name, kind, voters, removing }) =>
      [name, kind ?? "-", removing ? "(being removed)" : voters === null ? "(unknown)" : voters.join(",") || "(all removed)"].map(
        printable,
      ),
    );
    if (this.#widths === null) rows.unshift(["GROUP", "KIND", "VOTERS"]);
    const widths = [0, 1].map((at) => rows.reduce((max, row) => Math.max(max, row[at]?.length ?? 0), this.#widths?.[at] ?? 0));
    this.#widths = widths;
    return rows.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)).join("  "));
  }
}

export function renderStuck({ stuck, truncated, unanswered }: SocketMethods["listStuck"]): string[] {
  const rows = stuck.map(({ name, what, handler, id, since, attempts, error }) => [
    name,
    `${what} ${handler}`,
    String(id),
    since,
    String(attempts),
    error,
  ]);
  return [
    ...(rows.length === 0 ? ["no failing event or timer was found"] : table(STUCK_HEADINGS, rows)),
    ...(truncated ? ["The list is truncated, because a host has too many. Fix these, and run the command again."] : []),
    ...(unanswered.length === 0 ? [] : [`No report from ${unanswered.join(", ")}. The groups that they lead are not listed.`]),
  ].map(printable);
}

export function renderGroup(group: ShownGroup): string[] {
  const { name, shard, kind, leader, voters, learners, answeredBy, appliedIndex, machine, objects, stuck } = group;
  const facts = [
    `${objects !== undefined ? "shard" : kind === null ? "group" : "object"}: ${name}`,
    ...(shard === undefined ? [] : [`shard: ${shard}`]),
    `voters: ${voters.map((voter) => (voter === leader ? `${voter} (leader)` : voter)).join(", ")}`,
    ...(learners.length === 0 ? [] : [`learners: ${learners.join(", ")}`]),
    `read on ${answeredBy} at index ${appliedIndex}`,
  ];
  if (objects !== undefined)
    return [
      ...facts,
      `objects: ${grouped(objects.count)} in ${grouped(objects.bytes)} bytes, of which ${grouped(objects.unmigrated)} remain to be migrated`,
      ...(stuck == null || stuck.length === 0
        ? []
        : ["", "Some of its objects have a failing event or timer: see quorate group list --stuck."]),
    ].map(printable);
  if (machine === null)
    return [...facts, "the state cannot be shown, because the machine is not from defineMachine"].map(printable);
  const { version, stateVersion, state, timers, timerCount, events, eventCount, truncated } = machine;
  const timerRows = timers.map(({ id, dueAt, command, args }) => [String(id), dueAt, command, literal(args, ALL)]);
  const eventRows = events.map((event) => [String(event.id), event.emittedAt, event.name, literal(event.payload, ALL)]);
  return [
    ...facts,
    `code version ${version}, state version ${stateVersion}`,
    "",
    // The only line breaks are those of the layout, because `inspect` escapes the ones in strings.
    ...`state: ${literal(state, COLUMNS)}`.split("\n"),
    ...section("pending timers", timerCount, ["ID", "DUE", "COMMAND", "ARGUMENTS"], timerRows),
    ...section("unhandled events", eventCount, ["ID", "EMITTED", "EVENT", "PAYLOAD"], eventRows),
    ...(truncated ? ["", "Some of this was left out, or abbreviated with …. To see the rest, use a query or a backup."] : []),
    ...(stuck?.flatMap(failureLines) ??
      (eventCount + timerCount === 0 ? [] : ["", "The leader has not reported whether any of them fails."])),
  ].map(printable);
}

function failureLines({ what, id, handler, attempts, error }: ShownStuck): string[] {
  const item = `${what} ${id} (${handler})`;
  if (attempts === 0) return ["", `${item} is overdue, and ${error}`];
  return [
    "",
    `${item} has failed ${attempts === 1 ? "once" : `${grouped(attempts)} times`} on this leader`,
    `last error: ${error}`,
    `It is retried until it succeeds. Fix the cause, or call admin.${what === "event" ? "dropEvent" : "cancelTimer"}(${id}) in your program.`,
  ];
}

function section(title: string, count: number, headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const part = rows.length < count ? `, of which the first ${rows.length} are shown` : "";
  return ["", `${title}: ${count}${part}`, ...(count === 0 ? [] : table(headings, rows))];
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return alignColumns(
    headings,
    rows.map((row) => row.map(printable)),
    new Set(["ID", "ATTEMPTS"]),
  );
}

/** The host has already limited the size. */
function literal(json: unknown, breakLength: number): string {
  const value = defaultCodec.decode(Buffer.from(JSON.stringify(json)));
  const compact = breakLength === ALL ? true : 3;
  return inspect(value, { breakLength, compact, depth: ALL, maxArrayLength: ALL, maxStringLength: ALL });
}
