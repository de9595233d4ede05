/** Decides whether a user's roles, taken together, cover a range of keys. Keys are strings, as in protocol/keys.ts. */
import { AFTER_ALL_KEYS, compareKeys, isOpenEnd, keyFromBytes } from "../../protocol/keys.js";
import { PermissionType, type RoleData } from "./data.js";

export type Operation = "read" | "write";

/** Includes `low` and excludes `high`. */
export interface KeyRange {
  readonly low: string;
  readonly high: string;
}

/** Roles are immutable, so their ranges are computed once. */
const rangesByRole = new WeakMap<RoleData, Readonly<Record<Operation, readonly KeyRange[]>>>();

/** A single key becomes the empty range at that key, which `covers` treats alike and checks faster. */
export function requestedRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  if (rangeEnd.length > 0) return keyRange(key, rangeEnd);
  const low = keyFromBytes(key);
  return { low, high: low };
}

/** `rangeEnd` as in a request. */
export function keyRange(key: Uint8Array, rangeEnd: Uint8Array): KeyRange {
  const low = keyFromBytes(key);
  if (rangeEnd.length === 0) return fromTo(low, low);
  return { low, high: isOpenEnd(rangeEnd) ? AFTER_ALL_KEYS : keyFromBytes(rangeEnd) };
}

/** The range that includes both keys. */
export function fromTo(first: string, last: string): KeyRange {
  return { low: first, high: `${last}\0` };
}

/**
 * The range may span adjacent permissions of different roles. As in etcd, an empty range is covered if its start is. A reversed
 * range never is, because etcd's verdict on it depends on the shape of its interval tree.
 */
export function covers(roles: readonly RoleData[], operation: Operation, { low, high }: KeyRange): boolean {
  if (high < low) return false;
  let from = low;
  do {
    let reach = from;
    for (const role of roles) {
      const end = endOfRangeAt(rangesOf(role)[operation], from);
      if (end > reach) reach = end;
      if (reach > from && reach >= high) return true;
    }
    if (reach === from) return false;
    from = reach;
  } while (from < high);
  return true;
}

/** The end of the last range that starts at or before `key`, or "" if there is none. */
function endOfRangeAt(ranges: readonly KeyRange[], key: string): string {
  let end = "";
  for (let first = 0, last = ranges.length - 1; first <= last;) {
    const middle = (first + last) >>> 1;
    const range = ranges[middle] as KeyRange;
    if (range.low <= key) {
      end = range.high;
      first = middle + 1;
    } else last = middle - 1;
  }
  return end;
}

function rangesOf(role: RoleData): Readonly<Record<Operation, readonly KeyRange[]>> {
  let ranges = rangesByRole.get(role);
  if (ranges === undefined) {
    ranges = { read: merged(role, PermissionType.READ), write: merged(role, PermissionType.WRITE) };
    rangesByRole.set(role, ranges);
  }
  return ranges;
}

/** Sorted ranges that neither overlap nor touch. */
export function merged({ permissions }: Pick<RoleData, "permissions">, wanted: number): KeyRange[] {
  const sorted = permissions
    .filter(({ type }) => type === wanted || type === PermissionType.READWRITE)
    .map(({ key, rangeEnd }) => keyRange(key, rangeEnd))
    // etcd 3.4 accepted permissions with empty ranges, so imported data may have them.
    .filter(({ low, high }) => low !== "" && low < high)
    .sort((one, other) => compareKeys(one.low, other.low));
  const ranges: KeyRange[] = [];
  for (const range of sorted) {
    const last = ranges.at(-1);
    if (last === undefined || last.high < range.low) ranges.push(range);
    else if (last.high < range.high) ranges[ranges.length - 1] = { low: last.low, high: range.high };
  }
  return ranges;
}
