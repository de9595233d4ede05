/** The output of `quorate status` for a node, replica or host. */
import type { NodeReadiness, NodeStatus } from "@quorate/raft";
import { type Description, printable, roleWord } from "@quorate/raft/internal";
import { viewOf } from "../../server/http/members/changes.js";
import { obstaclesIn, renderMembers } from "../member/view.js";
import { groupNames, namesByProblem } from "../output/group-problems.js";
import { alignColumns, grouped, printableJson } from "../output/table.js";
import { renderPlacement, stuckGroupLines } from "./placement-view.js";

export interface NodeReport extends Description, NodeReadiness {
  readonly endpoint: string;
  /** True for a group on a host without a replica. Its status is empty or outdated, and `reason` says where the group runs. */
  readonly isElsewhere?: boolean;
}

const HEADINGS = ["ENDPOINT", "NAME", "MEMBER ID", "ROLE", "LEADER", "TERM", "INDEX", "APPLIED", "READY"];
const KIND_HEADINGS = ["KIND", "GROUPS", "REPLICAS", "LEADING", "LEADERLESS", "OBJECTS", "BYTES", "VERSION", "TO MIGRATE"];
const RIGHT_ALIGNED = new Set(["TERM", "INDEX", "APPLIED", ...KIND_HEADINGS.slice(1)]);
/** For the groups without a kind, and for the problems of groups. The JSON has all of them. */
const MAX_VISIBLE_ROWS = 20;

export function renderNodeStatus(report: NodeReport, directory?: string): string[] {
  const { endpoint, status, peerTls, ready, reason, groups, placement } = report;
  if (report.isElsewhere === true) return [printable(reason ?? "")];
  const { id, leader, currentTerm, commitIndex, lastApplied, machine } = status;
  const shownElsewhere = [reason, ...obstaclesIn(status.members)];
  const cells = [
    endpoint,
    id,
    shortId(status.incarnation),
    roleOf(status),
    leader?.name ?? "-",
    currentTerm,
    commitIndex,
    lastApplied,
  ];
  const problems = [
    ...(ready ? [] : [`not ready: ${reason}`]),
    ...warningsOf(report)
      .filter((warning) => !shownElsewhere.includes(warning))
      .map((warning) => `${endpoint} says: ${warning}`),
    ...groupProblems(groups ?? [], status.warnings),
    ...stuckGroupLines(placement?.stuckGroups ?? [], directory),
  ];
  return [
    ...table(HEADINGS, [[...cells.map(String), ready ? "yes" : "no"]]),
    ...problems,
    ...(machine === undefined ? [] : [machineLine(machine)]),
    "",
    ...renderMembers(viewOf(status, peerTls)),
    ...(placement === undefined ? [] : ["", ...renderPlacement(placement)]),
    ...(groups === undefined ? [] : groupSections(groups, report)),
  ].map(printable);
}

/** Has the shape of a store's status, without the fields that only a store has. */
export function nodeStatusJson(report: NodeReport): string {
  const { endpoint, status, peerTls, ready, reason, groups, placement } = report;
  const facts = {
    endpoint,
    reachable: true,
    memberId: shortId(status.incarnation),
    clusterId: shortId(status.clusterId),
    name: status.id,
    isLeader: status.role === "leader",
    isLearner: status.learners.includes(status.id),
    term: status.currentTerm,
    raftIndex: status.commitIndex,
    appliedIndex: status.lastApplied,
    errors: warningsOf(report),
    state: status.state,
    role: status.role,
    leader: status.leader?.name ?? null,
    ready,
    reason,
    lastLogIndex: status.lastLogIndex,
    members: viewOf(status, peerTls).members,
    machine: status.machine,
    groups,
    kinds: report.kinds,
    objectLimitBytes: report.objectLimitBytes,
    placement,
  };
  return printableJson({ endpoints: [facts] });
}

/** The first 64 bits without leading zeros, as for a store. */
function shortId(digits: string): string {
  return BigInt(`0x0${digits.slice(0, 16)}`).toString(16);
}

function roleOf({ state, role }: Pick<NodeStatus, "state" | "role">): string {
  if (state === "running") return roleWord(role);
  return state === "founding" ? "bootstrapping" : state;
}

function warningsOf({ status, alarms = [] }: NodeReport): string[] {
  return [...new Set([...status.warnings, ...alarms])];
}

function machineLine({
  version,
  stateVersion,
  timers,
  events,
  migratingTo,
  waitingFor,
}: NonNullable<NodeStatus["machine"]>): string {
  return [
    `machine: code version ${version}, state version ${stateVersion}, pending timers ${timers}, unhandled events ${events}`,
    ...(migratingTo === undefined ? [] : [`migrating to version ${migratingTo}`]),
    ...(waitingFor.length === 0 ? [] : [`the migration waits for ${waitingFor.join(", ")}`]),
  ].join("; ");
}

type Groups = NonNullable<Description["groups"]>;

/** A row for each kind. The other groups get a row each, unless they are many. */
function groupSections(groups: Groups, { kinds = [], objectLimitBytes }: NodeReport): string[] {
  if (groups.length === 0) return ["", "this host has no groups"];
  const byKind = Map.groupBy(groups, ({ kind }) => kind);
  const plain = byKind.get(undefined) ?? [];
  const isShort = plain.length <= MAX_VISIBLE_ROWS;
  const names = new Set([...kinds.map(({ kind }) => kind), ...byKind.keys().filter((kind) => kind !== undefined)]);
  const rows = [...names].sort().map((kind) => {
    const own = byKind.get(kind) ?? [];
    const usage = kinds.find((each) => each.kind === kind);
    if (usage === undefined) return [kind, ...countsOf(own), "-", "-", "-", "-"];
    // Release 0.14.0 gave each object a group of its own.
    const objects = usage.objects + own.filter(({ name, state }) => !name.startsWith("/") && state !== "joining").length;
    return [
      kind,
      ...countsOf(own),
      grouped(objects),
      grouped(usage.bytes),
      String(usage.stateVersion ?? "-"),
      grouped(usage.unmigrated),
    ];
  });
  if (!isShort) rows.push(["(none)", ...countsOf(plain), "-", "-", "-", "-"]);
  const bytes = kinds.reduce((sum, each) => sum + each.bytes, 0);
  return [
    ...(rows.length === 0 ? [] : ["", ...table(KIND_HEADINGS, rows)]),
    ...(kinds.length === 0 || objectLimitBytes === undefined
      ? []
      : [
          `the objects on this host take ${Math.floor((100 * bytes) / objectLimitBytes)}% of its limit of ${grouped(objectLimitBytes)} bytes`,
        ]),
    ...(isShort && plain.length > 0 ? ["", ...groupTable(plain)] : []),
  ];
}

/** How many groups there are, and how many of them this host has a replica of, leads, and knows no leader of. */
function countsOf(groups: Groups): string[] {
  const replicas = groups.filter(({ state }) => state !== "joining");
  const leading = replicas.filter(({ state, role }) => state === "running" && role === "leader");
  const leaderless = replicas.filter(({ state, leader }) => state !== "running" || leader === null);
  return [groups, replicas, leading, leaderless].map(({ length }) => grouped(length));
}

function groupTable(groups: Groups): string[] {
  const rows = groups.map((group) => [
    group.name,
    group.state === "joining" ? "not a member" : roleOf(group),
    group.leader ?? "-",
    group.voters.join(",") || "-",
  ]);
  return table(["GROUP", "ROLE", "LEADER", "VOTERS"], rows);
}

function groupProblems(groups: Groups, hostWarnings: readonly string[]): string[] {
  const problems = groups.flatMap(({ name, failure, warnings }) =>
    [...(failure === null ? [] : [failure]), ...warnings]
      .filter((each) => !hostWarnings.includes(each))
      .map((problem) => ({ name, problem })),
  );
  const lines = [...namesByProblem(problems)].map(
    ([problem, names]) => `${groupNames(names, 5)} ${names.length === 1 ? "says" : "say"}: ${problem}`,
  );
  const more = lines.splice(MAX_VISIBLE_ROWS).length;
  return more === 0 ? lines : [...lines, `and ${grouped(more)} more: see quorate status --json`];
}

function table(headings: readonly string[], rows: readonly (readonly string[])[]): string[] {
  return alignColumns(
    headings,
    rows.map((row) => row.map(printable)),
    RIGHT_ALIGNED,
  );
}
