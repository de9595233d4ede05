/**
 * A survey asks all hosts for the current voters of their groups, because group 0 knows only the initial ones. This file runs this
 * host's surveys, and responds to those of the others. Each response also carries the number of replicas on its host.
 */
import type { Index, MemberId, Micros } from "../../../core/types.js";
import type { Group } from "../../group/group.js";
import { GROUP } from "../../log/group-log.js";
import { type Timer, Timers } from "../../timers.js";
import type { GroupReport, SurveyNote } from "../../wire/notes.js";
import { encodeNote, MAX_REPORTS } from "../../wire/payload.js";
import { electionTimeouts, type HostView, hostsOf, listOf, started } from "../host-view.js";
import { reportOf, reportOfLeader, reportOfUnstarted } from "./group-reports.js";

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

/** A survey in progress. */
interface Run extends Request {
  readonly requestId: number;
  readonly hosts: readonly MemberId[];
  readonly deadline: Micros;
  readonly complete: Map<MemberId, readonly GroupReport[]>;
  /** The hosts that have been asked, with the reports that have arrived so far. A long response takes several notes. */
  readonly partial: Map<MemberId, GroupReport[]>;
  readonly nextRound: Timer;
}

interface Subject extends HostView {
  /** The replicas that this host runs, or is about to open. */
  readonly replicaCount: number;
  readonly leaders: { since(index: Index): readonly Group[] | null };
}

export class GroupSurveys {
  readonly #host: Subject;
  /** The number of replicas that each other host last reported. ../list/capacity.ts adds the groups that it has created since. */
  readonly replicaCounts = new Map<MemberId, number>();
  /** By request ID. */
  readonly #runs = new Map<number, Run>();
  readonly #timers: Timers;

  constructor(host: Subject) {
    this.#host = host;
    this.#timers = new Timers(host.root.clock);
    host.root.whenStopped.add(() => {
      for (const run of this.#runs.values()) this.#end(run);
    });
  }

  /** Starts a survey, which may end before this returns. Group 0 must be running. */
  run(request: Request): void {
    const root = started(this.#host.root);
    const hosts = hostsOf(root);
    for (const id of this.replicaCounts.keys()) if (!hosts.includes(id)) this.replicaCounts.delete(id);
    const run: Run = {
      ...request,
      requestId: root.running.driver.newRequestId(),
      hosts,
      // After this time, a silent host counts as down for its groups too.
      deadline: root.clock.now() + electionTimeouts(root, 1),
      complete: new Map([[root.running.raft.id, this.#ownReports(request.groups)]]),
      partial: new Map(),
      nextRound: this.#timers.create(),
    };
    this.#runs.set(run.requestId, run);
    this.#ask(run);
  }

  received(from: MemberId, note: SurveyNote): void {
    if (note.kind === "groupsResponse") this.#collect(from, note);
    else if (note.kind === "replicaCount") this.replicaCounts.set(from, note.count);
    else if (note.kind !== "leadersQuery") this.#respond(from, note.requestId, note.kind === "groupsQuery" ? note.groups : "all");
    else if (this.#host.leaders.since(note.revision) !== null) this.#respond(from, note.requestId, { ledSince: note.revision });
  }

  /** Repeats, because just after a start, the connection for the request or the one for the response may not be open yet. */
  #ask(run: Run): void {
    const { clock, options, hostProcess } = this.#host.root;
    const { peers } = hostProcess;
    const { groups, requestId, complete, partial, deadline } = run;
    for (const id of run.hosts) {
      const connection = peers.connectionTo(id, "main");
      const isResponding = (partial.get(id)?.length ?? 0) > 0;
      if (connection === null || complete.has(id) || isResponding) continue;
      if (peers.send(connection, encodeNote(0, requestFor(groups, requestId)))) partial.set(id, []);
    }
    if (isComplete(run) || clock.now() >= deadline) return this.#end(run);
    run.nextRound.startAt(Math.min(deadline, clock.now() + options.heartbeatIntervalMs * 1000), () => this.#ask(run));
    hostProcess.flush();
  }

  #collect(from: MemberId, response: Extract<SurveyNote, { kind: "groupsResponse" }>): void {
    const run = this.#runs.get(response.requestId);
    const reports = run?.partial.get(from);
    if (run === undefined || reports === undefined) return;
    reports.push(...response.reports);
    if (response.remaining > 0) return;
    run.partial.delete(from);
    run.complete.set(from, reports);
    run.onResponse?.(from, reports);
    if (isComplete(run)) this.#end(run);
  }

  #end(run: Run): void {
    run.nextRound.cancel();
    if (this.#runs.delete(run.requestId)) run.onEnd?.(run.complete);
  }

  #respond(to: MemberId, requestId: number, groups: Selection): void {
    const { hostProcess } = this.#host.root;
    const { peers } = hostProcess;
    const connection = peers.connectionTo(to, "main");
    if (connection === null) return;
    peers.send(connection, encodeNote(0, { kind: "replicaCount", count: this.#host.replicaCount }));
    const left = this.#ownReports(groups);
    // A host without any of the groups responds too.
    do {
      const reports = left.splice(0, MAX_REPORTS);
      if (!peers.send(connection, encodeNote(0, { kind: "groupsResponse", requestId, remaining: left.length, reports }))) break;
    } while (left.length > 0);
    hostProcess.flush();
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

function requestFor(groups: Selection, requestId: number): SurveyNote {
  if (groups === "all") return { kind: "groupsRequest", requestId };
  return "ledSince" in groups
    ? { kind: "leadersQuery", requestId, revision: groups.ledSince }
    : { kind: "groupsQuery", requestId, groups };
}

function isComplete({ hosts, complete }: Run): boolean {
  return hosts.every((id) => complete.has(id));
}
