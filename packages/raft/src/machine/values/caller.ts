/** Identifies the code that is reading a property. */
import { readFileSync } from "node:fs";

type Excerpt = readonly [before: string, after: string];

const EXCERPT_LENGTH = "?.[ 'constructor']".length;
/** By site. The program's size bounds their number. */
const excerpts = new Map<string, Excerpt>();

/** Returns "file:line:column" for the code that has called `callee`, a running getter or proxy trap. It takes a few microseconds. */
export function siteOfCaller(callee: (...args: never[]) => unknown): string {
  const { prepareStackTrace, stackTraceLimit } = Error as { prepareStackTrace?: unknown; stackTraceLimit?: unknown };
  // Unlike an assignment, this does not throw in a process that has frozen its built-ins.
  Reflect.set(Error, "stackTraceLimit", 1);
  Reflect.set(
    Error,
    "prepareStackTrace",
    (_: Error, [site]: NodeJS.CallSite[]) => `${site?.getFileName()}:${site?.getLineNumber()}:${site?.getColumnNumber()}`,
  );
  try {
    const trace = { stack: "" };
    Error.captureStackTrace(trace, callee);
    return trace.stack;
  } finally {
    Reflect.set(Error, "stackTraceLimit", stackTraceLimit);
    Reflect.set(Error, "prepareStackTrace", prepareStackTrace);
  }
}

export function isLibrary(site: string): boolean {
  // With frozen built-ins, a site is a whole stack trace, which also names our own files.
  return !site.includes("\n") && /^node:|[\\/]node_modules[\\/]/.test(site);
}

/** Returns a few characters of source code on each side of a site. They are empty if the file cannot be read. */
export function sourceAround(site: string): Excerpt {
  const known = excerpts.get(site);
  if (known !== undefined) return known;
  const [, file, line, column] = /^((?:file:|\/|\w:\\).*):(\d+):(\d+)$/.exec(site) ?? [];
  try {
    const source = file === undefined ? "" : readFileSync(file.startsWith("file:") ? new URL(file) : file, "utf8");
    const text = source.split(/\r\n?|[\n\u2028\u2029]/)[Number(line) - 1] ?? "";
    const at = Number(column) - 1;
    // Unlike a slice, a clone does not keep the whole file in memory.
    excerpts.set(site, structuredClone([text.slice(Math.max(0, at - EXCERPT_LENGTH), at), text.slice(at, at + EXCERPT_LENGTH)]));
  } catch (error) {
    // A shortage of descriptors passes, so the next read tries again.
    if (!/^E[MN]FILE$/.test((error as NodeJS.ErrnoException).code ?? "")) excerpts.set(site, ["", ""]);
  }
  return excerpts.get(site) ?? ["", ""];
}
