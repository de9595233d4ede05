/** Decodes text, and reads the small text files that options refer to. */
import { createReadStream } from "node:fs";
import { buffer } from "node:stream/consumers";
import { getBOMEncoding } from "@exodus/bytes/encoding-lite.js";
import { invalidOption } from "@quorate/raft/internal";
import { shownPath } from "../parsing/values.js";

const MAX_FILE_BYTES = 1024 * 1024;

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "does not exist: check the path",
  EISDIR: "is a directory: specify a file",
  EACCES: "this user may not read: change its permissions",
};

/** Decodes UTF-8, or UTF-16 with a byte order mark. Replacing invalid bytes could change a name or a secret, so they are an error. */
export function decodeText(bytes: Uint8Array, failure: (problem: string) => Error): string {
  try {
    return new TextDecoder(getBOMEncoding(bytes) ?? "utf-8", { fatal: true }).decode(bytes);
  } catch {
    throw failure("is not valid UTF-8, or UTF-16 with a byte order mark: save it as UTF-8");
  }
}

/** Accepts any line endings. The path may also be a pipe. */
export async function readTextFile(flag: string, path: string): Promise<string> {
  const failure = (problem: string): Error => invalidOption(flag, path, `is ${shownPath(path)}, which ${problem}`);
  const bytes = await buffer(createReadStream(path, { end: MAX_FILE_BYTES })).catch((error: NodeJS.ErrnoException) => {
    throw failure(REASONS[error.code ?? ""] ?? `cannot be read: ${error.message}`);
  });
  if (bytes.length > MAX_FILE_BYTES) throw failure("is larger than 1 MiB: check the path");
  const text = decodeText(bytes, failure);
  if (text.includes("\0")) throw failure("is not a text file: save it as UTF-8");
  return text.replaceAll(/\r\n?/g, "\n");
}

/** Returns the secrets in a file, one per line. Comments are dropped, because a long one would otherwise be a valid secret. */
export async function readSecretFile(path: string): Promise<string> {
  return (await readTextFile("--secret-file", path)).replaceAll(/^\s*#.*$/gm, "");
}
