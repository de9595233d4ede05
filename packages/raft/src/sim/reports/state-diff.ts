/** Copies, compares and prints the values of a state machine, for failure reports. */

const MAX_TEXT_LENGTH = 80;
const MAX_DEPTH = 100;

/** A path at which two states differ, such as `state.seats.get("A17").owner`, and the two values as text. */
export interface Difference {
  readonly path: string;
  readonly one: string;
  readonly other: string;
}

/** A deep copy of a value's enumerable properties, and the number of values in it. */
export interface StateCopy {
  readonly value: unknown;
  readonly size: number;
}

/** Returns null if there are more than `maxSize` values. Functions and cyclic references are left out. */
export function copyState(state: unknown, maxSize: number): StateCopy | null {
  let size = 0;
  const ancestors = new Set<unknown>();
  const copy = (value: unknown): unknown => {
    size += ArrayBuffer.isView(value) ? Math.ceil(value.byteLength / 64) : 1;
    if (size > maxSize || typeof value === "function" || ancestors.has(value) || ancestors.size > MAX_DEPTH) return undefined;
    if (typeof value !== "object" || value === null) return value;
    if (ArrayBuffer.isView(value)) return bytesOf(value).slice();
    if (hasToJson(value)) return value.toJSON();
    ancestors.add(value);
    const copied = copyContainer(value, copy);
    ancestors.delete(value);
    return copied;
  };
  const value = copy(state);
  return size > maxSize ? null : { value, size };
}

function copyContainer(value: object, copy: (member: unknown) => unknown): unknown {
  if (Array.isArray(value)) return value.map(copy);
  if (value instanceof Set) return new Set(Array.from(value, copy));
  if (value instanceof Map) return new Map(Array.from(value, ([key, member]) => [copy(key), copy(member)]));
  return Object.fromEntries(Object.entries(value).map(([key, member]) => [key, copy(member)]));
}

/** The first difference within each top-level member of two copies. */
export function differences(root: string, one: unknown, other: unknown): ReadonlyMap<string, Difference> {
  const found = new Map<string, Difference>();
  for (const [member, difference] of differingMembers(root, one, other)) found.set(member, difference);
  return found;
}

function* differingMembers(path: string, one: unknown, other: unknown): Generator<readonly [string, Difference]> {
  const [ours, theirs] = [membersOf(one), membersOf(other)];
  if (ours === null || theirs === null) {
    if (!isSameLeaf(one, other)) yield [path, { path, one: valueText(one), other: valueText(other) }];
    return;
  }
  for (const key of new Set([...ours.keys(), ...theirs.keys()])) {
    const inner = `${path}${key}`;
    if (ours.has(key) && theirs.has(key)) {
      const [first] = differingMembers(inner, ours.get(key), theirs.get(key));
      if (first !== undefined) yield [inner, first[1]];
    } else yield [inner, { path: inner, one: memberText(ours, key), other: memberText(theirs, key) }];
  }
  // Snapshots keep the order of keys, and commands can observe it.
  const [ourKeys, theirKeys] = [[...ours.keys()], [...theirs.keys()]];
  const at = ourKeys.findIndex((key, index) => key !== theirKeys[index]);
  if (at >= 0 && ours.size === theirs.size && ourKeys.every((key) => theirs.has(key)))
    yield [path, { path: `key number ${at + 1} of ${path}`, one: `${ourKeys[at]}`, other: `${theirKeys[at]}` }];
}

function memberText(members: ReadonlyMap<string, unknown>, key: string): string {
  return members.has(key) ? valueText(members.get(key)) : "missing";
}

/** The members of a container, by the expression that selects each. Null for any other value. */
function membersOf(value: unknown): ReadonlyMap<string, unknown> | null {
  if (typeof value !== "object" || value === null || value instanceof Uint8Array) return null;
  const keyText = (key: unknown): string => valueText(key, Number.POSITIVE_INFINITY);
  if (Array.isArray(value)) return new Map(value.map((member, index) => [`[${index}]`, member]));
  if (value instanceof Set) return new Map(Array.from(value, (member) => [`.has(${keyText(member)})`, true]));
  if (value instanceof Map) return new Map(Array.from(value, ([key, member]) => [`.get(${keyText(key)})`, member]));
  const selector = (key: string): string => (/^[A-Za-z_$][\w$]*$/.test(key) ? `.${key}` : `[${keyText(key)}]`);
  return new Map(Object.entries(value).map(([key, member]) => [selector(key), member]));
}

function isSameLeaf(one: unknown, other: unknown): boolean {
  if (!(one instanceof Uint8Array && other instanceof Uint8Array)) return Object.is(one, other);
  return one.length === other.length && one.every((byte, at) => byte === other[at]);
}

/** Prints a value on one line, much as it would be written in code. */
export function valueText(value: unknown, maxLength = MAX_TEXT_LENGTH): string {
  let text = "";
  for (const token of tokensOf(value)) {
    text += token;
    if (text.length > maxLength) return `${text.slice(0, maxLength)}…`;
  }
  return text;
}

/** Lazy, so that a large or cyclic value costs no more than the part that is printed. */
function* tokensOf(value: unknown): Generator<string> {
  if (typeof value === "string") yield JSON.stringify(value);
  else if (typeof value === "bigint") yield `${value}n`;
  else if (typeof value !== "object" || value === null) yield String(value);
  else if (ArrayBuffer.isView(value))
    yield* listOf("<", bytesOf(value), ">", (byte) => [byte.toString(16).padStart(2, "0")], " ");
  else if (hasToJson(value)) yield* tokensOf(value.toJSON());
  else if (Array.isArray(value)) yield* listOf("[", value, "]", tokensOf);
  else if (value instanceof Set) yield* listOf("Set {", value, "}", tokensOf);
  else if (value instanceof Map) yield* listOf("Map {", value, "}", pairOf);
  else yield* listOf("{", Object.entries(value), "}", pairOf);
}

function* pairOf([key, value]: readonly [unknown, unknown]): Generator<string> {
  yield* tokensOf(key);
  yield ": ";
  yield* tokensOf(value);
}

function* listOf<T>(
  open: string,
  members: Iterable<T>,
  close: string,
  tokens: (member: T) => Iterable<string>,
  separator = ", ",
): Generator<string> {
  yield open;
  let before = "";
  for (const member of members) {
    yield before;
    yield* tokens(member);
    before = separator;
  }
  yield close;
}

function bytesOf({ buffer, byteOffset, byteLength }: ArrayBufferView): Uint8Array {
  return new Uint8Array(buffer, byteOffset, byteLength);
}

function hasToJson(value: object): value is { toJSON(): unknown } {
  return "toJSON" in value && typeof value.toJSON === "function";
}
