/** A corruption changes, removes or adds one record of a trace, so that a rule of Raft is broken. */
import type { MessageOf, RuleName, TraceMessage, TraceRecord } from "../../../src/sim/reference/index.js";
import type { Trace } from "./traces.js";
import type { NodeView, View } from "./view.js";

export interface Site {
  readonly trace: Trace;
  readonly at: number;
  /** Before the record at this place. */
  readonly view: View;
  /** The node of the record, before it. */
  readonly node: NodeView;
}

/** The records that replace the one at this position, or null if this corruption does not apply there. */
export type Change = readonly TraceRecord[] | null;

export interface Corruption {
  readonly name: string;
  /** The refusal must name one of these rules. */
  readonly rules: readonly RuleName[];
  readonly change: (record: TraceRecord, site: Site) => Change;
}

type RecordOf<Type extends TraceRecord["type"]> = Extract<TraceRecord, { readonly type: Type }>;

/** A corruption of one type of record. */
export function at<Type extends TraceRecord["type"]>(
  type: Type,
  name: string,
  rules: readonly RuleName[],
  change: (record: RecordOf<Type>, site: Site) => Change,
): Corruption {
  return { name, rules, change: (record, site) => (record.type === type ? change(record as RecordOf<Type>, site) : null) };
}

/** A corruption of one type of message, when it is sent or received. */
export function atMessage<Way extends "send" | "receive", Type extends TraceMessage["type"]>(
  way: Way,
  type: Type,
  name: string,
  rules: readonly RuleName[],
  change: (message: MessageOf<Type>, record: RecordOf<Way>, site: Site) => Change,
): Corruption {
  return {
    name,
    rules,
    change: (record, site) =>
      record.type === way && record.message.type === type
        ? change(record.message as MessageOf<Type>, record as RecordOf<Way>, site)
        : null,
  };
}

/** The next record of the same node, and its place. */
export function nextOf(site: Site, node: string): TraceRecord | null {
  for (let next = site.at + 1; next < site.trace.length; next += 1) {
    const record = site.trace[next];
    if (record?.node === node) return record;
  }
  return null;
}

/** The node's records from here to the end of its turn, which is its next input. */
export function restOfTurn(site: Site, node: string): TraceRecord[] {
  const rest: TraceRecord[] = [];
  for (const record of site.trace.slice(site.at + 1, site.at + 60)) {
    if (record.node !== node) continue;
    if (["receive", "persisted", "start", "stop", "read", "snapshot"].includes(record.type)) break;
    rest.push(record);
  }
  return rest;
}

/** The last record before this place that `wanted` accepts, since the node started. */
export function lastOf(site: Site, node: string, wanted: (record: TraceRecord) => boolean): TraceRecord | null {
  for (let before = site.at - 1; before >= 0; before -= 1) {
    const record = site.trace[before];
    if (record?.node !== node) continue;
    if (wanted(record)) return record;
    if (record.type === "start") return null;
  }
  return null;
}
