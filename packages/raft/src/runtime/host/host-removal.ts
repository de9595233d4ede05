/**
 * Keeps the removal of a host from costing a group its quorum. A removed host stops all its groups and never returns, so such a
 * group could not even replace it.
 *
 * A group can still change between this check and the removal, which group-placement.ts then warns of.
 */
import type { MemberId } from "../../core/types.js";
import { RaftError } from "../api/errors.js";
import { invalid } from "../api/given-options.js";
import type { WantedChange } from "../group/membership/membership.js";
import { notExecuted } from "../group/outcomes.js";
import { checkTimeout, type SubmitChange, submitChange } from "../group/requests.js";
import { memberName } from "../member-id.js";
import { call, OneByOne, type Task } from "../task.js";
import type { GroupReport } from "../wire/notes.js";
import { type GroupSurveys, isQuorumOf, laterOf, type Survey } from "./group-surveys.js";
import { groupsText, type HostView, hostsOf } from "./host-view.js";

/** The groups that a removal affects. */
export interface RemovalVerdict {
  /** Groups that would lose the quorum that they have now, or the one that they can regain when the hosts that are down return. */
  readonly stranded: number[];
  /** Groups whose quorum depends on a departing host that does not respond. That host may be dead, so its removal is allowed. */
  readonly writtenOff: number[];
  /** Groups that have no voter that remains, so nobody is left waiting for them. */
  readonly abandoned: number[];
  /** The other groups in which a departing host votes. They tolerate fewer failures until that voter is replaced. */
  readonly weakened: number[];
}

export function judgeRemoval(survey: Survey, hosts: readonly MemberId[], leaving: readonly MemberId[]): RemovalVerdict {
  const latest = new Map<number, GroupReport>();
  const stopped = new Set<string>();
  for (const [host, reports] of survey)
    for (const report of reports ?? []) {
      latest.set(report.group, laterOf(latest.get(report.group), report));
      if (!report.isRunning) stopped.add(`${report.group} ${host}`);
    }
  const verdict: RemovalVerdict = { stranded: [], writtenOff: [], abandoned: [], weakened: [] };
  const silentLeaving = leaving.filter((id) => !survey.has(id));
  for (const report of latest.values()) {
    const { group, voters, votersOutgoing } = report;
    const voting = [...voters, ...votersOutgoing];
    // This runs in one turn, and most of a large cluster's groups are not affected.
    if (!voting.some((id) => leaving.includes(id))) continue;
    const present = hosts.filter((id) => voting.includes(id));
    const isQuorum = (ids: readonly MemberId[]): boolean => isQuorumOf(report, (id) => ids.includes(id));
    const losesQuorum = (ids: readonly MemberId[]): boolean =>
      isQuorum(ids) && !isQuorum(ids.filter((id) => !leaving.includes(id)));
    const running = present.filter((id) => survey.has(id) && !stopped.has(`${group} ${id}`));
    const expected = present.filter((id) => !silentLeaving.includes(id));
    if (voting.every((id) => leaving.includes(id))) verdict.abandoned.push(group);
    else if (losesQuorum(running) || losesQuorum(expected)) verdict.stranded.push(group);
    else if (losesQuorum(hosts)) verdict.writtenOff.push(group);
    else verdict.weakened.push(group);
  }
  return verdict;
}

export class HostRemoval {
  readonly #host: HostView;
  /** Keeps the calls in order, so that `wait` and `cancel` apply to a removal that is still being checked. */
  readonly #calls = new OneByOne();
  readonly #surveys: GroupSurveys;

  constructor(host: HostView, surveys: GroupSurveys) {
    this.#host = host;
    this.#surveys = surveys;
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
        const warnings = yield* check;
        for (const warning of warnings) root.warning(warning);
        const finish: typeof settle = (error, result) =>
          settle(error, result && { ...result, ...(warnings.length > 0 && { warnings }) });
        // A malformed change throws. Outside the task, that would crash the process, or block all later calls.
        if (!isAborted) abandon = submitChange(root, wanted, options, finish);
      },
      (error) => {
        if (error === null || isAborted) return;
        abandon = null;
        settle(error instanceof RaftError ? error : malformed(error), null);
      },
    );
    return (error) => abandon?.(error);
  };

  /** Returns warnings about the change, or throws a RaftError to refuse it. */
  *#check(wanted: WantedChange, isForced: boolean, timeoutMs: number | undefined): Task<readonly string[]> {
    const { root } = this.#host;
    const hosts = hostsOf(this.#host);
    const leaving = hosts.filter((id) => wanted.kind === "members" && wanted.remove?.includes(memberName(id)) === true);
    if (leaving.length === 0 || isForced || !root.isUp || checkTimeout(timeoutMs) !== null) return [];
    const survey = yield* call<Survey>((done) => this.#surveys.run((result) => done(null, result)));
    if (!root.isUp) return [];
    // Another change may have removed a host after it responded.
    const currentHosts = hostsOf(this.#host);
    const remaining = new Map([...survey].filter(([id]) => currentHosts.includes(id)));
    const { stranded, writtenOff, abandoned, weakened } = judgeRemoval(remaining, currentHosts, leaving);
    const list = root.running?.runner.machine;
    const namesOf = (groups: readonly number[]): string[] => groups.map((group) => list?.get(group)?.name ?? `#${group}`);
    const removing = `removing ${leaving.map(memberName).join(", ")}`;
    if (stranded.length > 0)
      throw new RaftError(
        "votersNotReady",
        `${removing} would leave ${groupsText(namesOf(stranded))} without a quorum: first restart the hosts that are down, and replace the departing and the missing voters through host.group(name).membership, or pass force: true to accept the loss (with quorate member, use --group or --force)`,
        { outcome: "not-executed", retry: "never", reason: "groupsStranded", value: namesOf(stranded) },
      );
    const warnings: string[] = [];
    if (writtenOff.length > 0)
      warnings.push(
        `${removing} leaves ${groupsText(namesOf(writtenOff))} permanently without a quorum, even if all other hosts return: restore from a surviving copy (docs/guides/disaster.md)`,
      );
    if (abandoned.length > 0)
      warnings.push(
        `${removing} stops all voters of ${groupsText(namesOf(abandoned))}: keep their data (docs/guides/disaster.md)`,
      );
    if (weakened.length > 0)
      warnings.push(
        `${removing} leaves ${groupsText(namesOf(weakened))} with a voter that will never return: on another voter of each group, run ${leaving.map((id) => `quorate member replace --all-groups --remove ${memberName(id)}`).join(" and ")}, or use host.group(name).membership`,
      );
    const unknown = hosts.filter((id) => survey.get(id) == null).map(memberName);
    if (unknown.length > 0)
      warnings.push(
        `${removing} without checking the groups that run only on ${unknown.join(", ")} (no response, or a release before 0.8.0)`,
      );
    return warnings;
  }
}

function malformed({ message }: Error): RaftError {
  return invalid(`the change is malformed (${message}): a new member is { name, address }, and replace takes two arrays`);
}
