/**
 * Keeps the removal of a host from costing a group its quorum. A removed host stops all its groups and never returns, so such a
 * group could not even replace it.
 *
 * Group 0 knows only the groups' initial members, so the hosts are asked for the current ones. A group can still change between this
 * check and the removal, which group-placement.ts then warns of.
 */
import { NO_CONFIGURATION } from "../../core/membership/configuration.js";
import { quorumValue } from "../../core/membership/quorum.js";
import type { MemberId } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import { invalid } from "../api/given-options.js";
import type { Group } from "../group/group.js";
import type { WantedChange } from "../group/membership/membership.js";
import { notExecuted } from "../group/outcomes.js";
import { checkTimeout, type SubmitChange, submitChange } from "../group/requests.js";
import { memberName } from "../member-id.js";
import type { TimerHandle } from "../ports.js";
import { call, OneByOne, type Task } from "../task.js";
import type { GroupReport, SurveyNote } from "../wire/notes.js";
import { encodeNote, MAX_REPORTS, SURVEY_SINCE } from "../wire/payload.js";
import { groupsText, type LocalGroups } from "./group-placement.js";

/** The reports of each host that is known to be running. Null for a host whose release cannot report. */
export type Survey = ReadonlyMap<MemberId, readonly GroupReport[] | null>;

/** The groups that a removal affects. */
export interface RemovalVerdict {
  /** Groups that would lose the quorum that they have now, or the one that they can regain when the hosts that are down return. */
  readonly stranded: number[];
  /** Groups whose quorum depends on a departing host that does not respond. That host may be dead, so its removal is allowed. */
  readonly writtenOff: number[];
  /** Groups that have no voter that remains, so nobody is left waiting for them. */
  readonly abandoned: number[];
}

export function judgeRemoval(survey: Survey, hosts: readonly MemberId[], leaving: readonly MemberId[]): RemovalVerdict {
  const latest = new Map<number, GroupReport>();
  const stopped = new Set<string>();
  for (const [host, reports] of survey)
    for (const report of reports ?? []) {
      const known = latest.get(report.group) ?? report;
      if ((report.lastTerm - known.lastTerm || report.lastIndex - known.lastIndex) >= 0) latest.set(report.group, report);
      if (!report.isRunning) stopped.add(`${report.group} ${host}`);
    }
  const verdict: RemovalVerdict = { stranded: [], writtenOff: [], abandoned: [] };
  const silentLeaving = leaving.filter((id) => !survey.has(id));
  for (const { group, voters, votersOutgoing } of latest.values()) {
    const isQuorum = (ids: readonly MemberId[]): boolean =>
      quorumValue({ ...NO_CONFIGURATION, voters, votersOutgoing }, (id) => Number(ids.includes(id))) === 1;
    const losesQuorum = (ids: readonly MemberId[]): boolean =>
      isQuorum(ids) && !isQuorum(ids.filter((id) => !leaving.includes(id)));
    const running = hosts.filter((id) => survey.has(id) && !stopped.has(`${group} ${id}`));
    const expected = hosts.filter((id) => !silentLeaving.includes(id));
    if ([...voters, ...votersOutgoing].every((id) => leaving.includes(id))) verdict.abandoned.push(group);
    else if (losesQuorum(running) || losesQuorum(expected)) verdict.stranded.push(group);
    else if (losesQuorum(hosts)) verdict.writtenOff.push(group);
  }
  return verdict;
}

export class HostRemoval {
  readonly #host: LocalGroups;
  /** Keeps the calls in order, so that `wait` and `cancel` apply to a removal that is still being checked. */
  readonly #calls = new OneByOne();
  #onResponse: ((from: MemberId, note: Extract<SurveyNote, { kind: "groupsResponse" }>) => void) | null = null;

  constructor(host: LocalGroups) {
    this.#host = host;
  }

  readonly submit: SubmitChange = (wanted, options, settle) => {
    const { root } = this.#host;
    let isAborted = false;
    let abandon: ReturnType<SubmitChange> = () => {
      isAborted = true;
      settle(notExecuted("aborted", "the signal was aborted before the change was requested"), null);
    };
    const check = this.#check(wanted, options.force === true, options.timeoutMs);
    this.#calls.run(
      function* () {
        yield* check;
        // A malformed change throws. Outside the task, that would crash the process, or block all later calls.
        if (!isAborted) abandon = submitChange(root, wanted, options, settle);
      },
      (error) => {
        if (error === null || isAborted) return;
        abandon = null;
        settle(error instanceof RaftError ? error : malformed(error), null);
      },
    );
    return (error) => abandon?.(error);
  };

  /** Throws a RaftError to refuse the change. */
  *#check(wanted: WantedChange, isForced: boolean, timeoutMs: number | undefined): Task<void> {
    const { root } = this.#host;
    const currentHosts = (): MemberId[] => root.running?.raft.configuration.members.map(({ id }) => id) ?? [];
    const hosts = currentHosts();
    const leaving = hosts.filter((id) => wanted.kind === "members" && wanted.remove?.includes(memberName(id)) === true);
    if (leaving.length === 0 || isForced || !root.isUp || checkTimeout(timeoutMs) !== null) return;
    const survey = yield* call<Survey>((done) => this.#survey(hosts, (result) => done(null, result)));
    if (!root.isUp) return;
    // Another change may have removed a host after it responded.
    const remaining = new Map([...survey].filter(([id]) => currentHosts().includes(id)));
    const { stranded, writtenOff, abandoned } = judgeRemoval(remaining, currentHosts(), leaving);
    const known = new Map([...this.#host.groups].map(({ node }) => [node.number, node.name]));
    const namesOf = (groups: readonly number[]): string[] => groups.map((group) => known.get(group) ?? `#${group}`);
    const removing = `removing ${leaving.map(memberName).join(", ")}`;
    if (stranded.length > 0)
      throw new RaftError(
        "votersNotReady",
        `${removing} would leave ${groupsText(namesOf(stranded))} without a quorum: first restart the hosts that are down, and replace the departing and the missing voters through host.group(name).membership, or pass force: true to accept the loss (with quorate member, use --group or --force)`,
        { outcome: "not-executed", retry: "never", reason: "groupsStranded", value: namesOf(stranded) },
      );
    if (writtenOff.length > 0)
      root.warning(
        `${removing} leaves ${groupsText(namesOf(writtenOff))} permanently without a quorum, even if all other hosts return: restore from a surviving copy (docs/guides/disaster.md)`,
      );
    if (abandoned.length > 0)
      root.warning(
        `${removing} stops all voters of ${groupsText(namesOf(abandoned))}: keep their data (docs/guides/disaster.md)`,
      );
    const unknown = hosts.filter((id) => survey.get(id) == null).map(memberName);
    if (unknown.length > 0)
      root.warning(
        `${removing} without checking the groups that run only on ${unknown.join(", ")} (no response, or a release before 0.8.0)`,
      );
  }

  /** Waits at most an election timeout, after which a host counts as down for its groups too. */
  #survey(hosts: readonly MemberId[], done: (survey: Survey) => void): void {
    const { running, clock, options, hostProcess, whenStopped } = this.#host.root;
    const { peers } = hostProcess;
    const requestId = running?.driver.newRequestId() ?? 0;
    const survey = new Map<MemberId, readonly GroupReport[] | null>([[running?.raft.id ?? "", this.#reports()]]);
    const awaited = new Map<MemberId, GroupReport[]>();
    const deadline = clock.now() + options.electionTimeoutMs * 1000;
    const isComplete = (): boolean => hosts.every((id) => survey.has(id));
    let timer: TimerHandle | null = null;
    const finish = (): void => {
      if (timer !== null) clock.clearTimer(timer);
      whenStopped.delete(finish);
      this.#onResponse = null;
      done(survey);
    };
    // This repeats, because just after a start, the connection for the request or the one for the response may not be open yet.
    const ask = (): void => {
      for (const id of hosts) {
        const connection = peers.connectionTo(id, "main");
        if (connection === null || survey.has(id) || (awaited.get(id)?.length ?? 0) > 0) continue;
        if (!peers.speaks(connection, SURVEY_SINCE)) survey.set(id, null);
        else if (peers.send(connection, encodeNote(0, { kind: "groupsRequest", requestId }))) awaited.set(id, []);
      }
      if (isComplete() || clock.now() >= deadline) return finish();
      timer = clock.setTimer(Math.min(deadline, clock.now() + options.heartbeatIntervalMs * 1000), ask);
      hostProcess.flush();
    };
    whenStopped.add(finish);
    this.#onResponse = (from, response) => {
      const reports = awaited.get(from);
      if (reports === undefined || response.requestId !== requestId) return;
      reports.push(...response.reports);
      if (response.remaining > 0) return;
      survey.set(from, reports);
      awaited.delete(from);
      if (isComplete()) finish();
    };
    ask();
  }

  received(from: MemberId, note: SurveyNote): void {
    if (note.kind === "groupsResponse") return this.#onResponse?.(from, note);
    const { hostProcess } = this.#host.root;
    const connection = hostProcess.peers.connectionTo(from, "main");
    if (connection === null) return;
    const left = this.#reports();
    do {
      const reports = left.splice(0, MAX_REPORTS);
      const response = { kind: "groupsResponse", requestId: note.requestId, remaining: left.length, reports } as const;
      if (!hostProcess.peers.send(connection, encodeNote(0, response))) break;
    } while (left.length > 0);
    hostProcess.flush();
  }

  #reports(): GroupReport[] {
    const list = this.#host.root.running?.runner.machine;
    return [...this.#host.groups]
      .filter(({ node }) => list?.hasRemoved(node.name ?? "", node.number) !== true)
      .map(({ node }) => reportOf(node))
      .filter(({ voters }) => voters.length > 0);
  }
}

function malformed({ message }: Error): RaftError {
  return invalid(`the change is malformed (${message}): a new member is { name, address }, and replace takes two arrays`);
}

function reportOf({ number, running, founding, hasStopped }: Group): GroupReport {
  const raft = running?.raft;
  const { voters, votersOutgoing } = raft?.configuration ?? founding ?? NO_CONFIGURATION;
  const lastIndex = raft?.lastLogIndex ?? 0;
  return { group: number, isRunning: !hasStopped, lastIndex, lastTerm: raft?.termAt(lastIndex) ?? 0, voters, votersOutgoing };
}
