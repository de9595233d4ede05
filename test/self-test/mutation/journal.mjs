// The progress of a run. It is written synchronously to files, because a mutant can hang or crash the worker at any moment.
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";

/**
 * `caught`: a test failed. `endless`: a test exceeded its limit of steps. `inconclusive`: the worker hung or crashed, or a failure
 * was not reproducible. A mutant that has `survived` so far is still tried with further tests.
 * @typedef {"caught" | "endless" | "inconclusive" | "survived"} Verdict
 * @typedef {{ mutant: number, verdict: Verdict, test?: string } | { test: string, next: number | "done" }} Line
 * @typedef {{ mutant: number, pid: number, deadline: number }} Trial
 */

export class Journal {
  /** @type {Map<number, Verdict>} */
  verdicts = new Map();
  /** For each test, the lowest mutant that it has not tried. @type {Map<string, number | "done">} */
  progress = new Map();
  #path;

  /** @param {string} folder */
  constructor(folder) {
    this.#path = join(folder, "journal.jsonl");
    for (const text of readFileSync(this.#path, { encoding: "utf8", flag: "a+" }).split("\n").slice(0, -1)) {
      /** @type {Line} */
      const line = JSON.parse(text);
      this.#apply(line);
    }
  }

  /** @param {Line} line */
  add(line) {
    appendFileSync(this.#path, `${JSON.stringify(line)}\n`);
    this.#apply(line);
  }

  /** @param {Line} line */
  #apply(line) {
    if ("verdict" in line) this.verdicts.set(line.mutant, line.verdict);
    else this.progress.set(line.test, line.next);
  }
}

/** Returns the trial in progress, or the one during which a worker died. @param {string} folder @returns {Trial | null} */
export function readTrial(folder) {
  const [mutant = 0, pid = 0, deadline = 0] = readFileSync(join(folder, "trial"), "utf8").split(" ").map(Number);
  return pid === 0 ? null : { mutant, pid, deadline };
}

/** Overwrites the file in place, because truncating it takes longer than most trials. @param {string} folder @param {Trial | null} trial */
export function writeTrial(folder, trial) {
  const text = trial === null ? "" : `${trial.mutant} ${trial.pid} ${trial.deadline}`;
  writeFileSync(join(folder, "trial"), text.padEnd(64), { flag: "r+" });
}
