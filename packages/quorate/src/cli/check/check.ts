/**
 * `quorate check`: checks whether a recorded history is linearizable. The exit code is the verdict: 0 if it is, 1 if it is not,
 * and 2 if the search hit a limit or the history could not be read. No other outcome may exit with 0 or 1.
 */

import {
  type CheckResult,
  checkHistory,
  describeOperation,
  explain,
  explainHtml,
  HistoryError,
  type LegalPrefix,
  type Operation,
  parseHistory,
} from "@quorate/raft/check";
import { CommandFailure, type ExitCode, usage } from "../failure.js";
import { printableJson } from "../output/table.js";
import { nameOf, readHistory, type StandardInput, writePage } from "./input.js";
import type { CheckSettings } from "./settings.js";

export interface CheckTerminal {
  readonly print: (line: string) => void;
  readonly standardInput: StandardInput;
  /** A monotonic clock. */
  readonly nowMs: () => number;
}

const EXIT_CODES = { linearizable: 0, not: 1, unknown: 2 } as const;

export async function checkCommand(settings: CheckSettings, terminal: CheckTerminal): Promise<ExitCode> {
  try {
    return await check(settings, terminal);
  } catch (error) {
    if (error instanceof CommandFailure) throw error;
    // An internal error is not a verdict, so it must not exit with 1.
    const what = error instanceof Error ? (error.stack ?? error.message) : String(error);
    throw new CommandFailure(`check reached no verdict because of an internal error: ${what}`, 2, error);
  }
}

async function check(settings: CheckSettings, terminal: CheckTerminal): Promise<ExitCode> {
  const { history, html, json } = settings;
  const operations = read(await readHistory(history, terminal.standardInput), settings);
  const begin = terminal.nowMs();
  const result = judge(operations, settings, () => terminal.nowMs() - begin > settings.maxSeconds * 1000);
  // An empty history is trivially linearizable, so a broken recording or an unrelated file would pass.
  if (result.groups.length === 0)
    throw usage(
      `${nameOf(history)} has no operation that can have taken effect: check that it was recorded, with events such as 0 :invoke :read nil`,
    );
  const seconds = (terminal.nowMs() - begin) / 1000;
  if (json) terminal.print(printableJson(asData(result, seconds)));
  else terminal.print(`${explain(result)}\n${adviceOf(result, settings)}checked in ${seconds.toFixed(2)} s`);
  if (html !== null) {
    writePage(html, explainHtml(result, { title: nameOf(history) }));
    if (!json) terminal.print(`explained in ${html}`);
  }
  return EXIT_CODES[result.verdict];
}

function read(text: string, { history, reading }: CheckSettings): readonly Operation[] {
  const onAllSkipped = (line: number): never => {
    throw usage(
      `${nameOf(history)}: line ${line}: every invocation was ignored, because its process is not a number: identify clients by unquoted numbers, such as 0`,
    );
  };
  return inWords(history, () => parseHistory(text, { ...reading, onAllSkipped }));
}

function judge(operations: readonly Operation[], settings: CheckSettings, expired: () => boolean): CheckResult<unknown> {
  const { history, model, maxMemoryMb } = settings;
  const budget = { maxSteps: Number.MAX_SAFE_INTEGER, maxMemoBytes: maxMemoryMb * 2 ** 20, expired };
  return inWords(history, () => checkHistory(operations, model, budget));
}

function inWords<Result>(history: string, run: () => Result): Result {
  try {
    return run();
  } catch (error) {
    if (error instanceof HistoryError) throw usage(`${nameOf(history)}: ${error.message}`);
    throw error;
  }
}

function adviceOf(result: CheckResult<unknown>, { maxSeconds, maxMemoryMb }: CheckSettings): string {
  if (result.verdict !== "unknown") return "";
  const option = result.reason === "memory" ? `--max-memory-mb ${maxMemoryMb}` : `--max-seconds ${maxSeconds}`;
  return `that is neither good nor bad: give more than ${option}, or record more keys with fewer operations each\n`;
}

/** The result for `--json`. Operations are formatted as text, so that they can be found in the history. */
function asData(result: CheckResult<unknown>, seconds: number): Readonly<Record<string, unknown>> {
  const operations = result.groups.reduce((sum, group) => sum + group.operations, 0);
  const common = {
    verdict: result.verdict,
    model: result.model,
    operations,
    groups: result.groups.length,
    steps: result.steps,
    seconds,
  };
  if (result.verdict === "linearizable") return common;
  if (result.verdict === "unknown") {
    const undecided = result.groups.filter(({ verdict }) => verdict === "undecided").map(({ key }) => key);
    return { ...common, reason: result.reason, undecided };
  }
  const { key, operations: members, prefixes } = result.failure;
  return { ...common, failure: { key, operations: members.length, prefixes: prefixes.map(prefixAsData) } };
}

function prefixAsData({ operations, stateText, trail, stuck, open }: LegalPrefix<unknown>): Readonly<Record<string, unknown>> {
  return {
    length: operations.length,
    state: stateText,
    trail: trail.map((step) => ({ operation: describeOperation(step.operation), state: step.stateText })),
    stuck: stuck.map(describeOperation),
    open: open.map(describeOperation),
  };
}
