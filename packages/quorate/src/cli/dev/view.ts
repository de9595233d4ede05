/**
 * What `quorate dev` shows, as a pure function of its state. On a terminal the whole view is redrawn in place. In a pipe or a
 * file only changed lines are printed.
 */
import { logLine, roleWord } from "@quorate/raft/internal";
import { alignColumns, foldLine } from "../output/table.js";
import type { EventLevel, StatusReport } from "../serve/report.js";

/** The state of a child process. */
export type ProcessState =
  | { readonly phase: "running" }
  | { readonly phase: "paused" }
  | { readonly phase: "stopping" }
  /** The process shut down cleanly on request. */
  | { readonly phase: "stopped" }
  /** `how` is the signal or exit code. `reason` is the process's last line of error output, if any. */
  | { readonly phase: "dead"; readonly how: string; readonly reason: string | null };

export interface NodeView {
  readonly name: string;
  readonly clientAddress: string;
  readonly pid: number | null;
  readonly processState: ProcessState;
  /** The last report since the process started. Null until the first. */
  readonly report: StatusReport | null;
  /** How long ago the last report came, in milliseconds. */
  readonly silentMs: number;
}

export interface RecentLine {
  /** Whether the line came from a node, or from `quorate dev` itself in response to a command. */
  readonly source: "node" | "command";
  readonly name: string;
  readonly level: EventLevel;
  readonly text: string;
}

export interface ViewState {
  readonly directory: string;
  readonly nodes: readonly NodeView[];
  /** The most recent lines from the nodes and from `quorate dev`, oldest first. */
  readonly recent: readonly RecentLine[];
  /** The CA certificate file, if the nodes use TLS. */
  readonly authority?: string;
}

/** The exit status of `quorate serve` when its node has been removed. */
const REMOVED = "exit 3";
/** A running node reports once a second. After this long without a report, something is wrong. */
export const SILENT_AFTER_MS = 3000;
const COMMANDS_LINE =
  "commands: kill a, restart a, stop a, cont a, help, quit (kill is -9; stop and cont are SIGSTOP and SIGCONT)";

/** Wrapped lines are indented to the second column. */
const INDENT = 6;
const HEADINGS = ["NODE", "PID", "ROLE", "TERM", "COMMIT", "APPLIED", "CLIENTS", "STATE"];
const RIGHT_ALIGNED = new Set(["TERM", "COMMIT", "APPLIED"]);

/** Renders the view for a terminal of this size. The oldest log lines are dropped if they do not fit. */
export function renderView(state: ViewState, columns: number, maxLines = Number.POSITIVE_INFINITY): string[] {
  const picture = [
    `quorate dev: ${state.nodes.length} ${state.nodes.length === 1 ? "node" : "nodes"}, data in ${state.directory}`,
    "",
    ...alignColumns(HEADINGS, state.nodes.map(rowOf), RIGHT_ALIGNED),
    "",
    leaderLine(state),
    ...consoleLines(state),
    ...tryLines(state, columns),
    COMMANDS_LINE,
    "",
  ].flatMap((line) => foldLine(line, columns, INDENT));
  const recent = state.recent.map((line) => foldLine(recentLine(line), columns, INDENT));
  while (recent.length > 0 && picture.length + recent.flat().length > maxLines) recent.shift();
  return [...picture, ...recent.flat()].slice(0, maxLines);
}

/** `leader: a (term 2), clients: http://…` */
function leaderLine(state: ViewState): string {
  const leader = leaderOf(state.nodes);
  const clients = state.nodes.filter(isUp).map(({ clientAddress }) => urlOf(state, clientAddress));
  if (leader !== null) return `leader: ${leader.name} (term ${leader.term}), clients: ${clients.join(",")}`;
  if (state.nodes.every(({ processState }) => processState.phase === "stopped" || processState.phase === "stopping"))
    return "leader: none, all are stopped";
  const quorum = Math.floor(state.nodes.length / 2) + 1;
  if (clients.length < quorum)
    return `leader: none, and none can be elected: ${clients.length} of ${state.nodes.length} nodes are up, ${quorum} are needed`;
  return "leader: none yet";
}

/** Every node serves the console, so the link names the first node that is up. */
function consoleLines(state: ViewState): readonly string[] {
  const node = state.nodes.find(isUp);
  return node === undefined ? [] : [`console: ${urlOf(state, node.clientAddress)}/console`];
}

/** Example commands for the user to copy. Each lists as many endpoints as fit on one line. */
function tryLines(state: ViewState, columns = Number.POSITIVE_INFINITY): readonly string[] {
  const { authority, nodes } = state;
  const cacert = authority === undefined ? "" : ` --cacert=${authority}`;
  const commands = [
    (endpoints: string) => `try: npx quorate put k v${cacert} --endpoints=${endpoints}`,
    (endpoints: string) => `then: npx quorate get k${cacert} --endpoints=${endpoints}`,
    (endpoints: string) => `or: etcdctl${cacert} --endpoints=${endpoints} put k v`,
  ];
  const endpointOf = ({ clientAddress }: NodeView): string =>
    authority === undefined ? clientAddress : urlOf(state, clientAddress);
  return commands.map((command) => {
    const listed = [...nodes];
    const line = (): string => command(listed.map(endpointOf).join(","));
    while (listed.length > 1 && line().length > columns) {
      // Omit a node that is down, or else the first one, which the next line suggests killing.
      const down = listed.findIndex((node) => !isUp(node));
      listed.splice(Math.max(0, down), 1);
    }
    return line();
  });
}

function urlOf({ authority }: ViewState, clientAddress: string): string {
  return `${authority === undefined ? "http" : "https"}://${clientAddress}`;
}

/** The running leader with the highest term. A node that was paused may still believe that it leads an older term. */
export function leaderOf(nodes: readonly NodeView[]): { readonly name: string; readonly term: number } | null {
  let leader: { readonly name: string; readonly term: number } | null = null;
  for (const node of nodes) {
    if (!isUp(node) || node.report?.role !== "leader") continue;
    if (leader === null || node.report.term > leader.term) leader = { name: node.name, term: node.report.term };
  }
  return leader;
}

function isUp(node: NodeView): boolean {
  return (
    node.processState.phase === "running" &&
    node.report !== null &&
    node.report.state !== "failed" &&
    node.report.state !== "removed" &&
    node.silentMs < SILENT_AFTER_MS
  );
}

/** Describes the state of a node. */
function stateWords(node: NodeView): string {
  const { processState, report, name } = node;
  switch (processState.phase) {
    case "dead":
      if (processState.how === REMOVED) return `gone: ${processState.reason ?? "it is no longer a member"}`;
      return `dead (${processState.how})${processState.reason === null ? "" : `: ${processState.reason}`}; "restart ${name}" starts it again`;
    case "paused":
      return `paused (SIGSTOP); "cont ${name}" continues it`;
    case "stopping":
    case "stopped":
      return processState.phase;
    case "running":
      if (report === null) return "starting";
      if (report.state === "removed") return `removed: ${report.failure ?? "it is no longer a member"}`;
      if (report.state === "failed") return `failed: ${report.failure ?? "no reason given"}`;
      if (node.silentMs >= SILENT_AFTER_MS) return "silent: no reports; frozen or overloaded";
      if (report.state === "founding") return `bootstrapping: ${report.connectedPeers} of ${report.peers} peers connected`;
      if (report.state === "joining") return "joining: waiting for a leader to add it";
      if (report.leader === null && report.role !== "leader") return "running, without a leader";
      return report.state;
  }
}

function rowOf(node: NodeView): string[] {
  const report = node.pid === null ? null : node.report;
  return [
    node.name,
    node.pid === null ? "-" : String(node.pid),
    // A paused node's role may be out of date.
    report === null || node.processState.phase === "paused" ? "-" : roleWord(report.role),
    report === null ? "-" : String(report.term),
    report === null ? "-" : String(report.commitIndex),
    report === null ? "-" : String(report.lastApplied),
    // Without http://, so that a node's line fits into eighty columns.
    node.clientAddress,
    logLine(stateWords(node)),
  ];
}

export function recentLine({ name, level, text }: RecentLine): string {
  return `${name}: ${level === "info" ? "" : `${level}: `}${text}`;
}

export interface ChangeReport {
  readonly lines: readonly string[];
  /** The state as printed so far: `previous`, with the nodes that appear in `lines` updated. */
  readonly known: ViewState;
}

/** Produces piped output: one line for each node whose state changed. With `movesToo`, a change of its indexes counts as well. */
export function reportChanges(previous: ViewState | null, next: ViewState, movesToo: boolean): ChangeReport {
  const lines: string[] = [];
  const nodes = next.nodes.map((node) => {
    const before = previous?.nodes.find(({ name }) => name === node.name);
    const line = (of: NodeView, indexes: boolean): string => plainLine(of, urlOf(next, of.clientAddress), indexes);
    if (before !== undefined && line(before, movesToo) === line(node, movesToo)) return before;
    lines.push(logLine(line(node, true)));
    return node;
  });
  const known = { ...next, nodes };
  if (previous !== null && leaderLine(previous) !== leaderLine(known)) {
    lines.push(leaderLine(known));
    if (leaderOf(previous.nodes) === null && leaderOf(nodes) !== null) lines.push(...consoleLines(known), ...tryLines(known));
  }
  return { lines, known };
}

function plainLine(node: NodeView, url: string, indexes: boolean): string {
  const { name, pid, report } = node;
  const process = pid === null ? "" : `pid ${pid}, `;
  if (pid === null || report === null) return `${name}: ${process}${stateWords(node)}`;
  const moving = indexes ? `commit ${report.commitIndex}, applied ${report.lastApplied}, ` : "";
  return `${name}: ${process}${roleWord(report.role)}, term ${report.term}, ${moving}${url}, ${stateWords(node)}`;
}
