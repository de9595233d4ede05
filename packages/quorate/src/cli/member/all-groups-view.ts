/** What `quorate member replace --all-groups` prints. Pure functions. */
import { groupNames, namesByProblem } from "../output/group-problems.js";
import type { Outcome } from "./group-replacement.js";

export interface Report {
  readonly old: string;
  /** The name of the host in `--add`. */
  readonly given: string | undefined;
  /** One for each local group that listed the old host. */
  readonly outcomes: readonly (Outcome & { readonly name: string })[];
  /** The groups without a local replica in which the old host votes. */
  readonly elsewhere: readonly string[];
  /** The groups whose members could not be determined. */
  readonly unknown: readonly string[];
}

const MAX_NAMES = 5;

export function renderOutcome(outcome: Outcome, old: string): string {
  if (outcome.kind === "skipped") return `skipped (${outcome.reason})`;
  if (outcome.kind === "not changed" || outcome.how === "moved") return outcome.kind;
  return outcome.how === "meanwhile"
    ? "changed by an earlier or concurrent request"
    : `changed (only removed the learner ${old}, because the new host was already a member)`;
}

export function jsonOf({ outcomes, elsewhere, unknown }: Report) {
  const skipped = outcomes.filter((each) => each.kind === "skipped").map(({ name, reason }) => ({ name, reason }));
  return {
    changed: outcomes.filter(({ kind }) => kind === "changed").map(({ name }) => name),
    failed: outcomes.filter((each) => each.kind === "not changed").map(({ name, problem }) => ({ name, problem })),
    elsewhere,
    ...(skipped.length > 0 && { skipped }),
    ...(unknown.length > 0 && { unknown }),
  };
}

/** Every group in the first line's total is either counted there as replaced, or named in a later line. */
export function renderReport(report: Report): string[] {
  const { old, elsewhere, unknown } = report;
  const { failed, skipped = [] } = jsonOf(report);
  const lines = [headline(report)];
  for (const [reason, names] of namesByProblem(skipped.map(({ name, reason: problem }) => ({ name, problem }))))
    lines.push(`skipped ${groupNames(names.toSorted(), MAX_NAMES)}: ${reason}`);
  for (const [problem, names] of namesByProblem(failed))
    lines.push(`could not change ${groupNames(names.toSorted())}: ${problem}`);
  if (elsewhere.length > 0)
    lines.push(
      `${old} ${report.outcomes.length > 0 ? "also" : "still"} votes in ${groupNames(elsewhere, MAX_NAMES)}, which this host does not run: repeat the command on their members (see quorate status)`,
    );
  if (unknown.length > 0)
    lines.push(`could not find the members of ${groupNames(unknown, MAX_NAMES)}, which may include ${old}: see quorate status`);
  return lines;
}

function headline({ old, given, outcomes }: Report): string {
  if (outcomes.length === 0) return `no local group lists ${old}, so nothing was changed`;
  const changed = outcomes.filter((each) => each.kind === "changed");
  const count = `in ${changed.length} of ${outcomes.length} local groups`;
  const hosts = changed.flatMap((each) => (each.how === "moved" ? [each.to] : []));
  if (given !== undefined && hosts.length === changed.length) return `replaced ${old} with ${given} ${count}`;
  const moves = [...new Set(hosts)].sort().map((host) => `${hosts.filter((each) => each === host).length} to ${host}`);
  const meanwhile = changed.filter(({ how }) => how === "meanwhile").length;
  const removed = changed.filter(({ how }) => how === "removed").length;
  const shares = [
    ...(moves.length > 0 ? [`moved ${moves.join(", ")}`] : []),
    ...(removed > 0 ? [`${removed} already had ${given}, so only the learner ${old} was removed`] : []),
    ...(meanwhile > 0 ? [`${meanwhile} changed by an earlier or concurrent request`] : []),
  ];
  return `replaced ${old} ${count}${shares.length > 0 ? ` (${shares.join("; ")})` : ""}`;
}
