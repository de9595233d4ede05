/**
 * Keeps the removal of a host from costing a group its quorum. A removed host stops all its groups and never returns, so such a
 * group could not even replace it.
 *
 * A group can still change between this check and the removal, which ../health/host-warnings.ts then warns of.
 */
import { RaftError } from "../../api/errors.js";
import { invalid } from "../../api/given-options.js";
import type { WantedChange } from "../../group/membership/membership.js";
import { notExecuted } from "../../group/outcomes.js";
import { type SubmitChange, submitChange } from "../../group/requests.js";
import { memberName } from "../../member-id.js";
import { call, OneByOne, type Task } from "../../task.js";
import { groupsText, hostsOf, listOf, placementOf, type Root } from "../host-view.js";
import type { GroupSurveys, Survey } from "../locating/group-surveys.js";
import { judgeRemoval } from "./host-removal-verdict.js";

export class HostRemoval {
  readonly #root: Root;
  readonly #surveys: GroupSurveys;
  /** Keeps the calls in order, so that `wait` and `cancel` apply to a removal that is still being checked. */
  readonly #calls = new OneByOne();

  constructor(root: Root, surveys: GroupSurveys) {
    this.#root = root;
    this.#surveys = surveys;
  }

  /** Takes the place of `submitChange` for every change of the hosts. It checks the change first, and then passes it to group 0. */
  readonly submit: SubmitChange = (wanted, options, settle) => {
    const root = this.#root;
    let isAborted = false;
    // Until the change is submitted, an abort only has to prevent that. Afterwards, it is up to group 0.
    let abandon: ReturnType<SubmitChange> = () => {
      isAborted = true;
      settle(notExecuted("aborted", "the signal was aborted before the change was requested"), null);
    };
    const check = (): Task<readonly string[]> => this.#check(wanted, options.force === true);
    const checkAndSubmit = function* (): Task<void> {
      const warnings = yield* check();
      for (const warning of warnings) root.warning(warning);
      const finish: typeof settle = (error, result) =>
        settle(error, result === null || warnings.length === 0 ? result : { ...result, warnings });
      // A malformed change throws. Outside the task, that would crash the process, or block all later calls.
      if (!isAborted) abandon = submitChange(root, wanted, options, finish);
    };
    this.#calls.run(checkAndSubmit, (error) => {
      // Group 0 settles a change that was submitted, and `abandon` one that was aborted before. That leaves a refusal.
      if (error === null || isAborted) return;
      abandon = null;
      settle(error instanceof RaftError ? error : malformed(error), null);
    });
    return (code) => abandon?.(code);
  };

  /** Returns warnings about the change, or throws a RaftError to refuse it. */
  *#check(wanted: WantedChange, isForced: boolean): Task<readonly string[]> {
    const root = this.#root;
    const hosts = hostsOf(root);
    const leaving = hosts.filter((id) => wanted.kind === "members" && wanted.remove?.includes(memberName(id)) === true);
    // `submitChange` refuses the call itself if the host has stopped.
    if (leaving.length === 0 || isForced || !root.isUp) return [];
    const survey = yield* call<Survey>((done) => this.#surveys.run({ groups: "all", onEnd: (result) => done(null, result) }));
    const list = listOf(root);
    if (!root.isUp || list === "notStarted") return [];
    // Another change may have removed a host after it responded.
    const currentHosts = hostsOf(root);
    const remaining = new Map([...survey].filter(([id]) => currentHosts.includes(id)));
    const { stranded, writtenOff, abandoned, weakened } = judgeRemoval(remaining, currentHosts, leaving);
    const namesOf = (groups: readonly number[]): string[] => groups.map((group) => list.get(group)?.name ?? `#${group}`);
    const removing = `removing ${leaving.map(memberName).join(", ")}`;
    const isPlaced = placementOf(root) !== null;
    const remedy = isPlaced
      ? "and use host.retire (quorate member retire), or pass force: true (--force) to accept the loss"
      : "and replace the departing and the missing voters through host.group(name).membership, or pass force: true to accept the loss (with quorate member, use --group or --force)";
    if (stranded.length > 0)
      throw new RaftError(
        "votersNotReady",
        `${removing} would leave ${groupsText(namesOf(stranded))} without a quorum: first restart the hosts that are down, ${remedy}`,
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
    if (weakened.length > 0 && isPlaced)
      warnings.push(`${removing} leaves ${groupsText(namesOf(weakened))} short of a voter, until placement has replaced it`);
    else if (weakened.length > 0)
      warnings.push(
        `${removing} leaves ${groupsText(namesOf(weakened))} with a voter that will never return: on another voter of each group, run ${leaving.map((id) => `quorate member replace --all-groups --remove ${memberName(id)}`).join(" and ")}, or use host.group(name).membership`,
      );
    const unknown = hosts.filter((id) => !survey.has(id)).map(memberName);
    if (unknown.length > 0)
      warnings.push(`${removing} without checking the groups that run only on ${unknown.join(", ")} (no response)`);
    return warnings;
  }
}

function malformed({ message }: Error): RaftError {
  return invalid(`the change is malformed (${message}): a new member is { name, address }, and replace takes two arrays`);
}
