/**
 * Finds the voters of any group. A replica that has a leader knows them. On other hosts, a lookup relies on a survey of all hosts:
 * a recent one (survey-cache.ts), or else the next one (lookup-queue.ts). It is judged after each response (location.ts), and the
 * verdict either settles it, or lets it wait.
 */
import { invariant } from "../../../core/invariants.js";
import type { Group } from "../../group/group.js";
import { notExecuted, type Settle } from "../../group/outcomes.js";
import { memberName } from "../../member-id.js";
import { Timers } from "../../timers.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { laterOf, reportOf } from "../common/group-reports.js";
import { type HostView, hostsOf, ownIdOf } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import type { GroupSurveys, Scope } from "./group-surveys.js";
import { type GroupLocation, judgeLocation, type Verdict } from "./location.js";
import { LookupQueue } from "./lookup-queue.js";
import { SurveyCache, type SurveyProgress } from "./survey-cache.js";

interface Lookup {
  readonly record: GroupRecord;
  readonly settle: Settle<GroupLocation>;
  /** True once it has been queued, so that its survey begins after it. */
  isFresh: boolean;
}

export class GroupLocator {
  readonly #host: HostView;
  readonly #surveys: GroupSurveys;
  readonly #cache: SurveyCache;
  /** All unsettled lookups. Each is either in `#queue`, or in `#awaiting`. */
  readonly #pending = new Set<Lookup>();
  readonly #queue: LookupQueue<Lookup>;
  /** The lookups that wait for more responses, for each survey in progress. */
  readonly #awaiting = new Map<SurveyProgress, Set<Lookup>>();

  constructor(host: HostView, surveys: GroupSurveys) {
    this.#host = host;
    this.#surveys = surveys;
    this.#cache = new SurveyCache(host.root);
    this.#queue = new LookupQueue(host.root, (groups, lookups) => this.#startSurvey(groups, lookups));
    // The surveys in progress end by themselves, and fail their lookups.
    host.root.whenStopped.add(() => {
      for (const lookup of this.#queue.cancel()) this.#failStopped(lookup);
    });
  }

  /** Settles within the pause between surveys and an election timeout. */
  locate(record: GroupRecord, refresh: boolean, settle: Settle<GroupLocation>): void {
    const { root } = this.#host;
    const lookup = { record, settle, isFresh: false };
    if (!root.isUp) return this.#failStopped(lookup);
    const node = this.#host.nodeOf(record.group);
    const isReplicaWithLeader = node?.isUp === true && !node.isNonMember && node.running?.raft.leaderId != null;
    if (isReplicaWithLeader) return settle(null, this.#locationIn(reportOf(node), node));
    const survey = refresh ? null : this.#cache.surveyOf(record.group);
    const verdict: Verdict = survey === null ? { is: "needsSurvey" } : this.#judge(record, survey, false);
    const { size } = this.#pending;
    if ((verdict.is === "wait" || verdict.is === "needsSurvey") && size >= root.options.maxPendingReads)
      return settle(notExecuted("overloaded", `${size} lookups are already pending (maxPendingReads): try again shortly`), null);
    this.#pending.add(lookup);
    if (survey !== null && verdict.is === "wait") this.#awaiting.get(survey)?.add(lookup);
    else this.#follow(verdict, lookup);
  }

  /**
   * Surveys all groups. `done` is called when the survey ends or after `timeoutMs`, with a function that returns a group's location,
   * or null if that is unknown. The caller can thus spread the work for all groups over several turns.
   */
  locateAll(timeoutMs: number, done: (locationOf: (record: GroupRecord) => GroupLocation | null) => void): void {
    const { clock, isUp } = this.#host.root;
    if (!isUp) return done(() => null);
    const report = (survey: SurveyProgress): void =>
      done((record) => {
        const verdict = this.#judge(record, survey, true);
        return verdict.is === "found" ? verdict.location : null;
      });
    const timeout = new Timers(clock).after(timeoutMs * 1000, () => report(started));
    const started = this.#startSurvey("all", [], (survey) => {
      if (!timeout.isPending) return;
      timeout.cancel();
      report(survey);
    });
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    this.#cache.prune();
  }

  #startSurvey(groups: Scope, lookups: readonly Lookup[], onEnd?: (survey: SurveyProgress) => void): SurveyProgress {
    const survey = this.#cache.addSurvey(groups);
    const awaiting = new Set(lookups);
    this.#awaiting.set(survey, awaiting);
    this.#queue.noteSurvey();
    this.#surveys.run({
      groups,
      onResponse: (host, reports) => {
        for (const report of reports) this.#cache.addReport(report);
        survey.addResponse(host, reports);
        this.#review(survey, awaiting);
      },
      onEnd: () => {
        survey.hasEnded = true;
        this.#review(survey, awaiting);
        invariant(awaiting.size === 0, "no lookup waits for a survey that has ended", "");
        this.#awaiting.delete(survey);
        onEnd?.(survey);
      },
    });
    return survey;
  }

  #review(survey: SurveyProgress, awaiting: Set<Lookup>): void {
    for (const lookup of awaiting) {
      const verdict = this.#host.root.isUp ? this.#judge(lookup.record, survey, lookup.isFresh) : null;
      if (verdict?.is === "wait") continue;
      awaiting.delete(lookup);
      if (verdict === null) this.#failStopped(lookup);
      else this.#follow(verdict, lookup);
    }
  }

  /** Settles a lookup, or queues it for the next survey. */
  #follow(verdict: Verdict, lookup: Lookup): void {
    if (verdict.is === "found") return this.#settle(lookup, null, verdict.location);
    if (verdict.is === "unknown") {
      const message = `the hosts of group "${lookup.record.name}" are not known, because ${verdict.reason}: try again later`;
      return this.#settle(lookup, notExecuted("notLeader", message), null);
    }
    lookup.isFresh = true;
    this.#queue.add(lookup);
  }

  #failStopped(lookup: Lookup): void {
    this.#settle(lookup, notExecuted("closed", "the host has stopped"), null);
  }

  #settle(lookup: Lookup, ...result: Parameters<Lookup["settle"]>): void {
    this.#pending.delete(lookup);
    lookup.settle(...result);
  }

  /** Combines the other hosts' reports with what this host knows itself. */
  #judge({ group, founding }: GroupRecord, survey: SurveyProgress, isSurveyFresh: boolean): Verdict {
    const { root } = this.#host;
    const node = this.#host.nodeOf(group);
    const own = this.#host.closedReportOf(group) ?? (node === undefined ? null : reportOf(node));
    // A host that has never held the group knows only its initial voters. The index -1 lets any real report win.
    const initial = { group, isRunning: true, lastIndex: -1, lastTerm: 0, voters: founding.voters, votersOutgoing: [] };
    const report = laterOf(this.#cache.reportOn(group), own !== null && own.voters.length > 0 ? own : initial);
    const hasUnloadedLog = node === undefined ? this.#host.startFailureOf(group) !== null : node.running === null;
    return judgeLocation({
      report,
      location: this.#locationIn(report, node),
      hosts: hostsOf(root),
      hasReported: (id) => (id === ownIdOf(root) ? !hasUnloadedLog : survey.hasReported(id, group)),
      hasSurveyEnded: survey.hasEnded,
      isSurveyFresh,
    });
  }

  /** A voter that is no longer a host cannot serve. Neither can this host without a replica, whatever the report says. */
  #locationIn({ voters, votersOutgoing }: GroupReport, node: Group | undefined): GroupLocation {
    const own = ownIdOf(this.#host.root);
    const hasReplica = node !== undefined && !node.isNonMember;
    const hosts = hostsOf(this.#host.root).filter((id) => id !== own || hasReplica);
    const voting = hosts.filter((id) => voters.includes(id) || votersOutgoing.includes(id));
    const isServing = hasReplica && !node.hasStopped && !node.isHostClosing && node.refusal === null;
    return { voters: voting.map(memberName).sort(), local: isServing && voting.some((id) => id === own) };
  }
}
