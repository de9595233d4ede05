/**
 * Time that counts towards a deadline. A program that waits for a processor, because others want it too, does not hang: on Linux the time
 * that it waited is left out.
 */
import { readdirSync, readFileSync } from "node:fs";

export class Patience {
  readonly #group: number;
  readonly #startedAt = performance.now();
  /** By process: how long it has waited so far. */
  #waits = new Map<number, number>();
  #waitedMs = 0;

  /** `group`: the id of a process group. */
  constructor(group: number) {
    this.#group = group;
  }

  /** To be asked every few seconds: what a process waited after the last time before its end is not known. */
  elapsedMs(): number {
    const waits = new Map(membersOf(this.#group).map((pid) => [pid, waitedMs(pid)]));
    // Its processes wait side by side, so that only the one that waited longest counts.
    this.#waitedMs += Math.max(0, ...Array.from(waits, ([pid, waited]) => waited - (this.#waits.get(pid) ?? 0)));
    this.#waits = waits;
    return performance.now() - this.#startedAt - this.#waitedMs;
  }
}

function membersOf(group: number): number[] {
  if (process.platform !== "linux") return [];
  const numbers = readdirSync("/proc").map(Number);
  return numbers.filter((pid) => Number.isInteger(pid) && groupOf(pid) === group);
}

function groupOf(pid: number): number | null {
  // The name of the program comes before these fields, in brackets, and may hold anything.
  const fields = contentOf(`/proc/${pid}/stat`).split(") ").at(-1)?.split(" ");
  return fields?.[2] === undefined ? null : Number(fields[2]);
}

/** The second field of schedstat: nanoseconds for which its first thread could have run, and did not. */
function waitedMs(pid: number): number {
  return Number(contentOf(`/proc/${pid}/schedstat`).split(" ")[1] ?? 0) / 1e6;
}

/** Empty for a process that is gone. */
function contentOf(file: string): string {
  try {
    return readFileSync(file, "utf8");
  } catch {
    return "";
  }
}
