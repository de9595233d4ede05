/** What a backup knows of the replicas of each group, and which of them it asks first. */
import type { MemberId } from "../../../core/types.js";
import { memberName } from "../../member-id.js";
import type { Task } from "../../task.js";
import type { GroupReport } from "../../wire/host-notes.js";
import { isQuorumOf, reportOfUnstarted } from "../common/group-reports.js";
import { hostsOf, hostsText, isHostDown, ownIdOf, placementOf, type Root, started } from "../common/host-view.js";
import type { GroupRecord } from "../list/group-record.js";
import type { GroupSurveys, Scope, Survey } from "../locating/group-surveys.js";
import type { Run } from "./run.js";

/** The reports on one group, from the most up-to-date log to the least. */
export type Reports = readonly (readonly [MemberId, GroupReport])[];

export const NO_REPLICA = "none of its replicas is running: start its hosts";

export class Replicas {
  /** False if a host that is running has missed the latest survey. */
  hasAllReports = false;
  readonly #root: Root;
  readonly #surveys: GroupSurveys;
  readonly #run: Run;
  #reports = new Map<number, (readonly [MemberId, GroupReport])[]>();
  /** The hosts and replicas that have failed. They are asked last, or a stalled host would cost a timeout for every group. */
  readonly #suspects = new Set<string>();

  constructor({ root, surveys }: { readonly root: Root; readonly surveys: GroupSurveys }, run: Run) {
    this.#root = root;
    this.#surveys = surveys;
    this.#run = run;
  }

  ask(groups: Scope): Task<Survey> {
    return this.#run.wait((done) => this.#surveys.run({ groups, onEnd: (ended) => done(null, ended) }));
  }

  *survey(): Task<void> {
    const root = this.#root;
    const survey = yield* this.ask("all");
    this.hasAllReports = hostsOf(root).every((id) => survey.has(id) || isHostDown(root, id));
    this.#reports = new Map();
    for (const [host, reports] of survey)
      for (const report of reports) this.#reports.getOrInsert(report.group, []).push([host, report]);
    for (const reports of this.#reports.values())
      reports.sort(([, a], [, b]) => b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex);
  }

  /** Takes a group that may be younger than the survey to run on its initial voters. */
  addNew(record: GroupRecord): void {
    const report = { ...reportOfUnstarted(record), isRunning: true };
    const reported = this.of(record.group);
    const others = report.voters.filter((host) => !isHostDown(this.#root, host) && !reported.some(([id]) => id === host));
    this.#reports.set(record.group, [...reported, ...others.map((host) => [host, report] as const)]);
  }

  get groups(): Iterable<number> {
    return this.#reports.keys();
  }

  of(group: number): Reports {
    return this.#reports.get(group) ?? [];
  }

  runningOf(group: number): readonly MemberId[] {
    return this.of(group).flatMap(([host, { isRunning }]) => (isRunning ? [host] : []));
  }

  /** Without a group, it concerns all replicas of the host. */
  suspect(host: MemberId, group?: number): void {
    this.#suspects.add(`${group ?? ""} ${host}`);
  }

  /** Throws at once for a group without a quorum, or thousands of them would each wait for a timeout. */
  votersToAsk(group: number): readonly MemberId[] {
    const [running, latest] = [this.runningOf(group), this.of(group)[0]?.[1]];
    if (latest === undefined) throw new Error(NO_REPLICA);
    if (!isQuorumOf(latest, (host) => running.includes(host))) {
      const absent = hostsText([...latest.voters, ...latest.votersOutgoing].filter((host) => !running.includes(host)));
      throw new Error(
        `it has no quorum without its replicas on ${absent}: start them. If they are permanently lost, take a backup with local (--local)`,
      );
    }
    // This host writes every file, so the other voters take turns at the snapshots.
    const own = ownIdOf(this.#root);
    const voters = running.filter((host) => latest.voters.includes(host));
    const others = voters.filter((host) => host !== own);
    const first = group % Math.max(1, others.length);
    const order = [...others.slice(first), ...others.slice(0, first), ...voters.filter((host) => host === own)];
    const rank = (host: MemberId): number => Number(this.#suspects.has(` ${host}`) || this.#suspects.has(`${group} ${host}`));
    return order.sort((a, b) => rank(a) - rank(b));
  }

  /** The names of the voters, if a program has chosen them. */
  membersOf(group: number): readonly string[] | null {
    const root = started(this.#root);
    const voters = this.of(group)[0]?.[1].voters ?? [];
    const isDefault = placementOf(root) !== null || root.running.raft.configuration.voters.every((id) => voters.includes(id));
    return isDefault ? null : voters.map(memberName);
  }
}
