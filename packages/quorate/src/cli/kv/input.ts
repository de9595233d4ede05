/** Reads a value or a transaction from standard input. */
import { createInterface } from "node:readline";
import { usage } from "../failure.js";
import { readInput } from "../sources/standard-input.js";

/** Far above what a server accepts in one request, so that the server reports the limit. */
const MAX_BYTES = 64 * 2 ** 20;

export function readBytes(input: NodeJS.ReadableStream): Promise<Uint8Array> {
  const message = `standard input is larger than ${MAX_BYTES / 2 ** 20} MiB: servers do not accept requests of that size`;
  return readInput(input, MAX_BYTES, () => usage(message));
}

/** The prompts for the three parts of a transaction. */
const TXN_PARTS = [
  'comparisons, like mod("key") > "7"; an empty line ends them:',
  "operations if they hold (get, put, del):",
  "operations otherwise:",
] as const;

/** Reads lines up to the end of the third part, or of the input. Calls `prompt` when a part begins. */
export async function readTxnText(input: NodeJS.ReadableStream, prompt: (part: string) => void): Promise<string> {
  const lines: string[] = [];
  let ended = 0;
  prompt(TXN_PARTS[0]);
  for await (const line of createInterface({ input })) {
    if (line.includes("\uFFFD")) throw usage(`line ${lines.length + 1} of the transaction is not UTF-8`);
    lines.push(line);
    if (line.trim() !== "") continue;
    ended += 1;
    const next = TXN_PARTS[ended];
    if (next === undefined) break;
    prompt(next);
  }
  return lines.join("\n");
}
