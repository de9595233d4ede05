/** A trace has no clock, so its times are record numbers. */
export function timeText(at: number, isTrace: boolean): string {
  if (isTrace) return `#${at}`;
  return at < 1_000_000 ? `${(at / 1000).toFixed(1)} ms` : `${(at / 1_000_000).toFixed(3)} s`;
}
