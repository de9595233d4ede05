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

/**
 * Lists each metric once, with the series of all sources. A metric without any series is left out. A host has a hundred thousand
 * series, and blocks its process meanwhile, so the labels of a source are formatted only once.
 */
export function exposition<Source>(
  metrics: readonly Metric<Source>[],
  sources: readonly (readonly [Labels, Source])[],
  prefix = "quorate_raft_",
): string {
  const labeled = sources.map(([labels, source]) => ({ shared: withLabels("", labels), source }));
  let text = "";
  for (const [suffix, help, read, type = suffix.endsWith("_total") ? "counter" : "gauge"] of metrics) {
    const name = prefix + suffix;
    const lines: string[] = [];
    const add = (labels: string, value: Series[number][1]): void => {
      const kind = value instanceof Histogram ? "histogram" : typeof value === "object" ? "summary" : type;
      if (lines.length === 0) lines.push(`# HELP ${name} ${help}\n# TYPE ${name} ${kind}\n`);
      if (value instanceof Histogram) lines.push(histogramText(name, labels, value));
      else lines.push(typeof value === "object" ? summaryText(name, labels, value) : line(name, labels, Number(value)));
    };
    for (const { shared, source } of labeled) {
      const found = read(source);
      if (typeof found !== "object" || found instanceof Histogram) add(shared, found);
      else for (const [labels, value] of found) add(withLabels(shared, labels), value);
    }
    text += lines.join("");
  }
  return text;
}

function histogramText(name: string, labels: string, { bounds, counts, sum }: Histogram): string {
  const start = `${name}_bucket{${labels}${labels === "" ? "" : ","}le="`;
  let total = 0;
  const buckets = counts.map((count, bucket) => {
    total += count;
    return `${start}${bounds[bucket] ?? "+Inf"}"} ${total}\n`;
  });
  return buckets.join("") + summaryText(name, labels, { sum, count: total });
}

function summaryText(name: string, labels: string, { sum, count }: Summary): string {
  return line(`${name}_sum`, labels, sum) + line(`${name}_count`, labels, count);
}

function line(name: string, labels: string, value: number): string {
  return labels === "" ? `${name} ${value}\n` : `${name}{${labels}} ${value}\n`;
}

/** Appends labels to those that are already formatted. */
function withLabels(formatted: string, labels: Labels): string {
  const pairs = formatted === "" ? [] : [formatted];
  for (const [label, text] of Object.entries(labels))
    pairs.push(`${label}="${text.replaceAll(/[\\"\n]/g, (char) => (char === "\n" ? "\\n" : `\\${char}`))}"`);
  return pairs.join(",");
}
