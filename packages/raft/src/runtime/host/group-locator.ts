/**
 * Finds the voters of any group. A replica that has a leader knows them. Other hosts use the latest reports of a survey, which all
 * groups and callers share.
 *
 * A lookup ends as soon as a quorum of the latest known voters has reported, because one of them would have any later configuration.
 * A silent host therefore delays only the groups that have no quorum without it, and only until one survey has ended.
 */
import type { MemberId, Micros } from "../../core/types.js";
import type { Group } from "../group/group.js";
import { notExecuted, type Settle } from "../group/outcomes.js";
import { memberName } from "../member-id.js";
import type { TimerHandle } from "../ports.js";
import type { GroupReport } from "../wire/notes.js";
import { type GroupSurveys, isQuorumOf, laterOf, reportOf } from "./group-surveys.js";
import { type HostView, hostsOf } from "./host-view.js";
import { hasStandIn } from "./restore-group.js";

/** Where a group runs. It is a hint, because the group can move at any time. */
export interface GroupLocation {
  /** The names of the hosts that vote in the group, sorted. It is empty if all of them have been removed from the cluster. */
  readonly voters: readonly string[];
  /** Whether this host is one of them, and its replica has not failed or been closed. */
  readonly local: boolean;
}

/** Reports are used for this many election timeouts. */
const MAX_AGE_TIMEOUTS = 30;
/** A survey visits every group of every host, so the pause between two surveys grows with the number of groups. */
const PAUSE_MICROS = 100_000;
const PAUSE_MICROS_PER_GROUP = 100;

/** When a survey started, and the highest group number at that time. Surveys are numbered from 1. */
interface Round {
  readonly number: number;
  readonly startedAt: Micros;
  readonly lastGroup: number;
}

interface Lookup {
  readonly group: Group;
  /** Only later rounds count. */
  afterRound: number;
  /** The latest round that had started when the lookup began. */
  readonly roundAtStart: number;
  readonly settle: Settle<GroupLocation>;
}

export class GroupLocator {
  readonly #host: HostView;
  readonly #surveys: GroupSurveys;
  readonly #latest = new Map<number, GroupReport>();
  readonly #respondedTo = new Map<MemberId, Round>();
  /** The groups that each host has not loaded. It reports their initial voters, but its log may have later ones. */
  readonly #unloaded = new Map<MemberId, ReadonlySet<number>>();
  #started: Round = { number: 0, startedAt: Number.NEGATIVE_INFINITY, lastGroup: 0 };
  #ended: Round | undefined;
  #timer: TimerHandle | null = null;
  readonly #lookups = new Set<Lookup>();

  constructor(host: HostView, surveys: GroupSurveys) {
    this.#host = host;
    this.#surveys = surveys;
  }

  /** Settles within the pause between surveys and an election timeout. */
  locate(group: Group, refresh: boolean, settle: Settle<GroupLocation>): void {
    const { root } = this.#host;
    if (!root.isUp) return settle(notExecuted("closed", "the host has stopped"), null);
    if (group.isUp && !group.isOutsider && group.running?.raft.leaderId != null)
      return settle(null, this.#locationIn(reportOf(group), group));
    const lookup = { group, afterRound: refresh ? this.#started.number : 0, roundAtStart: this.#started.number, settle };
    if (this.#trySettle(lookup)) return;
    if (this.#lookups.size >= root.options.maxPendingReads)
      return settle(
        notExecuted("overloaded", `${this.#lookups.size} lookups are already pending (maxPendingReads): try again shortly`),
        null,
      );
    this.#lookups.add(lookup);
    root.whenStopped.add(this.#stop);
    this.#surveyFor(lookup);
  }

  /** Schedules a survey, unless the latest one will settle the lookup. */
  #surveyFor(lookup: Lookup): void {
    if (this.#counts(this.#started, lookup)) return;
    const { root, census } = this.#host;
    const earliest = this.#started.startedAt + PAUSE_MICROS + census.size * PAUSE_MICROS_PER_GROUP;
    this.#timer ??= root.clock.setTimer(Math.max(earliest, root.clock.now()), () => this.#survey());
  }

  #survey(): void {
    const { root, groups } = this.#host;
    const numbers = new Set(Array.from(groups, ({ node }) => node.number));
    for (const number of this.#latest.keys()) if (!numbers.has(number)) this.#latest.delete(number);
    for (const id of this.#respondedTo.keys())
      if (!hostsOf(this.#host).includes(id)) for (const byHost of [this.#respondedTo, this.#unloaded]) byHost.delete(id);
    // A waiting lookup's group may have been removed, and no survey would ever count for it.
    for (const { group } of this.#lookups) numbers.add(group.number);
    const lastGroup = [...numbers].reduce((highest, number) => Math.max(highest, number), 0);
    const round = { number: this.#started.number + 1, startedAt: root.clock.now(), lastGroup };
    const latestOf = (other: Round | undefined): Round => (other !== undefined && other.number > round.number ? other : round);
    this.#timer = null;
    this.#started = round;
    this.#surveys.run(
      () => {
        this.#ended = latestOf(this.#ended);
        this.#review();
      },
      (host, reports) => {
        for (const report of reports) this.#latest.set(report.group, laterOf(this.#latest.get(report.group), report));
        const unloaded = reports.filter(({ lastIndex, voters }) => lastIndex === 0 && !voters.includes(host));
        this.#unloaded.set(host, new Set(unloaded.map(({ group }) => group)));
        this.#respondedTo.set(host, latestOf(this.#respondedTo.get(host)));
        this.#review();
      },
    );
  }

  #review(): void {
    for (const lookup of this.#lookups) if (!this.#trySettle(lookup)) this.#surveyFor(lookup);
  }

  #counts(round: Round | undefined, { group, afterRound }: Lookup): boolean {
    if (round === undefined || round.number <= afterRound || round.lastGroup < group.number) return false;
    return group.clock.now() - round.startedAt < MAX_AGE_TIMEOUTS * group.options.electionTimeoutMs * 1000;
  }

  #trySettle(lookup: Lookup): boolean {
    const { group } = lookup;
    const own = reportOf(group);
    // A host that has never held the group knows only its initial voters.
    const fallback = { ...own, lastIndex: -1, lastTerm: 0, voters: group.founding?.voters ?? [] };
    const report = laterOf(this.#latest.get(group.number), own.voters.length > 0 ? own : fallback);
    const hasReported = (id: MemberId): boolean =>
      id === this.#ownId
        ? group.running !== null
        : this.#counts(this.#respondedTo.get(id), lookup) && this.#unloaded.get(id)?.has(group.number) !== true;
    const location = this.#locationIn(report, group);
    // Operators restore a group that has no hosts, so that verdict needs fresh reports from every host.
    const isEmpty = location.voters.length === 0;
    if (isEmpty) lookup.afterRound = lookup.roundAtStart;
    if (!this.#counts(this.#ended, lookup) && (isEmpty || !isQuorumOf(report, hasReported))) return false;
    this.#lookups.delete(lookup);
    const doubt = isEmpty
      ? doubtAbout(
          report,
          hostsOf(this.#host).filter((id) => !hasReported(id)),
        )
      : null;
    if (doubt === null) lookup.settle(null, location);
    else
      lookup.settle(
        notExecuted("notLeader", `the hosts of group "${group.name}" are not known, because ${doubt}: try again later`),
        null,
      );
    return true;
  }

  get #ownId(): MemberId {
    return this.#host.root.running?.raft.id ?? "";
  }

  /** A voter that is no longer a host cannot serve. Neither can this host without a replica, whatever the report says. */
  #locationIn({ voters, votersOutgoing }: GroupReport, { isOutsider, hasStopped, isHostClosing }: Group): GroupLocation {
    const hosts = hostsOf(this.#host).filter((id) => !isOutsider || id !== this.#ownId);
    const voting = hosts.filter((id) => voters.includes(id) || votersOutgoing.includes(id));
    return { voters: voting.map(memberName).sort(), local: voting.includes(this.#ownId) && !hasStopped && !isHostClosing };
  }

  readonly #stop = (): void => {
    if (this.#timer !== null) this.#host.root.clock.clearTimer(this.#timer);
    for (const { settle } of this.#lookups) settle(notExecuted("closed", "the host has stopped"), null);
    this.#lookups.clear();
  };
}

/** Why a group may have hosts, although its latest report lists none. */
function doubtAbout(report: GroupReport, silent: readonly MemberId[]): string | null {
  if (silent.length > 0) return `${silent.map(memberName).join(", ")} did not respond or could not open it`;
  return hasStandIn(report) ? "its restore has not finished" : null;
}
