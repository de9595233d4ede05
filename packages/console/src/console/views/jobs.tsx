/** Scheduled jobs: whether each one ran, the history of one of them, and buttons to run and pause it. */
import { Badge, Button, Empty, Panel, type Tone } from "../../ui/components.js";
import { act, type GapRow, type HistoryRow, type JobRow, query, type RunRow } from "../api.js";
import {
  brief,
  capitalized,
  formatCount,
  formatDuration,
  formatName,
  formatRelative,
  NONE,
  parseName,
  visible,
} from "../format.js";
import { usePolled } from "../poll.js";
import { canAct, linkTo, route } from "../state.js";
import { ask } from "./confirm.js";
import { type Column, emptyText, extent, LoadError, Pending, Search, Table } from "./table.js";

const TONES: ReadonlyMap<string, Tone> = new Map([
  ["running", "accent"],
  ["succeeded", "good"],
  ["failed", "bad"],
  ["timedOut", "bad"],
  ["interrupted", "warn"],
]);

interface Props {
  readonly nowMs: number;
  readonly actions: boolean;
}

export function JobsPage(props: Props) {
  const name = route.value.parameters.get("job");
  return <div class="holders">{name === null ? <JobList {...props} /> : <JobHistory {...props} name={name} />}</div>;
}

function JobList({ nowMs }: Props) {
  const filter = route.value.parameters.get("filter") ?? "";
  const { data, error } = usePolled("jobs", filter, () => query("jobs", { filter: parseName(filter) }));
  const nameColumn: Column<JobRow> = {
    title: "Name",
    kind: "text",
    cell: ({ name }) => (
      <a class="mono" href={linkTo("jobs", { job: name })}>
        <b>{brief(formatName(name))}</b>
      </a>
    ),
  };
  const empty = emptyText("No job is scheduled. Programs schedule jobs with store.schedule.");
  return (
    <>
      <Search label="Filter by name" parameter="filter" />
      <LoadError what="jobs" error={error} />
      <Panel title="Scheduled jobs" aside={data && <span class="muted">{extent(data)}</span>} flush>
        {data === null && <Pending error={error} />}
        {data?.rows.length === 0 && <Empty>{filter === "" ? empty : "Nothing matches the filter."}</Empty>}
        {data !== null && data.rows.length > 0 && (
          <Table columns={[nameColumn, ...jobColumns(nowMs)]} rows={data.rows} keyOf={({ name }) => name} />
        )}
      </Panel>
    </>
  );
}

function JobHistory({ name, nowMs, actions }: Props & { readonly name: string }) {
  const { data, error } = usePolled("job", name, async () => ({ job: await query("job", { name }) }));
  const job = data?.job ?? null;
  const buttons = actions && job !== null && (
    <div class="row">
      <Button disabled={!canAct.value} onClick={() => askToPause(name, job.pausedAt === null)}>
        {job.pausedAt === null ? "Pause…" : "Resume…"}
      </Button>
      <Button disabled={!canAct.value} onClick={() => askToRun(job)}>
        Run now…
      </Button>
    </div>
  );
  return (
    <>
      <a href={linkTo("jobs")}>← All jobs</a>
      <LoadError what="the job" error={error} />
      <Panel title={brief(formatName(name))} aside={buttons} flush>
        {data === null && <Pending error={error} />}
        {data?.job === null && <Empty>{emptyText("This job does not exist.")}</Empty>}
        {job !== null && <Table columns={jobColumns(nowMs)} rows={[job]} keyOf={() => name} />}
      </Panel>
      {job !== null && (
        <Panel title="History" flush>
          {job.gaps.length > 0 && (
            <div class="open-gaps">
              <Gaps gaps={job.gaps} />
            </div>
          )}
          {job.runs.length === 0 && <Empty>The job has never run.</Empty>}
          {job.runs.length > 0 && (
            <Table columns={runColumns(nowMs)} rows={job.runs} keyOf={(run) => `${run.tick} ${run.attempt} ${run.startedAt}`} />
          )}
        </Panel>
      )}
    </>
  );
}

function askToPause(name: string, isPaused: boolean): void {
  const verb = isPaused ? "Pause" : "Resume";
  ask({
    title: `${verb} ${brief(formatName(name))}?`,
    verb,
    body: isPaused ? (
      <p>Its ticks are skipped, and its retries wait. A run in progress continues, and you can still run the job by hand.</p>
    ) : (
      <p>It continues with its pending retry or its next tick. The ticks during the pause do not run.</p>
    ),
    async run() {
      await act("pause-job", { name, isPaused });
      return `The job is ${isPaused ? "paused" : "resumed"}`;
    },
  });
}

function askToRun({ name, lastRun, retryAt }: JobRow): void {
  const isRetry = retryAt !== null && lastRun !== null;
  ask({
    title: `Run ${brief(formatName(name))} now?`,
    verb: "Run",
    body: isRetry ? (
      <p>
        The run for {timeOf(lastRun.tick)} is waiting for a retry. Attempt {lastRun.attempt + 1} starts now instead.
      </p>
    ) : (
      <>
        <p>One of the processes that have scheduled the job runs it. A tick that comes during the run is skipped.</p>
        {lastRun !== null && (
          <label class="choice">
            <input type="checkbox" name="repeat" defaultChecked={lastRun.state !== "succeeded"} />
            Repeat the tick {timeOf(lastRun.tick)} instead of passing the current time
          </label>
        )}
      </>
    ),
    async run(field) {
      const repeated = isRetry || field("repeat") !== "" ? lastRun : null;
      const seen = repeated && { startedAt: repeated.startedAt, state: repeated.state };
      await act("run-job", { name, tick: repeated?.tick ?? null, seen });
      return "The job has started";
    },
  });
}

function jobColumns(nowMs: number): Column<JobRow>[] {
  return [
    {
      title: "Last run",
      kind: "text",
      cell: ({ lastRun }) =>
        lastRun === null ? (
          <span class="muted">Never ran</span>
        ) : (
          <>
            <State run={lastRun} /> {lastRun.attempt > 1 && <span class="muted">attempt {lastRun.attempt} </span>}
            {brief(visible(lastRun.error ?? ""))}
          </>
        ),
    },
    { title: "Started", cell: ({ lastRun }) => <When time={lastRun?.startedAt ?? null} nowMs={nowMs} /> },
    { title: "Last success", cell: ({ lastSuccessAt }) => <When time={lastSuccessAt} nowMs={nowMs} /> },
    {
      title: "Next",
      cell: ({ pausedAt, retryAt, nextTick, isLate, processes }) => (
        <>
          {pausedAt === null ? (
            <When time={processes === 0 ? null : (retryAt ?? nextTick)} nowMs={nowMs} />
          ) : (
            <Badge tone="warn">Paused</Badge>
          )}{" "}
          {pausedAt === null && retryAt !== null ? <Badge>Retry</Badge> : isLate && <Badge tone="warn">Late</Badge>}
        </>
      ),
    },
    { title: "Processes", cell: ({ processes }) => (processes === 0 ? <Badge tone="warn">None</Badge> : formatCount(processes)) },
    {
      title: "Schedule",
      kind: "text",
      cell: ({ cron, timeZone }) => (
        <>
          <code class="cron">{visible(cron)}</code> <span class="muted">{visible(timeZone)}</span>
        </>
      ),
    },
  ];
}

function runColumns(nowMs: number): Column<HistoryRow>[] {
  return [
    {
      title: "Tick",
      kind: "text",
      cell: ({ tick, isManual, gaps }) => (
        <>
          <span class="mono tick">{timeOf(tick)}</span> {isManual && <Badge>Manual</Badge>}
          <Gaps gaps={gaps} />
        </>
      ),
    },
    { title: "Result", kind: "tag", cell: (run) => <State run={run} /> },
    { title: "Attempt", kind: "number", cell: ({ attempt }) => attempt },
    { title: "Started", cell: ({ startedAt }) => <When time={startedAt} nowMs={nowMs} /> },
    {
      title: "Took",
      kind: "number",
      cell: ({ startedAt, finishedAt }) => formatDuration(Date.parse(finishedAt ?? "") - Date.parse(startedAt)),
    },
    { title: "Process", kind: "text", cell: ({ runner }) => <span class="runner">{visible(runner)}</span> },
    { title: "Error", kind: "text", cell: ({ error }) => error !== null && visible(error) },
  ];
}

/** Newest first, like the attempts. */
function Gaps({ gaps }: { readonly gaps: readonly GapRow[] }) {
  return (
    <>
      {gaps.toReversed().map(({ from, until }) => (
        <div class="muted" key={from}>
          <Badge tone="warn">Gap</Badge> skipped from <span class="mono tick">{timeOf(from)}</span> until{" "}
          {until === null ? "now" : <span class="mono tick">{timeOf(until)}</span>}
        </div>
      ))}
    </>
  );
}

function State({ run: { state } }: { readonly run: RunRow }) {
  return <Badge tone={TONES.get(state) ?? "neutral"}>{state === "timedOut" ? "Timed out" : capitalized(visible(state))}</Badge>;
}

function When({ time, nowMs }: { readonly time: string | null; readonly nowMs: number }) {
  return time === null ? NONE : <span title={time}>{formatRelative(time, nowMs)}</span>;
}

function timeOf(time: string): string {
  return time.replace(".000Z", "Z");
}
