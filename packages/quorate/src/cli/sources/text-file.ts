/** Reads the small text files that options refer to. */
import { isUtf8 } from "node:buffer";
import { createReadStream } from "node:fs";
import { buffer } from "node:stream/consumers";
import { invalidOption, textOf } from "@quorate/raft/internal";
import { shownPath } from "../parsing/values.js";

const MAX_FILE_BYTES = 1024 * 1024;

const REASONS: Readonly<Record<string, string>> = {
  ENOENT: "does not exist: check the path",
  EISDIR: "is a directory: specify a file",
  EACCES: "this user may not read: change its permissions",
};

/** Accepts UTF-8 and UTF-16 with a byte order mark, and any line endings. The path may also be a pipe. */
export async function readTextFile(flag: string, path: string): Promise<string> {
  return (await decodeTextFile(flag, path)).text;
}

export interface DecodedFile {
  readonly text: string;
  /** Whether a value from the text has lost characters, because the file has another encoding, such as Windows-1252. */
  readonly isGarbled: (value: string) => boolean;
}

/** Like `readTextFile`, for a file in which only some parts matter. */
export async function decodeTextFile(flag: string, path: string): Promise<DecodedFile> {
  const bytes = await buffer(createReadStream(path, { end: MAX_FILE_BYTES })).catch((error: NodeJS.ErrnoException) => {
    throw invalidOption(
      flag,
      path,
      `is ${shownPath(path)}, which ${REASONS[error.code ?? ""] ?? `cannot be read: ${error.message}`}`,
    );
  });
  if (bytes.length > MAX_FILE_BYTES)
    throw invalidOption(flag, path, `is ${shownPath(path)}, which is larger than 1 MiB: check the path`);
  const isUnicode = isUtf8(bytes) || ["fffe", "feff"].includes(bytes.toString("hex", 0, 2));
  return { text: textOf(bytes).replaceAll(/\r\n?/g, "\n"), isGarbled: (value) => !isUnicode && value.includes("\uFFFD") };
}

/** Returns the secrets in a file, one per line. Comments are dropped, because a long one would otherwise be a valid secret. */
export async function readSecretFile(path: string): Promise<string> {
  const text = (await readTextFile("--secret-file", path)).replaceAll(/^\s*#.*$/gm, "");
  // Decoding replaces invalid bytes, which would discard much of a binary key.
  if (/[\0\uFFFD]/.test(text))
    throw invalidOption(
      "--secret-file",
      path,
      `is ${shownPath(path)}, which is not a text file: save the cluster's secret as UTF-8, or generate one for a new cluster with openssl rand -hex 32`,
    );
  return text;
}
