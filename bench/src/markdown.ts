/** Formats numbers for the tables of results. */

export function count(value: number): string {
  return (value < 10 ? Number(value.toFixed(1)) : Math.round(value)).toLocaleString("en-GB");
}

export function time(micros: number): string {
  if (!Number.isFinite(micros)) return "–";
  if (micros < 100) return `${micros.toFixed(0)} µs`;
  return micros < 100_000 ? `${(micros / 1000).toFixed(2)} ms` : `${(micros / 1000).toFixed(0)} ms`;
}
