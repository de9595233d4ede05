/**
 * What this host has learned from the surveys of group-locator.ts: the latest report on each group, and which survey last asked for
 * it. The report says where the group runs, and the survey says how far that can be trusted.
 */

import type { MemberId, Micros } from "../../../core/types.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { laterOf } from "../common/group-reports.js";
import { electionTimeouts, listOf, type Root } from "../common/host-view.js";
import { TIMEOUTS } from "../common/timeouts.js";
import type { Scope } from "./group-surveys.js";

/** Which hosts have responded to one survey. */
export class SurveyProgress {
  readonly startedAt: Micros;
  hasEnded = false;
  /** For each host that has responded, the groups that it has not loaded, or null if there are none. */
  readonly #unloaded = new Map<MemberId, ReadonlySet<number> | null>();

  constructor(startedAt: Micros) {
    this.startedAt = startedAt;
  }

  addResponse(host: MemberId, reports: readonly GroupReport[]): void {
    const unloaded = reports.filter(({ lastIndex, voters }) => lastIndex === 0 && !voters.includes(host));
    this.#unloaded.set(host, unloaded.length === 0 ? null : new Set(unloaded.map(({ group }) => group)));
  }

  /** A host that has not loaded a group does not count, because its log may have later voters than it reports. */
  hasReported(host: MemberId, group: number): boolean {
    return this.#unloaded.has(host) && this.#unloaded.get(host)?.has(group) !== true;
  }
}

export class SurveyCache {
  readonly #root: Root;
  /** The most up-to-date report on each group. It outlives its survey, in case the group's hosts fall silent. */
  readonly #reports = new Map<number, GroupReport>();
  /** The latest survey that asked for each group by its number, oldest first. */
  readonly #surveys = new Map<number, SurveyProgress>();
  /** The latest survey that asked for all groups. It covers those up to `lastGroup`, which existed when it began. */
  #full: { readonly survey: SurveyProgress; readonly lastGroup: number } | null = null;
  #prunedAt: Micros = 0;

  constructor(root: Root) {
    this.#root = root;
  }

  addSurvey(groups: Scope): SurveyProgress {
    const survey = new SurveyProgress(this.#root.clock.now());
    if (groups === "all") {
      const list = listOf(this.#root);
      if (list !== "notStarted") this.#full = { survey, lastGroup: list.knownThrough };
      return survey;
    }
    for (const group of groups) {
      // This moves the group to the end, which keeps the map sorted by age.
      this.#surveys.delete(group);
      this.#surveys.set(group, survey);
    }
    return survey;
  }

  addReport(report: GroupReport): void {
    if (laterOf(this.#reports.get(report.group), report) !== report) return;
    // Most groups never move, and save memory by sharing the list's copy of their voters.
    const list = listOf(this.#root);
    const initial = list === "notStarted" ? undefined : list.get(report.group)?.founding.voters;
    const isSame = initial?.length === report.voters.length && initial.every((id, index) => id === report.voters[index]);
    this.#reports.set(report.group, isSame ? { ...report, voters: initial } : report);
  }

  reportOn(group: number): GroupReport | undefined {
    return this.#reports.get(group);
  }

  /** The latest survey that covers a group, unless it is too old. It may still be in progress. */
  surveyOf(group: number): SurveyProgress | null {
    const full = this.#full !== null && group <= this.#full.lastGroup ? this.#full.survey : null;
    const own = this.#surveys.get(group);
    const latest = own !== undefined && (full === null || own.startedAt > full.startedAt) ? own : full;
    return latest !== null && this.#isRecent(latest.startedAt) ? latest : null;
  }

  /** Forgets old surveys. Finding the reports on removed groups visits all reports, so that happens only once per maximum age. */
  prune(): void {
    for (const [group, { startedAt }] of this.#surveys) {
      if (this.#isRecent(startedAt)) break;
      this.#surveys.delete(group);
    }
    const list = listOf(this.#root);
    if (list === "notStarted" || this.#isRecent(this.#prunedAt)) return;
    this.#prunedAt = this.#root.clock.now();
    for (const group of this.#reports.keys()) if (!list.has(group)) this.#reports.delete(group);
  }

  #isRecent(time: Micros): boolean {
    return this.#root.clock.now() - time < electionTimeouts(this.#root, TIMEOUTS.surveyAge);
  }
}
