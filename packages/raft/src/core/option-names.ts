/** Finds unknown options. A misspelled option would otherwise leave its default in force silently. */

/** A message lists the options of a call that has at most this many. */
const MAX_LISTED = 12;

/** Describes the first key of `given` that is not in `known`. A key whose value is undefined counts as absent. */
export function findUnknownOption(
  call: string,
  given: Readonly<Record<string, unknown>>,
  known: readonly string[],
): { readonly option: string; readonly message: string } | null {
  const option = Object.keys(given).find((key) => !known.includes(key) && given[key] !== undefined);
  if (option === undefined) return null;
  const meant = nearestName(option, known);
  const others = known.length > MAX_LISTED ? "" : `, or use one of ${known.join(", ")}`;
  const remedy = meant === undefined ? `remove it${others}` : `did you mean ${meant}? If not, remove it`;
  // The value is left out, because it may be a credential from the application's own configuration.
  return { option, message: `${call} has no option ${JSON.stringify(option.slice(0, 80)).slice(1, -1)}: ${remedy}` };
}

/** For the entry points that throw no RaftError. */
export function refuseUnknownOptions(call: string, given: unknown, known: readonly string[]): void {
  if (!isRecord(given)) throw new TypeError(`the options of ${call} must be an object with any of ${known.join(", ")}`);
  const unknown = findUnknownOption(call, given, known);
  if (unknown !== null) throw new RangeError(unknown.message);
}

/** An array, a promise, a Map or a signal has no keys that would reveal that it was passed by mistake. */
export function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== "object" || value === null) return false;
  return Object.prototype.toString.call(value) === "[object Object]" || Object.getPrototypeOf(value) === null;
}

/** Returns the name that was probably meant: one with a typo, other separators, reordered words, or a word more or less. */
export function nearestName(given: string, names: readonly string[], typosPerLetter = 0.5): string | undefined {
  const words = wordsOf(given);
  const scoreOf = (name: string): number => {
    const own = wordsOf(name);
    const shared = own.filter((word) => words.includes(word)).length;
    const differing = own.length + words.length - 2 * shared;
    const [one, other] = [words.join(""), own.join("")];
    // Swapped letters count as one typo.
    const typos = Math.min(
      editDistance(one, other),
      Array.from(one).sort().join() === Array.from(other).sort().join() ? 1 : Number.POSITIVE_INFINITY,
    );
    return Math.min(
      typos <= Math.min(4, typosPerLetter * Math.max(one.length, other.length)) ? typos : Number.POSITIVE_INFINITY,
      shared > 0 && differing <= 1 ? differing * 2.5 : Number.POSITIVE_INFINITY,
    );
  };
  const scored = names.map((name) => ({ name, score: scoreOf(name) })).filter(({ score }) => Number.isFinite(score));
  return scored.sort((one, other) => one.score - other.score)[0]?.name;
}

function wordsOf(name: string): readonly string[] {
  return name
    .slice(0, 100)
    .split(/[^a-zA-Z0-9]+|(?<=[a-z])(?=[A-Z])/)
    .filter((word) => word !== "")
    .map((word) => word.toLowerCase());
}

/** The Levenshtein distance between two strings. */
function editDistance(one: string, other: string): number {
  let row = Array.from({ length: other.length + 1 }, (_, index) => index);
  for (const [line, letter] of Array.from(one).entries()) {
    const next = [line + 1];
    for (const [index, each] of Array.from(other).entries()) {
      const changed = (row[index] ?? 0) + (letter === each ? 0 : 1);
      next.push(Math.min(changed, (row[index + 1] ?? 0) + 1, (next[index] ?? 0) + 1));
    }
    row = next;
  }
  return row[other.length] ?? 0;
}
