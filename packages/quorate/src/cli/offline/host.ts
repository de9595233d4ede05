/** What the offline commands need from their process. */
import { printableJson } from "../output/table.js";
import type { Facts } from "./facts.js";

export interface OfflineHost {
  readonly print: (line: string) => void;
  /** Writes binary data to standard output, and resolves with whether all of it was accepted. Null if that is a terminal. */
  readonly write: ((bytes: Uint8Array) => Promise<boolean>) | null;
  /** Writes a line to standard error. */
  readonly inform: (line: string) => void;
  /** Writes a warning to standard error. */
  readonly warn: (message: string) => void;
  /** Prompts the user and resolves with the reply. Null if there is no terminal. */
  readonly ask: ((question: string) => Promise<string>) | null;
  /** Writes a line of progress to standard error. On a terminal, it replaces the previous line, and an empty line erases it. */
  readonly showProgress: (line: string) => void;
  /** Whether standard error is a terminal. */
  readonly isTerminal: boolean;
  /** Catches termination signals from now on, and resolves with the name of the first. */
  readonly catchSignals: () => Promise<string>;
}

/** Prints `lines`, or `facts` with `--json`. */
export function report(
  { print }: OfflineHost,
  { json }: { readonly json?: boolean },
  lines: readonly string[],
  facts: Facts,
): void {
  if (json === true) print(printableJson(facts));
  else for (const line of lines) print(line);
}
