/** Prometheus's text exposition format, version 0.0.4. */

export type Labels = Readonly<Record<string, string>>;

/** A metric that is read from a source. By convention, the name of a counter ends in `_total`, and any other metric is a gauge. */
export type Metric<Source> = readonly [
  name: string,
  help: string,
  read: (source: Source) => number | boolean | readonly (readonly [Labels, number | boolean])[],
];

const PREFIX = "quorate_raft_";

/** Lists each metric once, with the series of all sources. A metric without any series is left out. */
export function exposition<Source>(metrics: readonly Metric<Source>[], sources: readonly (readonly [Labels, Source])[]): string {
  let text = "";
  for (const [suffix, help, read] of metrics) {
    const name = PREFIX + suffix;
    const lines = sources.flatMap(([shared, source]) => {
      const found = read(source);
      const series = typeof found === "object" ? found : [[{}, found] as const];
      return series.map(([labels, value]) => `${name}{${labelText({ ...shared, ...labels })}} ${Number(value)}\n`);
    });
    const type = name.endsWith("_total") ? "counter" : "gauge";
    if (lines.length > 0) text += `# HELP ${name} ${help}\n# TYPE ${name} ${type}\n${lines.join("")}`;
  }
  return text;
}

function labelText(labels: Labels): string {
  return Object.entries(labels)
    .map(([name, value]) => `${name}="${value.replaceAll(/[\\"]/g, "\\$&").replaceAll("\n", "\\n")}"`)
    .join(",");
}
