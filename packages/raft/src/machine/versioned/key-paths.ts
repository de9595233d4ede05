/**
 * The key paths of an initial state, which a group records so that it can recognize code that expects another shape.
 *
 * 1. An object is listed if it is plain, all its keys are identifiers, and its parent is listed. Any other object is a table, whose keys
 *    are data. A key whose value is undefined does not count.
 * 2. Objects are listed outermost first, each with all its keys or not at all, up to `MAX_PATHS` keys and `MAX_PATH_BYTES`.
 * 3. Only objects that both sides list are compared. Omitting an object can therefore hide a difference, but never invent one.
 *
 * Paths are stored as text, such as `state:balance,limits;state.limits:daily`.
 */
import { MAX_PATH_BYTES } from "../../runtime/api/executor.js";
import { localized } from "../values/realms.js";
import { kindOf } from "../values/values.js";

const MAX_PATHS = 256;
const IDENTIFIER = /^[\p{ID_Start}$_][\p{ID_Continue}$]*$/u;
const ROOT = "state";

/** The paths of an object without keys. */
export const NO_KEYS = `${ROOT}:`;

type Fields = Record<string, unknown>;

export function pathsOf(initial: unknown): string {
  const listed: string[] = [];
  const values: [string, unknown][] = [[ROOT, initial]];
  for (const [path, value] of values) {
    if (kindOf(value) !== "object") continue;
    const fields = value as Fields;
    const keys = Object.keys(fields).filter((key) => fields[key] !== undefined);
    if (values.length - 1 + keys.length > MAX_PATHS || !keys.every((key) => IDENTIFIER.test(key))) continue;
    listed.push(`${path}:${keys.sort().join()}`);
    for (const key of keys) values.push([`${path}.${key}`, localized(fields[key])]);
  }
  return trimmed(listed.join(";"), MAX_PATH_BYTES);
}

/** Drops the innermost objects until the text fits. */
export function trimmed(paths: string, maxBytes: number): string {
  let text = paths;
  while (Buffer.byteLength(text) > maxBytes) text = text.slice(0, Math.max(0, text.lastIndexOf(";")));
  return text;
}

function keysByObject(paths: string): Map<string, readonly string[]> {
  const objects = paths.split(";").map((each) => each.split(":"));
  return new Map(objects.map(([path = "", keys = ""]) => [path, keys === "" ? [] : keys.split(",")]));
}

/** The paths that only `after` has, outermost first. They include the paths inside a new object. */
export function addedPaths(before: string, after: string): string[] {
  if (before === after) return [];
  const known = keysByObject(before);
  const added = new Set<string>();
  for (const [path, keys] of keysByObject(after)) {
    const old = known.get(path) ?? (added.has(path) ? [] : keys);
    for (const key of keys) if (!old.includes(key)) added.add(`${path}.${key}`);
  }
  return [...added];
}

export function pathsDiffer(one: string, other: string): boolean {
  return addedPaths(one, other).length + addedPaths(other, one).length > 0;
}

/** Whether the state has the path's parent as a plain object, but no value at the path. */
export function lacksPath(state: object, path: string): boolean {
  let value: unknown = state;
  const keys = path.split(".").slice(1);
  for (const key of keys) {
    if (kindOf(value) !== "object") return false;
    value = Object.hasOwn(value as Fields, key) ? (value as Fields)[key] : undefined;
  }
  return value === undefined;
}

export function pathsText(paths: readonly string[]): string {
  return `${paths.slice(0, 3).join(", ")}${paths.length > 3 ? ` and ${paths.length - 3} more` : ""}`;
}
