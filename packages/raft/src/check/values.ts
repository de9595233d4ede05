/**
 * Compares JSON-compatible data by content. The values in a history come from different sources, so neither object identity nor
 * key order may matter.
 */

/** A string that is equal for two values exactly when their contents are equal. */
export function canonicalText(value: unknown): string {
  if (typeof value !== "object" || value === null) return primitiveText(value);
  if (Array.isArray(value)) return `[${value.map(canonicalText).join(",")}]`;
  const fields = Object.entries(value).sort(([left], [right]) => (left < right ? -1 : 1));
  return `{${fields.map(([name, field]) => `${JSON.stringify(name)}:${canonicalText(field)}`).join(",")}}`;
}

export function sameContent(left: unknown, right: unknown): boolean {
  if (left === right) return true;
  if (typeof left !== "object" || typeof right !== "object") return Number.isNaN(left) && Number.isNaN(right);
  return canonicalText(left) === canonicalText(right);
}

/** Values that JSON can't represent get a text of their own instead of null or an error. */
function primitiveText(value: unknown): string {
  if (typeof value === "number") return String(value);
  if (typeof value === "bigint") return `${value}n`;
  if (typeof value === "symbol") return String(value);
  return JSON.stringify(value) ?? "undefined";
}

/** Binary search: the position of the first item for which `isBefore` is false. */
export function firstNotBefore<Item>(sorted: readonly Item[], isBefore: (item: Item) => boolean): number {
  let low = 0;
  let high = sorted.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (isBefore(sorted[middle] as Item)) low = middle + 1;
    else high = middle;
  }
  return low;
}
