/** `quorate jobs` and its subcommands. */
import { type Command, Option } from "commander";
import { addConnection, type CallArgs, type CallSettings, connectionOf } from "../calls/connection.js";
import { usage } from "../failure.js";
import { notes } from "../parsing/help-notes.js";
import { parseWhole, shown } from "../parsing/values.js";

export type JobsCommand =
  | { readonly kind: "list"; readonly prefix: string }
  | { readonly kind: "history"; readonly name: string }
  | { readonly kind: "run"; readonly name: string; readonly tick: Date | "failed" | undefined; readonly wait: boolean }
  | { readonly kind: "backfill"; readonly name: string; readonly from: Date; readonly to: Date | undefined }
  | { readonly kind: "pause" | "resume" | "remove"; readonly name: string };

export interface JobsSettings extends CallSettings {
  readonly command: JobsCommand;
}

interface JobsArgs extends CallArgs {
  readonly prefix?: string;
  readonly tick?: string;
  readonly failed?: true;
  readonly wait?: true;
  readonly from?: string;
  readonly to?: string;
}

const HELP = `
Without a subcommand, lists the jobs that programs have scheduled with store.schedule.

Examples:
  quorate jobs                               did each job run?
  quorate jobs history report                what happened to this one?
  quorate jobs run report --failed --wait    repeat the tick that failed
  quorate jobs backfill report --from TIME   run every tick since then
  quorate jobs pause report                  stop it until it is resumed
`;

const RUN_HELP = `
If the job is waiting for a retry, that attempt starts now. Exits with 1 if the job did not start, for example because it is
already running or no process has scheduled it. With --wait, it also exits with 1 if the last attempt did not succeed.
`;

const BACKFILL_HELP = `
Runs one tick at a time, oldest first, including ticks that have succeeded before. Stops at the first run that does not succeed, and
exits with 1. The period may have at most 1,000 ticks.
`;

const PAUSE_HELP = `
The job's ticks are skipped, and its retries wait. A run in progress continues, and quorate jobs run still works.
`;

export function addJobs(program: Command, take: (settings: JobsSettings) => Promise<void>): void {
  const jobs = program
    .command("jobs")
    .description("List scheduled jobs and their runs, or run, pause or resume a job.")
    .helpCommand(false)
    .addHelpText("after", notes(HELP));
  const sub = (syntax: string, description: string): Command =>
    addConnection(jobs.command(syntax, { isDefault: syntax === "list" }).description(description))
      .option("--timeout-ms <n>", "the timeout for each request, and for a run to start", "10000")
      .option("--json", "print one line of JSON");
  const act = (args: JobsArgs, command: JobsCommand): Promise<void> => {
    if (command.kind !== "list" && command.name === "") throw usage("the name is empty: specify a job that quorate jobs lists");
    const timeoutMs = parseWhole("--timeout-ms", args.timeoutMs, 1, 600_000);
    return take({ ...connectionOf(args), command, timeoutMs, json: args.json === true });
  };
  const list = sub("list", "List the jobs, each with its latest attempt.")
    .option("--prefix <text>", "list only the names that start with this text")
    .allowExcessArguments()
    .action((args: JobsArgs) => {
      // As the default, this subcommand also receives the words that name no other.
      const [word] = list.args;
      if (word !== undefined)
        throw usage(`jobs has no subcommand ${shown(word)}: use list, history, run, backfill, pause, resume or remove`);
      return act(args, { kind: "list", prefix: args.prefix ?? "" });
    });
  sub("history <name>", "List a job's recent attempts, newest first.").action((name: string, args: JobsArgs) =>
    act(args, { kind: "history", name }),
  );
  sub("run <name>", "Run a job now, in any process that has scheduled it.")
    .option("--tick <time>", "the tick that the job's function gets, such as 2030-01-31T03:00:00Z (default: now)")
    .addOption(new Option("--failed", "repeat the latest tick that has not succeeded").conflicts("tick"))
    .option("--wait", "wait for the run and its retries, and print the result")
    .addHelpText("after", notes(RUN_HELP))
    .action((name: string, args: JobsArgs) =>
      act(args, { kind: "run", name, tick: args.failed ? "failed" : parseTime("--tick", args.tick), wait: args.wait === true }),
    );
  sub("backfill <name>", "Run a job for each of its ticks in a past period.")
    .requiredOption("--from <time>", "the start of the period, such as 2030-01-31T03:00:00Z")
    .option("--to <time>", "the end of the period, which is included (default: now)")
    .addHelpText("after", notes(BACKFILL_HELP))
    .action((name: string, args: JobsArgs) =>
      act(args, { kind: "backfill", name, from: parseTime("--from", args.from) as Date, to: parseTime("--to", args.to) }),
    );
  sub("pause <name>", "Pause a job in every process.")
    .addHelpText("after", notes(PAUSE_HELP))
    .action((name: string, args: JobsArgs) => act(args, { kind: "pause", name }));
  sub("resume <name>", "Resume a paused job.").action((name: string, args: JobsArgs) => act(args, { kind: "resume", name }));
  sub("remove <name>", "Delete a job that no process schedules anymore, with its history.").action(
    (name: string, args: JobsArgs) => act(args, { kind: "remove", name }),
  );
}

/** The zone is required, because the local zone of an operator's machine rarely is the job's. */
function parseTime(flag: string, text: string | undefined): Date | undefined {
  if (text === undefined) return undefined;
  const [, day] = /^(\d{4}-\d\d-\d\d)T\d\d:\d\d(?::\d\d(?:\.\d{3})?)?(?:Z|[+-]\d\d:\d\d)$/.exec(text) ?? [];
  const tick = new Date(text);
  // Date would read February 30 as a day in March.
  if (day !== undefined && !Number.isNaN(tick.getTime()) && new Date(day).toISOString().startsWith(day)) return tick;
  throw usage(`${flag} is ${shown(text)}: write a date and time with its zone, like 2030-01-31T03:00:00Z`);
}
