/** The key browser: one page of keys at a time, and the selected key with its history. */
import { useEffect, useMemo, useRef, useState } from "preact/hooks";
import { Button, Empty, Fields, Notice, Panel } from "../../ui/components.js";
import { type KeyHistory, type KeyPage, type KeyRow, type KeyVersion, query } from "../api.js";
import {
  brief,
  editable,
  formatBytes,
  formatCount,
  formatKey,
  formatValue,
  NONE,
  parseKey,
  parseName,
  plural,
  sentence,
} from "../format.js";
import { refreshedAt, usePolled } from "../poll.js";
import { canAct, route, setParameters, viewer } from "../state.js";
import { askToCreate, askToDelete, askToEdit } from "./actions.js";
import { type Column, LoadError, Pending, Search, Table } from "./table.js";
import { Value } from "./value.js";

/** Counting can visit every key, so a count above MANY_KEYS is refreshed only at this interval, and after an action. */
const RECOUNT_MS = 30_000;
const MANY_KEYS = 10_000;

/** The keys of jobs, semaphores and holder records start with this and a slash. */
const OWN_PREFIX = "_quorate";

interface CountedPage extends KeyPage {
  readonly count: number;
  readonly countedAt: number;
}

async function loadPage(
  prefix: string,
  from: string | null,
  hidesOwn: boolean,
  previous: CountedPage | null,
): Promise<CountedPage> {
  const now = performance.now();
  const keepsCount =
    previous !== null && previous.count > MANY_KEYS && previous.countedAt > Math.max(now - RECOUNT_MS, refreshedAt);
  const page = await query("keys", { prefix: parseKey(prefix), from, hidesOwn, through: keepsCount ? previous.next : null });
  if (page.count === null && previous !== null) return { ...page, count: previous.count, countedAt: previous.countedAt };
  return { ...page, count: page.count ?? 0, countedAt: now };
}

/** Ignores a parameter that was damaged by editing the URL. */
function base64Parameter(name: string): string | null {
  const text = route.value.parameters.get(name) ?? "";
  return /^[A-Za-z\d+/]+={0,2}$/.test(text) && text.length % 4 === 0 ? text : null;
}

export function KeysPage({ actions }: { readonly actions: boolean }) {
  const prefix = route.value.parameters.get("prefix") ?? "";
  const from = base64Parameter("from");
  const selected = base64Parameter("key");
  const asksForOwn = prefix.startsWith(OWN_PREFIX);
  const hidesOwn = !asksForOwn && !route.value.parameters.has("own");
  const { data, error } = usePolled<CountedPage>("keys", `${hidesOwn} ${from} ${prefix}`, (previous) =>
    loadPage(prefix, from, hidesOwn, previous),
  );
  const [backError, setBackError] = useState<string | null>(null);
  useEffect(() => setBackError(null), [from]);
  const goBack = (): void => {
    const { hash } = location;
    query("previous-keys", { prefix: parseKey(prefix), from: from ?? "", hidesOwn }).then(
      (previous) => location.hash === hash && setParameters({ from: previous }),
      (thrown: Error) => setBackError(thrown.message),
    );
  };
  const tools = (
    <div class="row tools">
      <Search label="Key prefix" parameter="prefix" resets={{ from: null }} />
      {actions && (
        <Button disabled={!canAct.value} onClick={() => askToCreate(parseName(prefix))}>
          New key…
        </Button>
      )}
    </div>
  );
  return (
    <div class="keys" data-open={selected !== null}>
      <Panel title="Keys" class="key-list" aside={tools} flush>
        <nav class="row pager" aria-label="Pages">
          <span class="muted">{data === null ? "" : extent(data, from)}</span>
          <label class="choice">
            <input
              type="checkbox"
              checked={!hidesOwn}
              disabled={asksForOwn}
              onChange={() => setParameters({ own: hidesOwn ? "1" : null, from: null })}
            />
            Quorate's own keys
          </label>
          <Button disabled={from === null} onClick={() => setParameters({ from: null })}>
            First
          </Button>
          <Button disabled={from === null} onClick={goBack}>
            Previous
          </Button>
          <Button
            disabled={data === null ? error !== null : data.next === null}
            onClick={() => data?.next && setParameters({ from: data.next })}
          >
            Next
          </Button>
        </nav>
        {backError !== null && (
          <Notice tone="bad" title="Could not find the previous page">
            {sentence(backError)}
          </Notice>
        )}
        <LoadError what="the keys" error={error} />
        {data === null && <Pending error={error} />}
        {data?.rows.length === 0 && <Empty>{emptyText(prefix, from)}</Empty>}
        {data !== null && data.rows.length > 0 && (
          <Table columns={columnsOf(selected)} rows={data.rows} keyOf={({ key }) => key} selected={selected} />
        )}
      </Panel>
      {selected !== null && <KeyPanel key={selected} name={selected} actions={actions} />}
    </div>
  );
}

function extent({ rows, count, next }: CountedPage, from: string | null): string {
  if (from === null) return next === null ? plural(rows.length, "key") : `First ${rows.length} of ${plural(count, "key")}`;
  return next === null
    ? `Last ${plural(rows.length, "key")}`
    : `${rows.length} keys, and ${formatCount(count - rows.length)} after them`;
}

function emptyText(prefix: string, from: string | null): string {
  if (from !== null) return "There are no more keys.";
  if (viewer.value?.isRoot === false) return "There are no keys here that your roles let you read.";
  return prefix === "" ? "The store has no data. Try: quorate put greeting hello" : "No key starts with this prefix.";
}

function columnsOf(selected: string | null): Column<KeyRow>[] {
  return [
    {
      title: "Key",
      kind: "text",
      cell: ({ key }) => (
        <button type="button" class="link mono" aria-pressed={key === selected} onClick={() => setParameters({ key })}>
          {brief(formatKey(key))}
        </button>
      ),
    },
    {
      title: "Value",
      kind: "text",
      cell: ({ value }) => <span class="mono preview">{value === null ? "…" : formatValue(value)}</span>,
    },
    { title: "Size", kind: "number", minor: true, cell: ({ value }) => formatBytes(value?.size) },
    { title: "Version", kind: "number", minor: true, cell: ({ version }) => formatCount(version) },
    { title: "Revision", kind: "number", minor: true, cell: ({ modRevision }) => modRevision },
  ];
}

async function loadHistory(key: string, revision: number, previous: KeyHistory | null): Promise<KeyHistory> {
  if (revision !== 0 && previous !== null) return previous;
  const known = previous === null ? null : (previous.versions[0]?.modRevision ?? 0);
  return (await query("history", { key, revision, known })) ?? previous ?? { versions: [], end: "created" };
}

function KeyPanel({ name, actions }: { readonly name: string; readonly actions: boolean }) {
  const { data, error } = usePolled<KeyHistory>("history", name, (previous) => loadHistory(name, 0, previous));
  const heading = useRef<HTMLHeadingElement>(null);
  // On a narrow screen this panel replaces the list, and on a wide one it is fifty rows away for a keyboard.
  useEffect(() => heading.current?.focus(), []);
  const current = data?.versions[0];
  const isEditable = useMemo(() => current !== undefined && editable(current.value.bytes) !== null, [current]);
  const close = (): void => {
    const opener = document.querySelector<HTMLElement>('.key-list [aria-pressed="true"]');
    setParameters({ key: null });
    requestAnimationFrame(() => opener?.focus());
  };
  const buttons = (
    <div class="row">
      {actions && current !== undefined && (
        <>
          <Button disabled={!canAct.value || !isEditable} onClick={() => askToEdit(name, current)}>
            Edit…
          </Button>
          <Button variant="danger" disabled={!canAct.value} onClick={() => askToDelete(name, current)}>
            Delete…
          </Button>
        </>
      )}
      <Button variant="quiet" icon="close" label="Close" onClick={close} />
    </div>
  );
  return (
    <Panel title="Key" class="key" aside={buttons}>
      <div class="stack">
        {/* biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard must be able to scroll a long key. */}
        <h3 ref={heading} class="mono" tabIndex={0}>
          {formatKey(name)}
        </h3>
        <LoadError what="the key" error={error} />
        {data === null && <Pending error={error} />}
        {data !== null && current === undefined && (
          <Empty>This key does not exist. It may have been deleted, or have expired.</Empty>
        )}
        {data !== null && current !== undefined && (
          <>
            <Value version={current} />
            {actions && !isEditable && (
              <p class="muted">This value is binary or has mixed line endings, so it cannot be edited here.</p>
            )}
            <Fields
              fields={[
                ["size", formatBytes(current.value.size)],
                ["version", formatCount(current.version)],
                ["create revision", current.createRevision],
                ["mod revision", current.modRevision],
                ["lease", current.lease ?? NONE],
              ]}
            />
            <h3>History</h3>
            <Versions
              name={name}
              history={{ ...data, versions: data.versions.slice(1) }}
              oldest={data.versions.at(-1) ?? current}
            />
          </>
        )}
      </div>
    </Panel>
  );
}

interface VersionsProps {
  readonly name: string;
  readonly history: KeyHistory;
  readonly oldest: KeyVersion;
}

/** "Show older versions" pins the list, so that new writes do not move what the user is reading. */
function Versions({ name, history, oldest }: VersionsProps) {
  const [pinned, setPinned] = useState<KeyHistory | null>(null);
  const [error, setError] = useState<string | null>(null);
  const { versions, end } = pinned ?? history;
  const showOlder = (): void =>
    void loadHistory(name, (versions.at(-1) ?? oldest).modRevision - 1, null).then(
      (older) => {
        setError(null);
        setPinned({ versions: [...versions, ...older.versions], end: older.end });
      },
      (thrown: Error) => setError(thrown.message),
    );
  return (
    <>
      {pinned !== null && <Button onClick={() => setPinned(null)}>Follow new versions</Button>}
      {versions.map((version) => (
        <div key={version.modRevision} class="version">
          <p class="muted">
            Version {formatCount(version.version)}, revision {version.modRevision}
          </p>
          <Value version={version} />
        </div>
      ))}
      {error !== null && <p role="alert">Could not load older versions: {error}.</p>}
      {end === "more" && <Button onClick={showOlder}>Show older versions</Button>}
      {end === "compacted" && <p class="muted">Older versions have been compacted.</p>}
      {end === "created" && versions.length === 0 && <p class="muted">The key has not changed since it was created.</p>}
    </>
  );
}
