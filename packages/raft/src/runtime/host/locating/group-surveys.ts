/**
 * A survey asks all hosts for the current voters of their groups, because group 0 knows only the initial ones. This file runs this
 * host's surveys, and responds to those of the others. Each response also carries the number of replicas on its host.
 */

import type { Index, MemberId } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { GROUP } from "../../log/group-log.js";
import { startCall } from "../../process/abortable-call.js";
import type { Exchange, Question, Respond, Rounds } from "../../process/exchange.js";
import type { GroupReport, ResponseTo } from "../../wire/host-notes.js";
import { MAX_REPORTS } from "../../wire/host-notes.js";
import { reportOf, reportOfLeader, reportOfUnstarted } from "../common/group-reports.js";
import { chunksOf, electionTimeouts, type HostView, hostsOf, listOf, started } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";

/** The reports of each host that is known to be running. */
export type Survey = ReadonlyMap<MemberId, readonly GroupReport[]>;

/** The groups that a survey asks for. */
export type Scope = readonly number[] | "all";
/** `ledSince` asks for the groups whose leaders were confirmed after their hosts applied that index of the list (`leadersQuery`). */
export type Selection = Scope | { readonly ledSince: Index };

interface Request {
  readonly groups: Selection;
  /** Called for each other host, once its response is complete. */
  readonly onResponse?: (host: MemberId, reports: readonly GroupReport[]) => void;
  /** Called once all hosts have responded, an election timeout has passed, or this host stops. */
  readonly onEnd?: (survey: Survey) => void;
}

interface Subject extends HostView {
  /** The replicas that this host runs, or is about to open. */
  readonly replicaCount: number;
  readonly leaders: { since(index: Index): readonly Group[] | null };
}

export class GroupSurveys {
  readonly #host: Subject;
  readonly #exchange: Exchange;
  /**
   * The number of replicas that each other host last reported. ../placement/capacity.ts adds the groups that it has created
   * since.
   */
  readonly replicaCounts = new Map<MemberId, number>();

  constructor(host: Subject, exchange: Exchange) {
    this.#host = host;
    this.#exchange = exchange;
    exchange.on("replicaCount", ({ count }, from) => this.replicaCounts.set(from, count));
    exchange.serve("groupsRequest", (_, respond, from) => this.#respond("all", respond, from));
    exchange.serve("groupsQuery", ({ groups }, respond, from) => this.#respond(groups, respond, from));
    exchange.serve("leadersQuery", ({ revision }, respond, from) => {
      if (host.leaders.since(revision) !== null) this.#respond({ ledSince: revision }, respond, from);
    });
  }

  /** Starts a survey, which may end before this returns. Group 0 must be running. */
  run({ groups, onResponse, onEnd }: Request): void {
    const root = started(this.#host.root);
    const hosts = hostsOf(root);
    for (const id of this.replicaCounts.keys()) if (!hosts.includes(id)) this.replicaCounts.delete(id);
    const complete = new Map<MemberId, readonly GroupReport[]>([[root.running.raft.id, this.#ownReports(groups)]]);
    /** A long response takes several notes. */
    const partial = new Map<MemberId, GroupReport[]>();
    const rounds: Rounds<ResponseTo<"groupsQuery">> = {
      hosts: () => hosts.filter((id) => !complete.has(id) && !partial.has(id)),
      onResponse(response, from) {
        if (complete.has(from)) return;
        const reports = partial.getOrInsert(from, []);
        reports.push(...response.reports);
        if (response.remaining > 0) return;
        complete.set(from, reports);
        onResponse?.(from, reports);
      },
      isComplete: () => hosts.every((id) => complete.has(id)),
    };
    const expiresAt = root.clock.now() + electionTimeouts(root, TIMEOUTS.survey);
    startCall(
      root,
      { expiresAt },
      (call) => this.#exchange.ask(call, questionFor(groups), rounds),
      () => onEnd?.(complete),
    );
  }

  #respond(groups: Selection, respond: Respond<"groupsQuery">, to: MemberId): void {
    if (!this.#exchange.reaches(to)) return;
    this.#exchange.send(to, { kind: "replicaCount", count: this.#host.replicaCount });
    const own = this.#ownReports(groups);
    // A host without any of the groups responds too.
    const chunks = own.length === 0 ? [own] : chunksOf(own, MAX_REPORTS);
    respond(...chunks.map((reports, index) => ({ reports, remaining: own.length - index * MAX_REPORTS - reports.length })));
  }

  /** A node that has not been added to its group yet knows no voters, and is left out. */
  #ownReports(groups: Selection): GroupReport[] {
    if (groups !== "all" && "ledSince" in groups)
      return Array.from(this.#host.leaders.since(groups.ledSince) ?? [], reportOfLeader);
    const reports = groups === "all" ? this.#allOwnReports() : groups.flatMap((group) => this.#ownReportOn(group) ?? []);
    return reports.filter(({ voters }) => voters.length > 0);
  }

  /** A closed group that is being reopened has a node before that node knows anything. */
  #allOwnReports(): GroupReport[] {
    const { groups, unstarted, closedReports } = this.#host;
    const others = [...Array.from(groups, ({ node }) => reportOf(node)), ...Array.from(unstarted, reportOfUnstarted)];
    return [...others.filter(({ group }) => this.#host.closedReportOf(group) === null), ...closedReports];
  }

  #ownReportOn(group: number): GroupReport | null {
    const closed = this.#host.closedReportOf(group);
    if (closed !== null) return closed;
    const node = group === GROUP ? this.#host.root : this.#host.nodeOf(group);
    if (node !== undefined) return reportOf(node);
    const list = listOf(this.#host.root);
    const record = list === "notStarted" || this.#host.startFailureOf(group) === null ? undefined : list.get(group);
    return record === undefined ? null : reportOfUnstarted(record);
  }
}

function questionFor(groups: Selection): Question<"groupsRequest" | "groupsQuery" | "leadersQuery"> {
  if (groups === "all") return { kind: "groupsRequest" };
  return "ledSince" in groups ? { kind: "leadersQuery", revision: groups.ledSince } : { kind: "groupsQuery", groups };
}
