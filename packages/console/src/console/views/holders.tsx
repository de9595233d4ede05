/** Who holds what: locks and leaders with their queues, scheduled jobs, and leases. */
import { Badge, Empty, Panel, type Tone } from "../../ui/components.js";
import { type ContenderRow, type JobRow, type LeaseRow, type Listing, type LockRow, query } from "../api.js";
import { capitalized, formatCount, formatDuration, formatRelative, NONE, plural, visible } from "../format.js";
import { usePolled } from "../poll.js";
import { linkTo, place, viewer } from "../state.js";
import { type Column, LoadError, Pending, Search, Table } from "./table.js";

const KINDS: Readonly<Record<LockRow["kind"], string>> = {
  lock: "Lock or leader",
  semaphore: "Semaphore",
  once: "Run once",
  job: "Job run",
};

const JOB_TONES: Readonly<Record<string, Tone>> = { running: "accent", succeeded: "good", failed: "bad", interrupted: "warn" };
/** A job whose next tick is this far in the past has no process that runs it. */
const OVERDUE_MS = 60_000;

export function HoldersPage({ nowMs }: { readonly nowMs: number }) {
  const filter = place.value.parameters.get("filter") ?? "";
  const { data, error } = usePolled("holders", filter, () => query("holders", { filter }));
  const section = <Row,>(title: string, listing: Listing<Row> | undefined, table: TableOf<Row>, empty: string) => (
    <Panel title={title} aside={listing && <span class="muted">{extent(listing)}</span>} flush>
      {listing === undefined && <Pending error={error} />}
      {listing?.rows.length === 0 && <Empty>{filter === "" ? emptyText(empty) : "Nothing matches the filter."}</Empty>}
      {listing !== undefined && listing.rows.length > 0 && <Table {...table} rows={listing.rows} />}
    </Panel>
  );
  return (
    <div class="holders">
      <Search label="Filter by name or lease" parameter="filter" />
      <LoadError what="locks and jobs" error={error} />
      {section("Locks and leaders", data?.locks, LOCKS, "Nothing is held. Try: quorate lock demo -- sleep 60")}
      {section(
        "Scheduled jobs",
        data?.jobs,
        jobTable(nowMs),
        "No job has run yet. Jobs from store.schedule appear after their first run.",
      )}
      {section("Leases", data?.leases, LEASES, "There are no leases. Locks and expiring keys create them.")}
    </div>
  );
}

function emptyText(usual: string): string {
  return viewer.value?.isRoot === false ? "There is nothing here that your roles let you read." : usual;
}

interface TableOf<Row> {
  readonly columns: readonly Column<Row>[];
  readonly keyOf: (row: Row) => string;
}

function extent({ rows, total }: Listing<unknown>): string {
  if (total === 0) return "";
  return rows.length < total ? `${rows.length} of ${formatCount(total)}. Use the filter to find the others.` : formatCount(total);
}

function Contenders({ listing: { rows, total } }: { readonly listing: Listing<ContenderRow> }) {
  return (
    <ol class="contenders">
      {rows.map(({ value, token, lease, leftMs }) => (
        <li key={lease}>
          {value !== "" && <b>{visible(value)} </b>}
          <span class="muted">token</span> <span class="mono">{token}</span>{" "}
          <a href={linkTo("locks", { filter: lease })} class="lease" title={`Lease ${lease}`}>
            lease: {formatDuration(leftMs)} left
          </a>
        </li>
      ))}
      {rows.length < total && <li class="muted">and {formatCount(total - rows.length)} more</li>}
    </ol>
  );
}

const LOCKS: TableOf<LockRow> = {
  keyOf: ({ kind, name }) => `${kind} ${name}`,
  columns: [
    { title: "Name", kind: "text", cell: ({ name }) => <b class="mono">{visible(name)}</b> },
    { title: "Kind", kind: "tag", cell: ({ kind }) => <Badge>{KINDS[kind]}</Badge> },
    { title: "Held by", kind: "text", cell: ({ holders }) => <Contenders listing={holders} /> },
    {
      title: "Waiting",
      kind: "text",
      cell: ({ waiters }) =>
        waiters.total > 0 && (
          <details open={waiters.total <= 3}>
            <summary>{plural(waiters.total, "waiter")}</summary>
            <Contenders listing={waiters} />
          </details>
        ),
    },
  ],
};

function jobTable(nowMs: number): TableOf<JobRow> {
  const when = (time: string | null) => <span title={time ?? ""}>{formatRelative(time, nowMs)}</span>;
  const isOverdue = ({ state, nextTick }: JobRow): boolean =>
    state !== "running" && nowMs - Date.parse(nextTick ?? "") > OVERDUE_MS;
  return {
    keyOf: ({ name }) => name,
    columns: [
      { title: "Name", kind: "text", cell: ({ name }) => <b class="mono">{visible(name)}</b> },
      {
        title: "Last run",
        kind: "text",
        cell: ({ state, error }) => (
          <>
            <Badge tone={JOB_TONES[state] ?? "neutral"}>{capitalized(state)}</Badge> {error !== null && visible(error)}
          </>
        ),
      },
      { title: "Started", cell: ({ startedAt }) => when(startedAt) },
      {
        title: "Took",
        cell: ({ startedAt, finishedAt }) => formatDuration(Date.parse(finishedAt ?? "") - Date.parse(startedAt)),
      },
      {
        title: "Next",
        cell: (job) => (
          <>
            {when(job.nextTick)} {isOverdue(job) && <Badge tone="warn">Overdue</Badge>}
          </>
        ),
      },
      {
        title: "Schedule",
        kind: "text",
        cell: ({ cron, timeZone }) => (
          <>
            <code>{visible(cron)}</code> <span class="muted">{visible(timeZone)}</span>
          </>
        ),
      },
      { title: "Ran on", kind: "text", cell: ({ runner }) => visible(runner) },
    ],
  };
}

const LEASES: TableOf<LeaseRow> = {
  keyOf: ({ id }) => id,
  columns: [
    { title: "ID", kind: "text", cell: ({ id }) => <span class="mono">{id}</span> },
    { title: "TTL", kind: "number", cell: ({ ttlSeconds }) => formatDuration(ttlSeconds * 1000) },
    { title: "Expires in", kind: "number", cell: ({ leftMs }) => formatDuration(leftMs) },
    { title: "Keys", kind: "number", cell: ({ keyCount }) => formatCount(keyCount) },
    {
      title: "First key",
      kind: "text",
      cell: ({ firstKey }) =>
        firstKey === null ? (
          NONE
        ) : (
          <a class="mono" href={linkTo("keys", { prefix: firstKey.replace(/…$/, "") })}>
            {visible(firstKey)}
          </a>
        ),
    },
  ],
};
