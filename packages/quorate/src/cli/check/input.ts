/** Reads a history from a file or standard input, and writes the HTML page. */
import { readFileSync, writeFileSync } from "node:fs";
import { CommandFailure, usage } from "../failure.js";
import { readInput } from "../sources/standard-input.js";
import { decodeText } from "../sources/text-file.js";

/** The stream to read if the history's path is `-`. */
export type StandardInput = AsyncIterable<Uint8Array>;

/** Node.js can't hold a longer text in one string. */
const MAX_BYTES = 500 * 2 ** 20;

export async function readHistory(history: string, standardInput: StandardInput): Promise<string> {
  const name = nameOf(history);
  const bytes = history === "-" ? await readInput(standardInput, MAX_BYTES, () => tooLong(name)) : readFile(history);
  if (bytes.length > MAX_BYTES) throw tooLong(name);
  return decodeText(bytes, (problem) => usage(`${name} ${problem}`));
}

export function nameOf(history: string): string {
  return history === "-" ? "standard input" : history;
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
