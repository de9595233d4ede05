/** Durations as etcd's flags take them: the syntax of Go's time.ParseDuration, without negative values. */

const UNITS_MS: Readonly<Record<string, number>> = {
  ns: 1e-6,
  us: 1e-3,
  µs: 1e-3,
  μs: 1e-3,
  ms: 1,
  s: 1000,
  m: 60_000,
  h: 3_600_000,
};
const PART = new RegExp(`(\\d{1,19}(?:\\.\\d{0,19})?|\\.\\d{1,19})(${Object.keys(UNITS_MS).join("|")})`, "g");

/** Milliseconds, or null if the text is not a duration such as 500ms, 1.5h or 1h30m. */
export function parseDuration(text: string): number | null {
  const unsigned = text.replace(/^\+/, "");
  if (unsigned === "0") return 0;
  const parts = [...unsigned.matchAll(PART)];
  if (parts.length === 0 || parts.map(([part]) => part).join("") !== unsigned) return null;
  return parts.reduce((sum, [, count, unit = ""]) => sum + Number(count) * (UNITS_MS[unit] ?? 0), 0);
}
