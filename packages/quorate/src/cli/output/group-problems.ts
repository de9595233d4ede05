/** Thousands of groups can have the same problem, which is printed only once. */

export interface GroupProblem {
  readonly name: string;
  readonly problem: string;
}

export function namesByProblem(problems: readonly GroupProblem[]): ReadonlyMap<string, readonly string[]> {
  const names = new Map<string, string[]>();
  for (const { name, problem } of problems) names.getOrInsert(problem, []).push(name);
  return names;
}

export function groupNames(names: readonly string[], max = names.length): string {
  const more = names.length > max ? ` and ${names.length - max} more` : "";
  return `${names.length === 1 ? "group" : "groups"} ${names.slice(0, max).join(", ")}${more}`;
}
