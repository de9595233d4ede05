/** Each node's log as a row of cells. The columns are log indexes, so equal entries line up. */
import { useSignal } from "@preact/signals";
import { useLayoutEffect, useRef } from "preact/hooks";
import { Button, Panel } from "../../ui/components.js";
import { Icon } from "../../ui/icon.js";
import { termStyle } from "../../ui/theme.js";
import type { NodeFrame } from "../model/frame.js";
import { frame, runNumber } from "../state.js";
import { reveal } from "./reveal.js";
import "./logs.css";

/** The width in pixels at which a cell's label has its full size. */
const COLUMN_WIDTH = 35;
/** Columns shrink to show this many, which is enough for the logs of Figure 7. */
const FITTED_COLUMNS = 13;
const INDEX_NAMES = ["commitIndex", "lastApplied", "matchIndex", "nextIndex"];

export function Logs() {
  const ruler = useRef<HTMLDivElement>(null);
  const width = useSignal(0);
  /** How many columns the user has scrolled back from the end. */
  const offset = useSignal(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([entry]) => {
      width.value = entry?.contentRect.width ?? 0;
    });
    if (ruler.current !== null) observer.observe(ruler.current);
    return () => observer.disconnect();
  }, []);
  const nodes = frame.value?.nodes ?? [];
  // One spare column shows a nextIndex that is past the end of the log.
  const needed = Math.max(0, ...nodes.map(({ lastLogIndex }) => lastLogIndex)) + 1;
  const count = Math.max(Math.min(needed, FITTED_COLUMNS), Math.floor(width.value / COLUMN_WIDTH));
  const hidden = Math.max(0, needed - count);
  const failedIndex = Math.max(0, ...nodes.map((node) => node.failedIndex ?? 0));
  // Centers the entry that a violation is about. Any other run starts at the end of its logs.
  useLayoutEffect(() => {
    offset.value = failedIndex === 0 ? 0 : Math.max(0, needed - failedIndex - Math.floor(count / 2));
  }, [runNumber.value, failedIndex, failedIndex > 0 && count]);
  const back = Math.min(offset.value, hidden);
  const indexes = Array.from({ length: count }, (_, column) => hidden - back + column + 1);
  const scroll = (by: number) => (): void => {
    offset.value = Math.max(0, back + by);
  };
  const pager = hidden > 0 && (
    <span class="row">
      <Button variant="quiet" icon="previous" label="Earlier entries" disabled={back === hidden} onClick={scroll(count - 1)} />
      <Button variant="quiet" icon="next" label="Later entries" disabled={back === 0} onClick={scroll(1 - count)} />
    </span>
  );
  return (
    <Panel title="Logs" class="logs" flush aside={pager}>
      <div class="log-rows" data-crowded={nodes.length > 7}>
        <div class="log-row log-head" aria-hidden="true">
          <span />
          <div class="log-cells" ref={ruler}>
            {indexes.map((index) => (
              <span key={index}>{index < 1000 || index % 5 === 0 ? index : ""}</span>
            ))}
          </div>
          <div class="log-indexes">
            {INDEX_NAMES.map((name) => (
              <span key={name}>{name.replace(/(?=[A-Z])/, "\n")}</span>
            ))}
          </div>
        </div>
        {nodes.map((node) => (
          <Row key={node.name} node={node} indexes={indexes} />
        ))}
      </div>
      <ul class="legend">
        <li>Number: term</li>
        {["committed", "uncommitted", "unsynced"].map((state) => (
          <li key={state}>
            <span class="log-cell sample" data-state={state} />
            {state}
          </li>
        ))}
        <li>S: in a snapshot</li>
        <li>● matchIndex</li>
        <li>▲ nextIndex</li>
      </ul>
    </Panel>
  );
}

function Row({ node, indexes }: { readonly node: NodeFrame; readonly indexes: readonly number[] }) {
  const { name, condition, isRunning, role, entries, progress, failedIndex } = node;
  const isDown = condition === "down";
  // A crash loses commitIndex and lastApplied, which are volatile.
  const values = [
    ...(isRunning ? [node.commitIndex, node.lastApplied] : [undefined, undefined]),
    progress?.matchIndex,
    progress?.nextIndex,
  ];
  const shown = entries.filter(({ index }) => indexes.includes(index));
  const description = shown
    .map(({ index, term, label }) => `${index}: ${label} in term ${term}${index === failedIndex ? " (the violation)" : ""}`)
    .join(", ");
  return (
    <div class="log-row" data-log={name} data-down={!isRunning} ref={failedIndex === undefined ? null : reveal}>
      <b title={name}>
        <span>{name}</span>
        {role === "leader" && isRunning && <Icon name="crown" size={11} />}
        {isDown && <Icon name="close" size={11} />}
      </b>
      <div class="log-cells" role="img" aria-label={`The log of ${name}. ${description || "No entries in view"}.`}>
        {indexes.map((index) => (
          <span
            key={index}
            data-failed={index === failedIndex}
            data-mark={index === progress?.nextIndex ? "▲" : index === progress?.matchIndex ? "●" : undefined}
          >
            <Cell node={node} index={index} />
          </span>
        ))}
      </div>
      <dl class="log-indexes">
        {INDEX_NAMES.map((label, position) => (
          <div key={label} data-empty={values[position] === undefined}>
            <dt>{label}</dt>
            <dd>{values[position] ?? "–"}</dd>
          </div>
        ))}
      </dl>
    </div>
  );
}

function Cell({ node, index }: { readonly node: NodeFrame; readonly index: number }) {
  const entry = node.entries[index - (node.entries[0]?.index ?? 0)];
  if (index <= node.logStart)
    return (
      <span class="log-cell" data-state="snapshot" title={`Entry ${index} is in a snapshot`}>
        S
      </span>
    );
  if (entry === undefined) return <span class="log-cell">{index <= node.lastLogIndex ? "…" : ""}</span>;
  const state = index > node.durableIndex ? "unsynced" : index <= node.commitIndex ? "committed" : "uncommitted";
  return (
    <span
      class="log-cell term"
      style={termStyle(entry.term)}
      data-state={state}
      title={`Entry ${index}: ${entry.label}, term ${entry.term}, ${state}`}
    >
      {entry.term}
      <small>{entry.label}</small>
    </span>
  );
}
