/** The tables of `npm run bench -- users`. */
import { count } from "../markdown.js";
import { median } from "../statistics.js";
import type { Row, Sample, System } from "./workload.js";

export interface RowResult extends Row {
  readonly samples: Partial<Record<System, Sample[]>>;
}

export type Names = Readonly<Partial<Record<System, string>>>;

const COLUMNS: readonly System[] = ["quorate", "etcd"];
const OTHERS: readonly System[] = ["redis", "postgres", "copy", "node", "data"];

function medianOf({ samples }: RowResult, system: System, field: keyof Sample): number {
  return median((samples[system] ?? []).flatMap((sample) => sample[field] ?? []));
}

function figure(value: number, { unit }: Row): string {
  if (unit === "/s") return `${count(value)}/s`;
  return unit === "MB/s"
    ? `${count(value)} MB/s`
    : `${value.toFixed(unit === "s" ? 2 : 1)}${unit.startsWith("%") ? "" : " "}${unit}`;
}

/** A peer's figure, followed by how many times better Quorate is. */
function resultCell(row: RowResult, system: System): string | null {
  const [value, own] = [medianOf(row, system, "value"), medianOf(row, "quorate", "value")];
  if (Number.isNaN(value)) return null;
  if (system === "quorate" || Number.isNaN(own)) return figure(value, row);
  const ratio = row.unit.endsWith("/s") ? own / value : value / own;
  return `${figure(value, row)} (${ratio.toFixed(ratio < 1 ? 2 : 1)}×)`;
}

function cpuCell(row: RowResult, system: System): string | null {
  const micros = [medianOf(row, system, "serverMicros"), medianOf(row, system, "clientMicros")].filter(Number.isFinite);
  return micros.length === 0 ? null : `${micros.map(count).join(" + ")} µs`;
}

function tableOf(rows: readonly RowResult[], names: Names, cell: typeof resultCell): string[] {
  const columns = COLUMNS.filter((system) => rows.some((row) => cell(row, system) !== null));
  const lines = rows.flatMap((row) => {
    const cells = columns.map((system) => cell(row, system) ?? "");
    const others = OTHERS.flatMap((system) => (cell(row, system) === null ? [] : `${names[system]}: ${cell(row, system)}`));
    return cells.join("") === "" && others.length === 0 ? [] : [[row.title, ...cells, others.join("; ")]];
  });
  const head = ["Workload", ...columns.map((system) => names[system]), "Other"];
  return lines.length === 0 ? [] : [head, head.map(() => "---"), ...lines].map((cells) => `| ${cells.join(" | ")} |`);
}

export function report(rows: readonly RowResult[], names: Names): string[] {
  return [
    "The factor after a peer's figure is Quorate's advantage. Below 1×, the peer is better.",
    "",
    ...tableOf(rows, names, resultCell),
  ];
}

export function cpuReport(rows: readonly RowResult[], names: Names): string[] {
  const cpuRows = rows.map((row) => ({ ...row, title: row.title.replace("Median latency at ", "") }));
  const cpu = tableOf(cpuRows, names, cpuCell);
  return cpu.length === 0 ? [] : ["", "CPU time per operation, of all servers + the Node.js client:", "", ...cpu, ""];
}
