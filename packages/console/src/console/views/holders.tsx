/** Who holds what: locks and leaders with their queues, and leases. */
import { Badge, Button, Empty, Panel } from "../../ui/components.js";
import { act, type ContenderRow, type Excerpt, type LeaseRow, type Listing, type LockRow, query } from "../api.js";
import { brief, formatCount, formatDuration, formatKey, formatName, NONE, parseKey, plural, visible } from "../format.js";
import { usePolled } from "../poll.js";
import { canAct, linkTo, route } from "../state.js";
import { ask } from "./confirm.js";
import { type Column, emptyText, extent, LoadError, Pending, Search, Table } from "./table.js";

const KINDS: Readonly<Record<LockRow["kind"], string>> = {
  lock: "Lock or leader",
  semaphore: "Semaphore",
  once: "Run once",
  job: "Job run",
};

export function HoldersPage({ nowMs, actions }: { readonly nowMs: number; readonly actions: boolean }) {
  const filter = route.value.parameters.get("filter") ?? "";
  const { data, error } = usePolled("holders", filter, () => query("holders", { filter: parseKey(filter) }));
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
      <LoadError what="locks" error={error} />
      {section(
        "Locks and leaders",
        data?.locks,
        lockTable(nowMs, actions),
        "Nothing is held. Try: quorate lock demo -- sleep 60",
      )}
      {section("Leases", data?.leases, LEASES, "There are no leases. Locks and expiring keys create them.")}
    </div>
  );
}

interface TableOf<Row> {
  readonly columns: readonly Column<Row>[];
  readonly keyOf: (row: Row) => string;
}

function askToRelease(name: string, { lease, token }: ContenderRow): void {
  ask({
    title: `Release ${brief(formatName(name))}?`,
    verb: "Release",
    destructive: true,
    body: (
      <p>
        The holder with token {token} is told to stop, and the next waiter takes over without waiting for that. Only fencing
        tokens protect against a holder that keeps working.
      </p>
    ),
    async run() {
      await act("unlock", { lease, token });
      return "The holder was evicted";
    },
  });
}

interface ContendersProps {
  readonly listing: Listing<ContenderRow>;
  readonly nowMs: number;
  /** The name of the lock, if its holders can be evicted. */
  readonly evictsFrom?: string | undefined;
}

function Contenders({ listing: { rows, total }, nowMs, evictsFrom }: ContendersProps) {
  return (
    <ol class="contenders">
      {rows.map(({ value, token, lease, leftMs, owner }) => (
        <li key={lease}>
          {owner !== null && (
            <div>
              <b>{visible(owner.host)}</b> <span class="muted">process</span> <span class="mono">{owner.pid}</span>{" "}
              <span title={`Since ${owner.since}`}>
                <span class="muted">for</span>{" "}
                {formatDuration(Math.max(1, Math.round((nowMs - Date.parse(owner.since)) / 1000)) * 1000)}
              </span>
            </div>
          )}
          {value !== "" && <b>{visible(value)} </b>}
          <span class="muted">token</span> <span class="mono">{token}</span>{" "}
          <a href={linkTo("locks", { filter: lease })} class="lease" title={`Lease ${lease}`}>
            lease: {formatDuration(leftMs)} left
          </a>{" "}
          {evictsFrom !== undefined && (
            <Button disabled={!canAct.value} onClick={() => askToRelease(evictsFrom, { value, token, lease, leftMs, owner })}>
              Release…
            </Button>
          )}
        </li>
      ))}
      {rows.length < total && <li class="muted">and {formatCount(total - rows.length)} more</li>}
    </ol>
  );
}

const lockTable = (nowMs: number, actions: boolean): TableOf<LockRow> => ({
  keyOf: ({ kind, name }) => `${kind} ${name}`,
  columns: [
    { title: "Name", kind: "text", cell: ({ name }) => <b class="mono">{formatName(name)}</b> },
    { title: "Kind", kind: "tag", cell: ({ kind }) => <Badge>{KINDS[kind]}</Badge> },
    {
      title: "Held by",
      kind: "text",
      cell: ({ name, holders }) => <Contenders listing={holders} nowMs={nowMs} evictsFrom={actions ? name : undefined} />,
    },
    {
      title: "Waiting",
      kind: "text",
      cell: ({ waiters }) =>
        waiters.total > 0 && (
          <details open={waiters.total <= 3}>
            <summary>{plural(waiters.total, "waiter")}</summary>
            <Contenders listing={waiters} nowMs={nowMs} />
          </details>
        ),
    },
  ],
});

function KeyLink({ excerpt: { bytes, size } }: { readonly excerpt: Excerpt }) {
  const isPartial = atob(bytes).length < size;
  const prefix = formatKey(bytes, isPartial);
  return (
    <a class="mono" href={linkTo("keys", { prefix })}>
      {isPartial ? `${prefix}…` : prefix}
    </a>
  );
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
      cell: ({ firstKey }) => (firstKey === null ? NONE : <KeyLink excerpt={firstKey} />),
    },
  ],
};
