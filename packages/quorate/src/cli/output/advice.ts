/** Turns the library's advice into commands that can be typed as they are printed. */

/** A string as `JSON.stringify` writes it. */
const TEXT = String.raw`"(?:[^"\\\x00-\x1f]|\\["\\/bfnrt]|\\u[\da-f]{4})*"`;

/** Each call, and its command, given the call's strings as shell words. */
const CALLS: readonly (readonly [call: string, command: (words: readonly string[]) => string])[] = [
  [
    String.raw`host\.membership\.remove\(${TEXT}(?:, \{ force: \[${TEXT}(?:, ${TEXT})*\] \})?\)`,
    (words) => `member remove ${words.join(" --force-group ")}`,
  ],
  [String.raw`host\.membership\.cancel\(\)`, () => "member cancel"],
  [String.raw`host\.rebuildReplica\(${TEXT}, ${TEXT}\)`, (words) => `group rebuild ${words.join(" ")}`],
  [`quorate status --group ${TEXT}`, (words) => `status --group ${words.join(" ")}`],
];

export function shellWord(word: string): string {
  return /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}

/** A command for the same member. `directory` is the value of `--data`. */
export function commandLine(words: string, directory: string | undefined): string {
  return `quorate ${words}${directory === undefined ? "" : ` --data ${shellWord(directory)}`}`;
}

/** Names the commands in place of the library's methods. */
export function withCommands(text: string, directory: string | undefined): string {
  const wordsIn = (call: string): readonly string[] =>
    Array.from(call.matchAll(new RegExp(TEXT, "g")), ([quoted]) => shellWord(JSON.parse(quoted) as string));
  return CALLS.reduce(
    (result, [call, command]) =>
      result.replaceAll(new RegExp(call, "g"), (found) => commandLine(command(wordsIn(found)), directory)),
    text,
  )
    .replaceAll(/host\.membership\.(add|remove|cancel)/g, "quorate member $1")
    .replaceAll("host.rebuildReplica", "quorate group rebuild");
}
