/** Adds the records that a DNS server left out of a resolver's answer; see dns-query.ts. */
import { readFile } from "node:fs/promises";
import { queryAll, type RecordType } from "./dns-query.js";

/** No further query is started after this time, so that the whole lookup stays within its timeout. */
const BUDGET_MS = 1000;

/**
 * `known` is the resolver's answer, and `names` are the names that it may have looked up. A response that shares no record with
 * `known` is ignored: it is for another name, or the resolver had its response from the hosts file. If no query succeeds, the result
 * is `known`, because most servers give complete answers anyway.
 */
export async function completed(
  known: readonly string[],
  servers: readonly string[],
  names: readonly string[],
  type: RecordType,
): Promise<readonly string[]> {
  const deadline = performance.now() + BUDGET_MS;
  for (const server of servers) {
    for (const name of names) {
      if (performance.now() > deadline) return known;
      const all = await queryAll(server, name, type).catch(() => null);
      if (all === null) break;
      if (all.some((record) => known.includes(record))) return [...new Set([...known, ...all])];
    }
  }
  return known;
}

/** The names that the system's resolver tries for `name`, the most likely first. */
export async function searchedNames(name: string): Promise<readonly string[]> {
  if (name.endsWith(".")) return [name];
  const settings = await readFile("/etc/resolv.conf", "latin1").catch(() => "");
  const domains = [...settings.matchAll(/^(?:search|domain)[ \t]+(.*)/gm)].at(-1)?.[1]?.match(/[\w-][\w.-]*/g) ?? [];
  const qualified = domains.map((domain) => `${name}.${domain}`);
  const minDots = Number(/^options.*\bndots:(\d+)/m.exec(settings)?.[1] ?? 1);
  return name.split(".").length > minDots ? [name, ...qualified] : [...qualified, name];
}
