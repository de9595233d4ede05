/**
 * Checks that the holders of a lock or a leadership never overlap, and that their fencing tokens increase.
 * A semaphore must not have more holders than permits.
 */
import type { Tenure } from "./records.js";

export function checkTenures(tenures: readonly Tenure[]): string[] {
  const violations: string[] = [];
  const latest = new Map<string, Tenure>();
  for (const tenure of tenures.toSorted((one, other) => one.from - other.from)) {
    const { name, token, from, permits = 1 } = tenure;
    if (permits > 1) {
      const holders = tenures.filter((each) => each.name === name && each.from <= from && from < each.to);
      if (holders.length > permits) violations.push(`${name}: ${holders.length} holders shared ${permits} permits`);
      continue;
    }
    const previous = latest.get(name);
    latest.set(name, tenure);
    if (previous === undefined) continue;
    if (from < previous.to) violations.push(`${name}: the holders with tokens ${previous.token} and ${token} overlapped`);
    if (token <= previous.token) violations.push(`${name}: token ${token} followed token ${previous.token}`);
  }
  return violations;
}
