/**
 * Decides what a worker thread inherits from its process. By default, Node.js runs the application's preloaded modules again in every
 * thread, where a monitoring agent would open its port a second time. Flags such as `--input-type` keep a thread from starting.
 */
import type { Worker, WorkerOptions } from "node:worker_threads";

/**
 * What the thread needs:
 *
 * - `nothing`: it imports only built-in modules.
 * - `resolution`: only the hooks of Plug'n'Play, without which a project that uses it cannot locate our own modules.
 * - `environment`: also the environment variables, and the settings and loaders in NODE_OPTIONS.
 * - `preloads`: everything, because it imports the user's code, which may need any loader.
 */
export type Inheritance = "nothing" | "resolution" | "environment" | "preloads";

type Inherited = Pick<WorkerOptions, "execArgv" | "env" | "resourceLimits">;

const PRELOADS = ["-r", "--require", "--import"];
const RESOLUTION = ["--loader", "--experimental-loader", "-C", "--conditions", "--preserve-symlinks"];
/** The names under which Yarn and pnpm write their resolvers. */
const PLUG_AND_PLAY = /(^|[\\/=])\.pnp\.(c?js|loader\.mjs)$/;

/**
 * Starts a thread. `start` passes the given options to `new Worker`, which stays with the caller, because bundlers follow only a
 * literal URL.
 */
export function startWorker(needs: Inheritance, start: (inherited: Inherited) => Worker): Worker {
  if (needs === "preloads") return start({});
  // By default, V8 reserves up to 512 MiB for a thread's code, and aborts the process if RLIMIT_DATA does not allow that.
  const resourceLimits = { codeRangeSizeMb: needs === "nothing" ? 8 : 32 };
  const create = (inherited: Inherited): Worker => start({ ...inherited, resourceLimits });
  if (needs === "nothing") return create({ execArgv: [], env: {} });
  const flags = flagsIn(wordsIn(process.env["NODE_OPTIONS"] ?? ""));
  const execArgv = flagsIn(process.execArgv).filter(isPlugAndPlay).flat();
  const createWith = (env: NodeJS.ProcessEnv, kept: readonly Flag[]): Worker =>
    create({ execArgv, env: { ...env, NODE_OPTIONS: kept.flat().map(quoted).join(" ") } });
  if (needs === "resolution") return createWith({}, flags.filter(isPlugAndPlay));
  const kept = flags.filter((flag) => resolvesModules(flag) || !PRELOADS.includes(nameOf(flag)));
  if (kept.length === flags.length) return create({ execArgv });
  try {
    return createWith(process.env, kept);
  } catch (error) {
    // An explicit NODE_OPTIONS must not contain flags for the whole process, such as --use-openssl-ca, and Node.js lists none.
    if ((error as NodeJS.ErrnoException).code !== "ERR_WORKER_INVALID_EXEC_ARGV") throw error;
    return createWith(process.env, flags.filter(resolvesModules));
  }
}

/** One word, or two if the value is separate. */
type Flag = readonly string[];

function flagsIn(words: readonly string[]): readonly Flag[] {
  const flags: string[][] = [];
  for (const word of words) {
    const last = flags.at(-1);
    if (last !== undefined && !word.startsWith("-")) last.push(word);
    else flags.push([word]);
  }
  return flags;
}

function nameOf([first = ""]: Flag): string {
  return first.replace(/=.*/s, "").replaceAll("_", "-");
}

function isPlugAndPlay(flag: Flag): boolean {
  return PLUG_AND_PLAY.test(flag.at(-1) ?? "");
}

function resolvesModules(flag: Flag): boolean {
  return RESOLUTION.includes(nameOf(flag)) || isPlugAndPlay(flag);
}

/** In NODE_OPTIONS, spaces separate words except within double quotes, where a backslash escapes the next character. */
function wordsIn(text: string): readonly string[] {
  const unquoted = (word: string): string =>
    word.replaceAll(/"((?:\\.|[^"\\])*)"/gs, (_match, inner: string) => inner.replaceAll(/\\(.)/gs, "$1"));
  return (text.match(/(?:"(?:\\.|[^"\\])*"|[^ "])+/gs) ?? []).map(unquoted);
}

function quoted(word: string): string {
  return `"${word.replaceAll(/["\\]/g, "\\$&")}"`;
}
