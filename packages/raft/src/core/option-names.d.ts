/** Finds unknown options. A misspelled option would otherwise leave its default in force silently. */
/** Describes the first key of `given` that is not in `known`. A key whose value is undefined counts as absent. */
export declare function findUnknownOption(
  call: string,
  given: Readonly<Record<string, unknown>>,
  known: readonly string[],
): {
  readonly option: string;
  readonly message: string;
} | null;
/** For the entry points that throw no RaftError. */
export declare function refuseUnknownOptions(call: string, given: unknown, known: readonly string[]): void;
/** An array, a promise, a Map or a signal has no keys that would reveal that it was passed by mistake. */
export declare function isRecord(value: unknown): value is Readonly<Record<string, unknown>>;
/** Returns the name that was probably meant: one with a typo, other separators, reordered words, or a word more or less. */
export declare function nearestName(given: string, names: readonly string[]): string | undefined;
//# sourceMappingURL=option-names.d.ts.map
