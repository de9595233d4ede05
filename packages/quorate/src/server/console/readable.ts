/**
 * The keys that the caller of a console request may read. The server denies a range unless all of it is permitted, so the console
 * narrows its requests to these ranges. It also uses them to filter the lease table, which it reads directly.
 */
import { AFTER_ALL_KEYS, type KeyRange as ByteRange, compareKeys, keyToBytes } from "../../protocol/keys.js";
import { Access, ANONYMOUS, type AuthState, type KeyRange, keyRange, merged, PermissionType } from "../../store/index.js";
import type { CallContext } from "../../transport/context.js";

export class Readable {
  /** The caller has the root role, or authentication is disabled. */
  readonly isEverything: boolean;
  /** Sorted, and without overlaps. */
  readonly #ranges: readonly KeyRange[];

  constructor(auth: AuthState, { identity = ANONYMOUS }: CallContext) {
    const access = new Access(auth, identity);
    this.isEverything = access.root() === null;
    const roles = this.isEverything || access.authenticated() !== null ? [] : (auth.users.get(identity.user)?.roles ?? []);
    this.#ranges = merged({ permissions: roles.flatMap((role) => auth.roles.get(role)?.permissions ?? []) }, PermissionType.READ);
  }

  /** `key` has one character per byte. */
  has(key: string): boolean {
    if (this.isEverything) return true;
    for (let first = 0, last = this.#ranges.length - 1; first <= last;) {
      const middle = (first + last) >>> 1;
      const { low, high } = this.#ranges[middle] as KeyRange;
      if (key < low) last = middle - 1;
      else if (key >= high) first = middle + 1;
      else return true;
    }
    return false;
  }

  /** The readable parts of a range, in key order. */
  within(wanted: ByteRange): readonly ByteRange[] {
    return this.isEverything ? [wanted] : intersect(wanted, this.#ranges);
  }
}

/** The parts of `wanted` that lie in these ranges. */
export function intersect(wanted: ByteRange, ranges: readonly KeyRange[]): ByteRange[] {
  const bounds = keyRange(wanted.key, wanted.rangeEnd);
  return ranges.flatMap((range) => {
    const low = compareKeys(range.low, bounds.low) > 0 ? range.low : bounds.low;
    const high = compareKeys(range.high, bounds.high) < 0 ? range.high : bounds.high;
    return low < high ? [{ key: keyToBytes(low), rangeEnd: keyToBytes(high === AFTER_ALL_KEYS ? "\0" : high) }] : [];
  });
}
