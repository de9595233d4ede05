/** A table that turns into cards on a narrow screen, and the states that stand in for its rows. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { Empty, Notice } from "../../ui/components.js";
import type { Listing } from "../api.js";
import { formatCount, sentence } from "../format.js";
import { failure, route, setParameters, viewer } from "../state.js";

export interface Column<Row> {
  readonly title: string;
  readonly cell: (row: Row) => ComponentChildren;
  /** `number` is aligned to the right. `text` may be long, and takes a card's whole width, unless a `tag` follows it. */
  readonly kind?: "number" | "text" | "tag";
  /** Hides the column in a card. */
  readonly minor?: boolean;
}

interface TableProps<Row> {
  readonly columns: readonly Column<Row>[];
  readonly rows: readonly Row[];
  readonly keyOf: (row: Row) => string;
  readonly selected?: string | null;
}

export function Table<Row>({ columns, rows, keyOf, selected }: TableProps<Row>) {
  return (
    <table class="table">
      <thead>
        <tr>
          {columns.map(({ title, kind }) => (
            <th key={title} scope="col" class={kind}>
              {title}
            </th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr key={keyOf(row)} data-selected={keyOf(row) === selected}>
            {columns.map(({ title, cell, kind, minor }) => (
              <td key={title} class={kind} data-title={title} data-minor={minor}>
                {cell(row)}
              </td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}

/** Shows nothing while the whole page is disconnected, because the notice at the top already says so. */
export function LoadError({ what, error }: { readonly what: string; readonly error: string | null }) {
  if (error === null || failure.value !== null) return null;
  return (
    <Notice tone="bad" title={`Could not load ${what}`}>
      {sentence(error)} The page keeps trying.
    </Notice>
  );
}

export function Pending({ error }: { readonly error: string | null }) {
  return <Empty>{error === null ? "Loading…" : "Not available."}</Empty>;
}

export function emptyText(usual: string): string {
  return viewer.value?.isRoot === false ? "There is nothing here that your roles let you read." : usual;
}

export function extent({ rows, total }: Listing<unknown>): string {
  if (total === 0) return "";
  return rows.length < total ? `${rows.length} of ${formatCount(total)}. Use the filter to find the others.` : formatCount(total);
}

const TYPING_MS = 200;

interface SearchProps {
  readonly label: string;
  /** The URL parameter that holds the text. */
  readonly parameter: string;
  /** The parameters to remove when the text changes. */
  readonly resets?: Readonly<Record<string, null>>;
}

export function Search({ label, parameter, resets }: SearchProps) {
  const [typed, setTyped] = useState<string | null>(null);
  useEffect(() => {
    if (typed === null) return undefined;
    const timer = setTimeout(() => {
      setParameters({ ...resets, [parameter]: typed });
      setTyped(null);
    }, TYPING_MS);
    return () => clearTimeout(timer);
  }, [typed]);
  return (
    <input
      class="input search"
      type="search"
      aria-label={label}
      placeholder={label}
      maxLength={1000}
      autocomplete="off"
      autocapitalize="off"
      spellcheck={false}
      value={typed ?? route.value.parameters.get(parameter) ?? ""}
      onInput={(event) => setTyped(event.currentTarget.value)}
    />
  );
}
