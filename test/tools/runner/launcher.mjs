// What `npm run suite` and `npm run bench` share: listing their entries, building, and starting a program.
import { spawnSync } from "node:child_process";
import { fileURLToPath } from "node:url";

const ROOT = new URL("../../..", import.meta.url);

/** @typedef {Readonly<Record<string, { readonly about: string }>>} Entries */

/** @param {string} script @param {Entries} entries */
function usage(script, entries) {
  const width = Math.max(...Object.keys(entries).map((name) => name.length));
  const lines = Object.entries(entries).map(([name, { about }]) => `  ${name.padEnd(width)}  ${about}`);
  return [`Usage: npm run ${script} -- <name> [options]`, "", ...lines, "", "Add --help after a name to see its options."].join(
    "\n",
  );
}

/**
 * Returns the entry that `name` selects. Without a name, or with an unknown one, lists the entries and exits.
 * @template {{ readonly about: string }} Entry
 * @param {string} script @param {Readonly<Record<string, Entry>>} entries @param {string | undefined} name
 * @returns {Entry}
 */
export function select(script, entries, name) {
  if (name === undefined || name === "--help" || name === "-h") {
    console.log(usage(script, entries));
    process.exit(0);
  }
  const entry = Object.hasOwn(entries, name) ? entries[name] : undefined;
  if (entry !== undefined) return entry;
  console.error(`${script}: unknown name "${name}"\n\n${usage(script, entries)}`);
  process.exit(2);
}

/** Builds every workspace, and exits if the build fails. */
export function build() {
  // On Windows, npm is a batch file, which only a shell can run.
  const { status } = spawnSync("npm run build --silent", { shell: true, cwd: ROOT, stdio: "inherit" });
  if (status !== 0) process.exit(status ?? 1);
}

/**
 * Runs a program in this process, so that it receives our signals and sets our exit code.
 * @param {string} path relative to the repository's root @param {readonly string[]} args
 */
export async function runProgram(path, args) {
  const url = new URL(path, ROOT);
  process.argv = [process.execPath, fileURLToPath(url), ...args];
  await import(url.href);
}
