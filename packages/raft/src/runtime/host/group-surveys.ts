/** Asks the hosts for the current voters of their groups, because group 0 knows only the initial ones. */
import { NO_CONFIGURATION } from "../../core/membership/configuration.js";
import { hasQuorum } from "../../core/membership/quorum.js";
import type { MemberId } from "../../core/types.js";
import type { Group } from "../group/group.js";
import type { TimerHandle } from "../ports.js";
import type { GroupReport, SurveyNote } from "../wire/notes.js";
import { encodeNote, LIFECYCLE_SINCE, MAX_REPORTS, SURVEY_SINCE } from "../wire/payload.js";
import type { GroupRecord } from "./group-files.js";
import { type HostView, hostsOf } from "./host-view.js";

/** The reports of each host that is known to be running. Null for a host whose release cannot report. */
export type Survey = ReadonlyMap<MemberId, readonly GroupReport[] | null>;

type OnReports = (host: MemberId, reports: readonly GroupReport[]) => void;

interface Subject extends HostView {
  nodeOf(group: number): Group | undefined;
  /** The groups that this host keeps failing to start. Without a report, it would count as running them. */
  readonly unstarted: Iterable<GroupRecord>;
  /** The replicas that this host runs, or is about to open. */
  readonly replicaCount: number;
}

export class GroupSurveys {
  readonly #host: Subject;
  /** The number of replicas that each other host last reported. */
  readonly replicaCounts = new Map<MemberId, number>();
  /** The surveys in progress, by request ID. */
  readonly #onResponse = new Map<number, (from: MemberId, note: Extract<SurveyNote, { kind: "groupsResponse" }>) => void>();

  constructor(host: Subject) {
    this.#host = host;
  }

  /**
   * Asks for these `groups`, or by default for all. An older host always reports all. Waits at most an election timeout, after which a
   * host counts as down for its groups too.
   */
  run(done: (survey: Survey) => void, onReports?: OnReports, groups: readonly number[] | null = null): void {
    const hosts = hostsOf(this.#host);
    const { running, clock, options, hostProcess, whenStopped } = this.#host.root;
    const { peers } = hostProcess;
    const requestId = running?.driver.newRequestId() ?? 0;
    const survey = new Map<MemberId, readonly GroupReport[] | null>([[running?.raft.id ?? "", this.#reports(groups)]]);
    const awaited = new Map<MemberId, GroupReport[]>();
    const deadline = clock.now() + options.electionTimeoutMs * 1000;
    const isComplete = (): boolean => hosts.every((id) => survey.has(id));
    let timer: TimerHandle | null = null;
    const finish = (): void => {
      if (timer !== null) clock.clearTimer(timer);
      whenStopped.delete(finish);
      this.#onResponse.delete(requestId);
      done(survey);
    };
    // This repeats, because just after a start, the connection for the request or the one for the response may not be open yet.
    const ask = (): void => {
      for (const id of hosts) {
        const connection = peers.connectionTo(id, "main");
        if (connection === null || survey.has(id) || (awaited.get(id)?.length ?? 0) > 0) continue;
        const note: SurveyNote =
          groups !== null && peers.speaks(connection, LIFECYCLE_SINCE)
            ? { kind: "groupsQuery", requestId, groups }
            : { kind: "groupsRequest", requestId };
        if (!peers.speaks(connection, SURVEY_SINCE)) survey.set(id, null);
        else if (peers.send(connection, encodeNote(0, note))) awaited.set(id, []);
      }
      if (isComplete() || clock.now() >= deadline) return finish();
      timer = clock.setTimer(Math.min(deadline, clock.now() + options.heartbeatIntervalMs * 1000), ask);
      hostProcess.flush();
    };
    for (const id of this.replicaCounts.keys()) if (!hosts.includes(id)) this.replicaCounts.delete(id);
    whenStopped.add(finish);
    this.#onResponse.set(requestId, (from, response) => {
      const reports = awaited.get(from);
      if (reports === undefined) return;
      reports.push(...response.reports);
      if (response.remaining > 0) return;
      survey.set(from, reports);
      awaited.delete(from);
      onReports?.(from, reports);
      if (isComplete()) finish();
    });
    ask();
  }

  received(from: MemberId, note: SurveyNote): void {
    if (note.kind === "groupsResponse") return this.#onResponse.get(note.requestId)?.(from, note);
    if (note.kind === "replicaCount") return void this.replicaCounts.set(from, note.count);
    const { hostProcess } = this.#host.root;
    const connection = hostProcess.peers.connectionTo(from, "main");
    if (connection === null) return;
    if (hostProcess.peers.speaks(connection, LIFECYCLE_SINCE))
      hostProcess.peers.send(connection, encodeNote(0, { kind: "replicaCount", count: this.#host.replicaCount }));
    const left = this.#reports(note.kind === "groupsQuery" ? note.groups : null);
    do {
      const reports = left.splice(0, MAX_REPORTS);
      const response = { kind: "groupsResponse", requestId: note.requestId, remaining: left.length, reports } as const;
      if (!hostProcess.peers.send(connection, encodeNote(0, response))) break;
    } while (left.length > 0);
    hostProcess.flush();
  }

  #reports(groups: readonly number[] | null): GroupReport[] {
    const reports = groups?.flatMap((group) => this.#host.nodeOf(group) ?? []).map(reportOf) ?? [
      ...Array.from(this.#host.groups, ({ node }) => reportOf(node)),
      ...Array.from(this.#host.unstarted, reportOfUnstarted),
    ];
    return reports.filter(({ voters }) => voters.length > 0);
  }
}

function reportOfUnstarted({ group, founding: { voters, votersOutgoing } }: GroupRecord): GroupReport {
  return { group, isRunning: false, lastIndex: 0, lastTerm: 0, voters, votersOutgoing };
}

export function reportOf({ number, running, founding, hasStopped }: Group): GroupReport {
  const raft = running?.raft;
  const { voters, votersOutgoing } = raft?.configuration ?? founding ?? NO_CONFIGURATION;
  const lastIndex = raft?.lastLogIndex ?? 0;
  return { group: number, isRunning: !hasStopped, lastIndex, lastTerm: raft?.termAt(lastIndex) ?? 0, voters, votersOutgoing };
}

/** The report from the more up-to-date log. */
export function laterOf(known: GroupReport | undefined, report: GroupReport): GroupReport {
  return known === undefined || (report.lastTerm - known.lastTerm || report.lastIndex - known.lastIndex) >= 0 ? report : known;
}

export function isQuorumOf({ voters, votersOutgoing }: GroupReport, counts: (id: MemberId) => boolean): boolean {
  return hasQuorum({ ...NO_CONFIGURATION, voters, votersOutgoing }, counts);
}
