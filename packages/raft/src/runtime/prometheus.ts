/** Prometheus's text exposition format, version 0.0.4. */

export type Labels = Readonly<Record<string, string>>;
export type Series = readonly (readonly [Labels, number | boolean | Histogram | Summary])[];

/** A summary without quantiles. */
interface Summary {
  readonly sum: number;
  readonly count: number;
}

/**
 * A metric that is read from a source. By convention, the name of a counter ends in `_total`, and any other number is a gauge.
 * `type` is for established names that break this convention.
 */
export type Metric<Source> = readonly [
  name: string,
  help: string,
  read: (source: Source) => number | boolean | Histogram | Series,
  type?: "counter" | "gauge",
];

/** Counts observations by bucket. Observing involves no label lookup, so it is cheap enough for every request. */
export class Histogram {
  /** The upper bounds of the buckets, in ascending order. */
  readonly bounds: readonly number[];
  /** The last element counts the observations beyond the highest bound. */
  readonly counts: number[];
  sum = 0;

  constructor(bounds: readonly number[]) {
    this.bounds = bounds;
    this.counts = [0, ...bounds.map(() => 0)];
  }

  observe(value: number, times = 1): void {
    let bucket = 0;
    while (value > (this.bounds[bucket] ?? Number.POSITIVE_INFINITY)) bucket += 1;
    this.counts[bucket] = (this.counts[bucket] ?? 0) + times;
    this.sum += value * times;
  }
}

/** Lists each metric once, with the series of all sources. A metric without any series is left out. */
export function exposition<Source>(
  metrics: readonly Metric<Source>[],
  sources: readonly (readonly [Labels, Source])[],
  prefix = "quorate_raft_",
): string {
  let text = "";
  for (const [suffix, help, read, type = suffix.endsWith("_total") ? "counter" : "gauge"] of metrics) {
    const name = prefix + suffix;
    const series = sources.flatMap(([shared, source]): Series => {
      const found = read(source);
      if (typeof found !== "object" || found instanceof Histogram) return [[shared, found]];
      return found.map(([labels, value]) => [{ ...shared, ...labels }, value]);
    });
    if (series.length === 0) continue;
    const first = series[0]?.[1];
    const kind = first instanceof Histogram ? "histogram" : typeof first === "object" ? "summary" : type;
    text += `# HELP ${name} ${help}\n# TYPE ${name} ${kind}\n`;
    for (const [labels, value] of series) {
      if (value instanceof Histogram) text += histogramText(name, labels, value);
      else text += typeof value === "object" ? summaryText(name, labels, value) : line(name, labels, Number(value));
    }
  }
  return text;
}

function histogramText(name: string, labels: Labels, { bounds, counts, sum }: Histogram): string {
  let total = 0;
  const buckets = counts.map((count, bucket) => {
    total += count;
    return line(`${name}_bucket`, { ...labels, le: String(bounds[bucket] ?? "+Inf") }, total);
  });
  return buckets.join("") + summaryText(name, labels, { sum, count: total });
}

function summaryText(name: string, labels: Labels, { sum, count }: Summary): string {
  return line(`${name}_sum`, labels, sum) + line(`${name}_count`, labels, count);
}

function line(name: string, labels: Labels, value: number): string {
  const pairs = Object.entries(labels).map(
    ([label, text]) => `${label}="${text.replaceAll(/[\\"]/g, "\\$&").replaceAll("\n", "\\n")}"`,
  );
  return `${name}${pairs.length === 0 ? "" : `{${pairs.join(",")}}`} ${value}\n`;
}
