import type { EventType } from "../../src/check/formats/pairing.js";
import { HistoryError, type Operation } from "../../src/check/index.js";

/**
 * The inverse of `parseJsonLines`. Throws a `HistoryError` if a process has overlapping operations, which this format cannot
 * express.
 */
export function printJsonLines(operations: readonly Operation[]): string {
  const events: { readonly time: number; readonly line: string }[] = [];
  for (const [client, own] of byProcess(operations)) {
    for (const [at, operation] of own.entries()) {
      const next = own[at + 1];
      const { f, key, input, output, call, return: returned } = operation;
      if (next !== undefined && returned !== null && returned > next.call) {
        throw new HistoryError(
          `process ${client} has two concurrent operations at ${next.call}: use a separate process for each`,
        );
      }
      const event = (type: EventType, value: unknown, time: number): void => {
        const fields = { process: client, type, f, ...(key === null ? {} : { key }), value: value ?? null, time };
        events.push({ time, line: JSON.stringify(fields) });
      };
      event("invoke", input, call);
      if (returned !== null) event("ok", output, returned);
      else if (next !== undefined) event("info", null, next.call);
    }
  }
  // The sort is stable: at equal times each process keeps its own order.
  events.sort((left, right) => left.time - right.time);
  return events.map(({ line }) => `${line}\n`).join("");
}

function byProcess(operations: readonly Operation[]): ReadonlyMap<number, readonly Operation[]> {
  const processes = new Map<number, Operation[]>();
  for (const operation of operations) {
    const own = processes.get(operation.process);
    if (own === undefined) processes.set(operation.process, [operation]);
    else own.push(operation);
  }
  const end = (operation: Operation): number => operation.return ?? Number.POSITIVE_INFINITY;
  for (const own of processes.values()) {
    // A zero-length operation sorts before another that starts at the same time. An open operation sorts last.
    own.sort((left, right) => left.call - right.call || (end(left) < end(right) ? -1 : Number(end(left) > end(right))));
  }
  return processes;
}
