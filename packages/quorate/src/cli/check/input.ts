/** Reads a history from a file or standard input, and writes the HTML page. */
import { readFileSync, writeFileSync } from "node:fs";
import { isDeepStrictEqual } from "node:util";
import { CommandFailure, usage } from "../failure.js";

/** The stream to read if the history's path is `-`. */
export type StandardInput = AsyncIterable<Uint8Array>;

/** Node.js can't hold a longer text in one string. */
const MAX_BYTES = 500 * 2 ** 20;

/** Reads and parses a history. Bytes in another encoding are an error, unless the parser ignores them, as it does in comments. */
export async function readHistory<Operation>(
  history: string,
  standardInput: StandardInput,
  parse: (text: string) => readonly Operation[],
): Promise<readonly Operation[]> {
  const name = nameOf(history);
  const bytes = history === "-" ? await readAll(standardInput) : readFile(history);
  if (bytes.length > MAX_BYTES) throw tooLong(name);
  const decode = (fatal: boolean): string => new TextDecoder(encodingOf(bytes), { fatal }).decode(bytes);
  const exact = attempt(() => decode(true));
  if (exact !== null) return parse(exact);
  // The invalid bytes were ignored if it makes no difference which character replaces them.
  const text = decode(false);
  const [one, other] = [text, text.replaceAll("\uFFFD", "\uFFFC")].map((each) => attempt(() => parse(each)));
  if (one?.length && isDeepStrictEqual(one, other)) return one;
  throw usage(`${name} is not valid UTF-8, or UTF-16 with a byte order mark: see docs/guides/checker.md for the history formats`);
}

function attempt<Result>(run: () => Result): Result | null {
  try {
    return run();
  } catch {
    return null;
  }
}

/** Recognised by the byte order mark, which Windows writes for UTF-16. */
function encodingOf(bytes: Uint8Array): string {
  const [first, second] = bytes;
  if (first === 0xff && second === 0xfe) return "utf-16le";
  return first === 0xfe && second === 0xff ? "utf-16be" : "utf-8";
}

export function nameOf(history: string): string {
  return history === "-" ? "standard input" : history;
}

async function readAll(input: StandardInput): Promise<Uint8Array> {
  const chunks: Uint8Array[] = [];
  let length = 0;
  for await (const chunk of input) {
    chunks.push(chunk);
    length += chunk.length;
    if (length > MAX_BYTES) throw tooLong(nameOf("-"));
  }
  return Buffer.concat(chunks);
}

function readFile(path: string): Uint8Array {
  try {
    return readFileSync(path);
  } catch (error) {
    throw usage(`${path} can't be read: ${reasonOf(error)}`);
  }
}

function tooLong(name: string): CommandFailure {
  return usage(`${name} is larger than ${MAX_BYTES / 2 ** 20} MiB: split it by key, and check each file separately`);
}

/** Fails with exit code 2, because 1 would mean "not linearizable". */
export function writePage(path: string, html: string): void {
  try {
    writeFileSync(path, html);
  } catch (error) {
    throw new CommandFailure(`the HTML page can't be written to ${path}: ${reasonOf(error)}`, 2);
  }
}

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "there is no such file",
  EISDIR: "it is a directory",
  ENOTDIR: "a parent path is not a directory",
  EACCES: "permission denied",
  EPERM: "permission denied",
  EROFS: "the file system is read-only",
  ENOSPC: "no space is left on the device",
  ERR_FS_FILE_TOO_LARGE: "it is too large",
};

function reasonOf(error: unknown): string {
  if (!(error instanceof Error)) return String(error);
  const code = "code" in error && typeof error.code === "string" ? error.code : "";
  return REASONS[code] ?? error.message;
}
