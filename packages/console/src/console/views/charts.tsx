/** Charts of the last five minutes, with a line for each member. Lines differ in their dashes as well as their color. */
import "uplot/dist/uPlot.min.css";
import { useEffect, useRef, useState } from "preact/hooks";
import uPlot from "uplot";
import { Panel } from "../../ui/components.js";
import { theme } from "../../ui/theme.js";
import type { ClusterState, MemberState } from "../api.js";
import { formatBytes, formatCount, formatDuration } from "../format.js";
import { labelOf, mostRelevant } from "../nodes.js";
import { HISTORY_SECONDS, history, type Point } from "../state.js";

interface Metric {
  readonly title: string;
  readonly field: keyof Point;
  readonly format: (value: number | null | undefined) => string;
  /** The axis reaches at least this far, so that noise near zero looks flat. */
  readonly floor: number;
}

const METRICS: readonly Metric[] = [
  { title: "Entries applied per second", field: "appliedPerSecond", format: formatCount, floor: 10 },
  { title: "Replication lag, in entries", field: "lag", format: formatCount, floor: 10 },
  { title: "Disk sync", field: "syncMs", format: formatDuration, floor: 2 },
  { title: "Round trip from the serving member", field: "roundTripMs", format: formatDuration, floor: 2 },
  { title: "Memory", field: "memoryBytes", format: formatBytes, floor: 1024 },
  { title: "Data", field: "dataBytes", format: formatBytes, floor: 1024 },
];

const COLORS = {
  light: ["#2455c3", "#b45309", "#0f766e", "#a21caf", "#475569"],
  dark: ["#8db1ff", "#f0bd5e", "#5eead4", "#f0abfc", "#cbd5e1"],
};
const DASHES = [[], [6, 3], [2, 2], [8, 3, 2, 3], [12, 4]];
const HEIGHT = 112;
/** The time axis starts this short, and grows with the history. */
const MIN_SECONDS = 60;
/** A poll can skip a second. Only a longer run without values is drawn as a gap. */
const MAX_BRIDGED = 2;
const COUNT_STEPS = Array.from({ length: 12 }, (_, power) => [1, 2, 5].map((digit) => digit * 10 ** power)).flat();
const SIZE_STEPS = Array.from({ length: 50 }, (_, power) => 2 ** power);

export function Charts({ state, selected }: { readonly state: ClusterState; readonly selected: string | null }) {
  const members = mostRelevant(state, selected, DASHES.length);
  const share = members.length < state.members.length ? `${members.length} of ${state.members.length} members` : "";
  const now = Math.floor(state.nowMs / 1000);
  const first = Math.min(...members.flatMap(({ id }) => [...(history.value.get(id)?.keys() ?? [])]));
  const seconds = Math.min(HISTORY_SECONDS, Math.max(MIN_SECONDS, now - first + 1));
  const times = Array.from({ length: seconds }, (_, index) => now - seconds + 1 + index);
  return (
    <Panel title="Recent activity" class="history" aside={<span class="muted">{share}</span>}>
      <div class="charts">
        {METRICS.map((metric) => (
          <Chart
            key={metric.field}
            metric={metric}
            members={members.map((member) => ({ ...member, label: labelOf(state, member) }))}
            times={times}
          />
        ))}
      </div>
    </Panel>
  );
}

interface ChartProps {
  readonly metric: Metric;
  readonly members: readonly (MemberState & { readonly label: string })[];
  readonly times: number[];
}

function Chart({ metric, members, times }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot | null>(null);
  const [hovered, setHovered] = useState<number | null>(null);
  const colors = COLORS[theme.value];
  const lines = members.map(({ id }) => bridged(times.map((time) => history.value.get(id)?.get(time)?.[metric.field] ?? null)));

  useEffect(() => {
    const element = container.current;
    if (element === null) return undefined;
    const created = new uPlot(
      optionsOf(metric, element, colors.slice(0, members.length), setHovered),
      [times, ...lines],
      element,
    );
    const observer = new ResizeObserver(() => created.setSize({ width: element.clientWidth, height: HEIGHT }));
    observer.observe(element);
    plot.current = created;
    return () => {
      observer.disconnect();
      created.destroy();
    };
  }, [colors, members.length]);
  useEffect(() => plot.current?.setData([times, ...lines]), [history.value, members.map(({ id }) => id).join()]);

  const shown = (line: readonly (number | null | undefined)[] = []) =>
    hovered === null ? line.slice(-4).findLast((value) => typeof value === "number") : line[hovered];
  return (
    <figure class="chart">
      <figcaption>
        <h3>{metric.title}</h3>
        <ul class="legend">
          {members.map(({ id, name, label }, index) => (
            <li key={id} title={name}>
              <svg width="18" height="8" aria-hidden="true">
                <path d="M0 4h18" stroke={colors[index]} stroke-width="2" stroke-dasharray={DASHES[index]?.join(" ")} />
              </svg>
              <span class="muted">{label}</span> {metric.format(shown(lines[index]))}
            </li>
          ))}
        </ul>
      </figcaption>
      <div ref={container} class="plot" aria-hidden="true" />
    </figure>
  );
}

/** uPlot draws a line across `undefined`, and leaves a gap at `null`. */
function bridged(values: readonly (number | null)[]): (number | null | undefined)[] {
  const hasValue = (from: number, to: number): boolean => values.slice(Math.max(0, from), to).some((value) => value !== null);
  return values.map(
    (value, at) => value ?? (hasValue(at - MAX_BRIDGED, at) && hasValue(at, at + MAX_BRIDGED + 1) ? undefined : null),
  );
}

function optionsOf(
  metric: Metric,
  element: HTMLElement,
  colors: readonly string[],
  hover: (at: number | null) => void,
): uPlot.Options {
  // A canvas cannot use CSS variables, so the style sheet puts the theme's colors on the container.
  const { color, borderTopColor, fontFamily } = getComputedStyle(element);
  const axis = {
    stroke: color,
    font: `11px ${fontFamily}`,
    grid: { stroke: borderTopColor, width: 1 },
    ticks: { show: false },
    gap: 4,
  };
  const clock = (time: number): string => new Date(time * 1000).toTimeString().slice(0, 8);
  return {
    width: element.clientWidth,
    height: HEIGHT,
    padding: [8, 26, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { show: false } },
    hooks: { setCursor: [({ cursor }) => hover(cursor.idx ?? null)] },
    scales: { y: { range: (_plot, _min, max) => [0, Math.max(metric.floor, 1.15 * (max ?? 0))] } },
    axes: [
      { ...axis, size: 22, incrs: [15, 30, 60, 120], space: 70, values: (_plot, ticks) => ticks.map(clock) },
      {
        ...axis,
        size: 56,
        space: 24,
        ...(metric.format === formatCount && { incrs: COUNT_STEPS }),
        ...(metric.format === formatBytes && { incrs: SIZE_STEPS }),
        values: (_plot, ticks) => ticks.map((value) => (value === 0 ? "0" : metric.format(value))),
      },
    ],
    series: [
      {},
      ...colors.map(
        (stroke, index): uPlot.Series => ({
          stroke,
          width: 1.5,
          dash: (DASHES[index] ?? []).map((length) => length * devicePixelRatio),
          // A value between two gaps would otherwise be invisible.
          points: { show: false, size: 4, fill: stroke, filter: (plot, series) => isolated(plot.data[series] ?? []) },
        }),
      ),
    ],
  };
}

function isolated(values: ArrayLike<number | null | undefined>): number[] {
  const isGap = (at: number): boolean => at < 0 || at >= values.length || values[at] === null;
  return Array.from(values, (_, at) => at).filter((at) => typeof values[at] === "number" && isGap(at - 1) && isGap(at + 1));
}
