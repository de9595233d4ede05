/**
 * Finds the voters of any group. A replica that has a leader knows them. Other hosts ask all hosts in a survey, which concurrent
 * lookups share, and which covers only their groups. location.ts decides when the responses suffice.
 */
import type { MemberId, Micros } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { notExecuted, type Settle } from "../group/outcomes.js";
import { memberName } from "../member-id.js";
import type { TimerHandle } from "../ports.js";
import type { GroupReport } from "../wire/notes.js";
import { MAX_QUERIED } from "../wire/payload.js";
import type { GroupRecord } from "./group-files.js";
import { type GroupSurveys, laterOf, reportOf } from "./group-surveys.js";
import { type HostView, hostsOf, olderHostsOf } from "./host-view.js";
import { judgeLocation, type Verdict } from "./location.js";

/** Where a group runs. It is a hint, because the group can move at any time. */
export interface GroupLocation {
  /** The names of the hosts that vote in the group, sorted. It is empty if all of them have been removed from the cluster. */
  readonly voters: readonly string[];
  /** Whether this host is one of them, and its replica has not failed or been closed. */
  readonly local: boolean;
}

/** Reports are used for this many election timeouts. */
const MAX_AGE_TIMEOUTS = 30;
/** Every host responds to every survey, so a busy host collects its lookups for this long. */
const PAUSE_MICROS = 10_000;
/** A full survey visits every group of every host, so the pause between two of them grows with the number of groups. */
const FULL_PAUSE_MICROS = 100_000;
const FULL_PAUSE_MICROS_PER_GROUP = 100;

interface Survey {
  readonly startedAt: Micros;
  /** For a full survey, the highest group number that it covers. */
  readonly lastGroup: number | null;
  /** The hosts that have responded, with the groups that each has not loaded. Their logs may have later voters than they report. */
  readonly unloaded: Map<MemberId, ReadonlySet<number> | null>;
  hasEnded: boolean;
  readonly lookups: Set<Lookup>;
}

interface Lookup {
  readonly record: GroupRecord;
  /** True once it waits for a survey that began after it. */
  isFresh: boolean;
  readonly settle: Settle<GroupLocation>;
}

interface Subject extends Pick<HostView, "root"> {
  readonly surveys: GroupSurveys;
  /** The node of a group that this host has opened. */
  nodeOf(group: number): Group | undefined;
}

export class GroupLocator {
  readonly #host: Subject;
  /** The most up-to-date report on each group. It outlives its survey, in case the group's hosts fall silent. */
  readonly #latest = new Map<number, GroupReport>();
  /** The latest survey that asked for each group, oldest first, and the latest that asked for all. */
  readonly #surveyOf = new Map<number, Survey>();
  #full: Survey | null = null;
  /** The lookups that wait for the next survey. */
  readonly #queued = new Set<Lookup>();
  #pending = 0;
  #startedAt: Micros = Number.NEGATIVE_INFINITY;
  #prunedAt: Micros = 0;
  #timer: TimerHandle | null = null;

  constructor(host: Subject) {
    this.#host = host;
  }

  /** Settles within the pause between surveys and an election timeout. */
  locate(record: GroupRecord, refresh: boolean, settle: Settle<GroupLocation>): void {
    const { root } = this.#host;
    if (!root.isUp) return settle(notExecuted("closed", "the host has stopped"), null);
    const node = this.#host.nodeOf(record.group);
    if (node?.isUp === true && !node.isOutsider && node.running?.raft.leaderId != null)
      return settle(null, this.#locationIn(reportOf(node), node));
    const survey = refresh ? null : this.#recentSurveyOf(record.group);
    const lookup = { record, isFresh: false, settle };
    const verdict = survey === null ? "surveyAgain" : this.#trySettle(lookup, survey);
    if (verdict === "settled") return;
    if (this.#pending >= root.options.maxPendingReads)
      return settle(
        notExecuted("overloaded", `${this.#pending} lookups are already pending (maxPendingReads): try again shortly`),
        null,
      );
    this.#pending += 1;
    if (verdict === "wait") survey?.lookups.add(lookup);
    else this.#queue(lookup);
  }

  /**
   * Runs a full survey. `done` is called when it ends or after `timeoutMs`, with a function that returns a group's location, or null
   * if that is unknown. The caller can thus spread the work for all groups over several turns.
   */
  locateAll(timeoutMs: number, done: (locationOf: (record: GroupRecord) => GroupLocation | null) => void): void {
    const { clock, isUp } = this.#host.root;
    if (!isUp) return done(() => null);
    let isDone = false;
    const finish = (survey: Survey): void => {
      clock.clearTimer(timer);
      if (isDone) return;
      isDone = true;
      done((record) => {
        const [verdict, location] = this.#judge(record, survey, true);
        return verdict === "found" ? location : null;
      });
    };
    const timer = clock.setTimer(clock.now() + timeoutMs * 1000, () => finish(started));
    const started = this.#start(null, [], finish);
  }

  /** Called once per heartbeat interval. */
  tick(): void {
    const { clock, running } = this.#host.root;
    for (const [group, { startedAt }] of this.#surveyOf) {
      if (this.#isRecent(startedAt)) break;
      this.#surveyOf.delete(group);
    }
    if (this.#isRecent(this.#prunedAt)) return;
    this.#prunedAt = clock.now();
    for (const group of this.#latest.keys()) if (running?.runner.machine.has(group) !== true) this.#latest.delete(group);
  }

  #isRecent(time: Micros): boolean {
    const { clock, options } = this.#host.root;
    return clock.now() - time < MAX_AGE_TIMEOUTS * options.electionTimeoutMs * 1000;
  }

  #recentSurveyOf(group: number): Survey | null {
    const full = group <= (this.#full?.lastGroup ?? 0) ? this.#full : null;
    const own = this.#surveyOf.get(group);
    const latest = own !== undefined && own.startedAt > (full?.startedAt ?? -1) ? own : full;
    return latest !== null && this.#isRecent(latest.startedAt) ? latest : null;
  }

  #queue(lookup: Lookup): void {
    if (!this.#host.root.isUp) return this.#abandon(lookup);
    lookup.isFresh = true;
    this.#queued.add(lookup);
    this.#host.root.whenStopped.add(this.#stop);
    this.#schedule();
  }

  /** An older host reports all its groups whatever it is asked, so its response is kept for all of them. */
  #schedule(): void {
    if (this.#timer !== null) return;
    const { clock, running } = this.#host.root;
    const isFull = olderHostsOf(this.#host).length > 0;
    const pause = isFull ? FULL_PAUSE_MICROS + (running?.runner.machine.size ?? 0) * FULL_PAUSE_MICROS_PER_GROUP : PAUSE_MICROS;
    const startNext = (): void => {
      this.#timer = null;
      const groups = new Set<number>();
      for (const { record } of this.#queued) if (groups.size < MAX_QUERIED) groups.add(record.group);
      const lookups = [...this.#queued].filter(({ record }) => isFull || groups.has(record.group));
      for (const lookup of lookups) this.#queued.delete(lookup);
      this.#start(isFull ? null : [...groups], lookups);
      if (this.#queued.size > 0) this.#schedule();
    };
    this.#timer = clock.setTimer(Math.max(this.#startedAt + pause, clock.now()), startNext);
  }

  #start(groups: readonly number[] | null, lookups: readonly Lookup[], onEnded?: (survey: Survey) => void): Survey {
    const { root, surveys } = this.#host;
    const lastGroup = groups === null ? (root.running?.runner.machine.knownThrough ?? 0) : null;
    this.#startedAt = root.clock.now();
    const survey: Survey = {
      startedAt: this.#startedAt,
      lastGroup,
      unloaded: new Map(),
      hasEnded: false,
      lookups: new Set(lookups),
    };
    if (groups === null) this.#full = survey;
    for (const group of groups ?? []) {
      this.#surveyOf.delete(group);
      this.#surveyOf.set(group, survey);
    }
    const ended = (): void => {
      survey.hasEnded = true;
      this.#review(survey);
      onEnded?.(survey);
    };
    const onReports = (host: MemberId, reports: readonly GroupReport[]): void => {
      for (const report of reports) this.#remember(report);
      const unloaded = reports.filter(({ lastIndex, voters }) => lastIndex === 0 && !voters.includes(host));
      survey.unloaded.set(host, unloaded.length === 0 ? null : new Set(unloaded.map(({ group }) => group)));
      this.#review(survey);
    };
    surveys.run(ended, onReports, groups);
    return survey;
  }

  /** Most groups never move, and can share the list's copy of their voters. */
  #remember(report: GroupReport): void {
    if (laterOf(this.#latest.get(report.group), report) !== report) return;
    const initial = this.#host.root.running?.runner.machine.get(report.group)?.founding.voters;
    const isSame = initial?.length === report.voters.length && initial.every((id, index) => id === report.voters[index]);
    this.#latest.set(report.group, isSame ? { ...report, voters: initial } : report);
  }

  #review(survey: Survey): void {
    for (const lookup of survey.lookups) {
      const verdict = this.#host.root.isUp ? this.#trySettle(lookup, survey) : "surveyAgain";
      if (verdict !== "wait") survey.lookups.delete(lookup);
      if (verdict === "settled") this.#pending -= 1;
      if (verdict === "surveyAgain") this.#queue(lookup);
    }
  }

  #trySettle({ record, isFresh, settle }: Lookup, survey: Survey): "settled" | "wait" | "surveyAgain" {
    const [verdict, location] = this.#judge(record, survey, isFresh);
    if (verdict === "wait" || verdict === "surveyAgain") return verdict;
    if (verdict === "found") settle(null, location);
    else
      settle(
        notExecuted(
          "notLeader",
          `the hosts of group "${record.name}" are not known, because ${verdict.unknown}: try again later`,
        ),
        null,
      );
    return "settled";
  }

  #judge({ group, founding }: GroupRecord, survey: Survey, isSurveyFresh: boolean): readonly [Verdict, GroupLocation] {
    const node = this.#host.nodeOf(group);
    const own = node === undefined ? null : reportOf(node);
    // A host that has never held the group knows only its initial voters.
    const initial = { group, isRunning: true, lastIndex: -1, lastTerm: 0, voters: founding.voters, votersOutgoing: [] };
    const report = laterOf(this.#latest.get(group), own !== null && own.voters.length > 0 ? own : initial);
    const location = this.#locationIn(report, node);
    const verdict = judgeLocation({
      report,
      hasVoters: location.voters.length > 0,
      hosts: hostsOf(this.#host),
      hasReported: (id) =>
        id === this.#ownId ? node?.running !== null : survey.unloaded.has(id) && survey.unloaded.get(id)?.has(group) !== true,
      hasSurveyEnded: survey.hasEnded,
      isSurveyFresh,
    });
    return [verdict, location];
  }

  get #ownId(): MemberId {
    return this.#host.root.running?.raft.id ?? "";
  }

  /** A voter that is no longer a host cannot serve. Neither can this host without a replica, whatever the report says. */
  #locationIn({ voters, votersOutgoing }: GroupReport, node: Group | undefined): GroupLocation {
    const hosts = hostsOf(this.#host).filter((id) => id !== this.#ownId || node?.isOutsider === false);
    const voting = hosts.filter((id) => voters.includes(id) || votersOutgoing.includes(id));
    const isServing = node !== undefined && !node.hasStopped && !node.isHostClosing;
    return { voters: voting.map(memberName).sort(), local: isServing && voting.includes(this.#ownId) };
  }

  #abandon({ settle }: Lookup): void {
    this.#pending -= 1;
    settle(notExecuted("closed", "the host has stopped"), null);
  }

  /** A survey in progress ends by itself when the host stops. */
  readonly #stop = (): void => {
    if (this.#timer !== null) this.#host.root.clock.clearTimer(this.#timer);
    for (const lookup of this.#queued) this.#abandon(lookup);
    this.#queued.clear();
  };
}
