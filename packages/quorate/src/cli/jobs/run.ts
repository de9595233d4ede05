/** Executes the subcommands of `quorate jobs`. They use only etcd's API, so they work with etcd too. */
import { printable } from "@quorate/raft/internal";
import { type JobAttempt, type RequestOptions, Store, StoreError, text } from "../../client/index.js";
import { openChannel } from "../calls/channels.js";
import { CommandFailure, type ExitCode, messageOf } from "../failure.js";
import { printableJson } from "../output/table.js";
import type { JobsCommand, JobsSettings } from "./commands.js";
import { attemptText, historyText, jobsText, timeOf } from "./view.js";

interface Result {
  readonly json: object;
  readonly text: string;
  readonly exitCode?: ExitCode;
}

export async function jobsCommand(
  { command, timeoutMs, json, ...connection }: JobsSettings,
  write: (text: string) => Promise<unknown>,
): Promise<ExitCode> {
  await using store = Store.over(await openChannel(connection), text);
  try {
    const result = await perform(store, command, { timeoutMs }, (line) => json || write(`${line}\n`));
    await write(`${json ? printableJson(result.json) : result.text}\n`);
    return result.exitCode ?? 0;
  } catch (error) {
    throw error instanceof StoreError ? new CommandFailure((name) => messageOf(error, name), 1, error) : error;
  }
}

/** `report` prints a line of progress. */
async function perform(
  store: Store,
  command: JobsCommand,
  options: RequestOptions,
  report: (line: string) => unknown,
): Promise<Result> {
  if (command.kind === "list") {
    const jobs = await store.jobs({ ...options, prefix: command.prefix });
    return { json: { jobs }, text: jobsText(jobs, Date.now()) };
  }
  const { name } = command;
  const unknown = new CommandFailure(`there is no job "${name}": quorate jobs lists the names`);
  const label = `Job "${printable(name)}"`;
  const describe = async () => {
    const [job] = await store.jobs({ ...options, prefix: name });
    if (job?.name !== name) throw unknown;
    return { job, runs: await store.jobRuns(name, options) };
  };
  switch (command.kind) {
    case "history": {
      const { job, runs } = await describe();
      return { json: { runs }, text: historyText(job, runs, Date.now()) };
    }
    case "run": {
      const failed = command.tick instanceof Date ? undefined : failedTickOf(await store.jobRuns(name, options));
      if (command.tick === "failed" && failed === undefined) {
        await describe();
        throw new CommandFailure(`job "${name}" has no failed tick to repeat: pass --tick, or use quorate jobs backfill`);
      }
      const run = await store.runJob(name, {
        ...options,
        tick: command.tick === "failed" ? failed : command.tick,
        wait: command.wait,
      });
      const isOther = failed !== undefined && failed.getTime() !== run.tick.getTime();
      const hint = isOther
        ? `\nThis did not repeat the failed tick ${timeOf(failed)}. To repeat it, pass --failed or --tick.`
        : "";
      return { json: { run }, text: attemptText(name, run) + hint, exitCode: command.wait && run.state !== "succeeded" ? 1 : 0 };
    }
    case "backfill": {
      const { from, to } = command;
      const runs = await store.backfillJob(name, { ...options, from, to, onRun: (run) => report(attemptText(name, run)) });
      const stop = runs.find(({ state }) => state !== "succeeded");
      if (stop === undefined) return { json: { runs }, text: "The backfill is complete." };
      // The first run may be the pending retry of a paused job, whose tick says nothing about the rest of the period.
      const rest = stop === runs[0] && stop.attempt > 1 ? from : stop.tick;
      return { json: { runs }, text: `The backfill has stopped. Continue it with --from ${timeOf(rest)}`, exitCode: 1 };
    }
    case "pause": {
      const changed = await store.pauseJob(name, options);
      const { lastRun } = (await describe()).job;
      const running = lastRun?.state === "running" ? ` Its run in ${printable(lastRun.runner)} continues.` : "";
      return { json: { paused: name, changed }, text: `${label} ${changed ? "is" : "was already"} paused.${running}` };
    }
    case "resume": {
      const changed = await store.resumeJob(name, options);
      return { json: { resumed: name, changed }, text: `${label} ${changed ? "is resumed" : "was not paused"}.` };
    }
    case "remove":
      if (!(await store.removeJob(name, options))) throw unknown;
      return { json: { removed: name }, text: `Removed job "${printable(name)}" and its history.` };
  }
}

/** The latest tick whose last attempt did not succeed. `runs` are newest first. */
function failedTickOf(runs: readonly JobAttempt[]): Date | undefined {
  const lastAttempts = new Map(runs.toReversed().map((run) => [run.tick.getTime(), run.state]));
  const failed = [...lastAttempts].flatMap(([tick, state]) => (state === "succeeded" || state === "running" ? [] : [tick]));
  return failed.length === 0 ? undefined : new Date(Math.max(...failed));
}
