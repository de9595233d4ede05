/** Warnings for API misuse. They cannot be errors, because existing programs that make these mistakes must keep running. */

/** Bounds the set of reported warnings, which could otherwise grow without limit because some messages contain a key. */
const MAX_REMEMBERED = 1000;

const reported = new Set<string>();

export function warn(message: string): void {
  process.emitWarning(message, "QuorateWarning");
}

/** Warns once per process for each `topic`. */
export function warnOnce(message: string, topic = message): void {
  if (reported.has(topic) || reported.size >= MAX_REMEMBERED) return;
  reported.add(topic);
  warn(message);
}
