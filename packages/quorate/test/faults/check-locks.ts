/** Checks that the holders of a lock or a leadership never overlap, and that their fencing tokens increase. */
import type { Tenure } from "./records.js";

export function checkTenures(tenures: readonly Tenure[]): string[] {
  const violations: string[] = [];
  const latest = new Map<string, Tenure>();
  for (const tenure of tenures.toSorted((one, other) => one.from - other.from)) {
    const { name, token, from } = tenure;
    const previous = latest.get(name);
    latest.set(name, tenure);
    if (previous === undefined) continue;
    if (from < previous.to) violations.push(`${name}: the holders with tokens ${previous.token} and ${token} overlapped`);
    if (token <= previous.token) violations.push(`${name}: token ${token} followed token ${previous.token}`);
  }
  return violations;
}
