/** The output of `quorate group list` and `quorate group show`. Names and values are users' text, so every line is escaped. */
import { inspect } from "node:util";
import { defaultCodec, type Inspection, type ListedGroup, printable } from "@quorate/raft/internal";
import { alignColumns } from "../output/table.js";

const ALL = Number.POSITIVE_INFINITY;
const COLUMNS = 100;

export function renderGroups(groups: readonly ListedGroup[]): string[] {
  if (groups.length === 0) return ["the cluster has no groups"];
  return table(
    ["GROUP", "KIND", "VOTERS"],
    groups.map(({ name, kind, voters, removing }) => [
      name,
      kind ?? "-",
      removing ? "(being removed)" : voters === null ? "(unknown)" : voters.join(",") || "(all removed)",
    ]),
  );
}

export function renderGroup({ name, kind, leader, voters, learners, answeredBy, appliedIndex, machine }: Inspection): string[] {
  const facts = [
    `${kind === null ? "group" : "object"}: ${name}`,
    `voters: ${voters.map((voter) => (voter === leader ? `${voter} (leader)` : voter)).join(", ")}`,
    ...(learners.length === 0 ? [] : [`learners: ${learners.join(", ")}`]),
    `read on ${answeredBy} at index ${appliedIndex}`,
  ];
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
  ].map(printable);
}

function section(title: string, count: number, headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  const part = rows.length < count ? `, of which the first ${rows.length} are shown` : "";
  return ["", `${title}: ${count}${part}`, ...(count === 0 ? [] : table(headings, rows))];
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return alignColumns(
    headings,
    rows.map((row) => row.map(printable)),
    new Set(["ID"]),
  );
}

/** The host has already limited the size. */
function literal(json: unknown, breakLength: number): string {
  const value = defaultCodec.decode(Buffer.from(JSON.stringify(json)));
  const compact = breakLength === ALL ? true : 3;
  return inspect(value, { breakLength, compact, depth: ALL, maxArrayLength: ALL, maxStringLength: ALL });
}
