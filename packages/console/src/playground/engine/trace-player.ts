/** Plays a trace. A trace has no timestamps, so the time is the number of records played. */
import type { ExplainedEvent, Explanation, Frame, History, Mark, NodeFrame } from "../model/frame.js";
import { explain, explainRestart, explainViolation } from "./explain.js";
import { type Flight, messageFrames } from "./flights.js";
import type { Player } from "./player.js";
import type { TraceRecord } from "./raft.js";
import type { Trace } from "./trace-file.js";
import { TraceNode } from "./trace-node.js";
import { nameOf } from "./words.js";

/** A message that is never received is shown for this many records, and gets halfway. */
const LOST_RECORDS = 12;

export class TracePlayer implements Player {
  readonly events: ExplainedEvent[] = [];
  readonly version = "";
  readonly horizon: number;
  readonly end: number;
  now = 0;
  readonly #name: string;
  readonly #trace: Trace;
  readonly #names: readonly string[];
  readonly #flights: Flight[] = [];
  readonly #marks: Mark[] = [];
  readonly #nodes = new Map<string, TraceNode>();

  constructor(name: string, trace: Trace) {
    const { records, violation } = trace;
    this.#name = name;
    this.#trace = trace;
    this.#names = [...new Set(records.map(({ node }) => nameOf(node)))].sort();
    this.horizon = records.length;
    this.end = records.length;
    const unreceived = new Map<string, Flight[]>();
    for (const record of records) {
      this.seek(this.now + 1);
      if (record.type === "send" || record.type === "receive") this.#pair(record, unreceived);
      else this.#describe(record);
    }
    if (violation !== null) this.#record(null, explainViolation(violation));
    this.seek(0);
    // Begin once the initial members have started.
    this.seek(
      Math.max(
        1,
        records.findIndex(({ type }) => type !== "start"),
      ),
    );
  }

  seek(time: number): void {
    const target = Math.max(0, Math.min(this.end, Math.round(time)));
    if (target < this.now) {
      this.#nodes.clear();
      this.now = 0;
    }
    for (const record of this.#trace.records.slice(this.now, target)) {
      if (record.type === "start") this.#nodes.set(nameOf(record.node), new TraceNode(record));
      else this.#nodes.get(nameOf(record.node))?.follow(record);
    }
    this.now = target;
  }

  nextEventTime(matches: (event: ExplainedEvent) => boolean): number {
    return this.events.find((event) => event.at > this.now && matches(event))?.at ?? this.end;
  }

  frame(): Frame {
    return {
      at: this.now,
      nodes: this.#names.map((name) => this.#nodes.get(name)?.frame() ?? notStarted(name)),
      messages: messageFrames(this.#flights, this.now).filter(({ to }) => this.#names.includes(to)),
      partition: [],
      hash: null,
      violation: this.now === this.end ? this.#trace.violation : null,
    };
  }

  outline(): Omit<History, "events"> {
    const { note, violation } = this.#trace;
    return {
      marks: this.#marks,
      chapters: [],
      origin: { kind: "trace", name: this.#name, note, hasViolation: violation !== null },
    };
  }

  /** Matches a receipt with the latest identical message that is still in flight. */
  #pair(record: Extract<TraceRecord, { readonly message: unknown }>, unreceived: Map<string, Flight[]>): void {
    const { now } = this;
    const { message } = record;
    const [from = "", to = ""] = (record.type === "send" ? [record.node, record.to] : [record.from, record.node]).map(nameOf);
    // The sender and the receiver may list a message's fields in different orders.
    const key = JSON.stringify([from, to, message], Object.keys(message).sort());
    const waiting = unreceived.get(key) ?? [];
    if (record.type === "send") {
      const flight = { id: now, from, to, message, sentAt: now, arrivesAt: now + 2 * LOST_RECORDS, endsAt: now + LOST_RECORDS };
      this.#flights.push(flight);
      waiting.push(flight);
      unreceived.set(key, waiting);
      return;
    }
    const flight = waiting.pop();
    if (flight !== undefined) Object.assign(flight, { arrivesAt: now, endsAt: now });
    if (waiting.length === 0) unreceived.delete(key);
  }

  #describe(record: Exclude<TraceRecord, { readonly message: unknown }>): void {
    const node = this.#nodes.get(nameOf(record.node))?.witness();
    if (node === undefined) return;
    switch (record.type) {
      case "start":
        return this.#record(node.name, explainRestart(node));
      case "stop":
        this.#marks.push({ at: this.now, term: null });
        return this.#record(node.name, {
          title: `‹${node.name}› stopped`,
          why: "Its process ended.",
          rule: null,
          tone: "accent",
        });
      case "snapshot":
        if (record.received) return;
        return this.#record(
          node.name,
          explain({ type: "snapshotTaken", lastIncludedIndex: record.lastIncludedIndex, bytes: 0 }, node),
        );
      case "persist":
      case "persisted":
      case "read":
      case "apply":
        return;
      default:
        if (record.type === "roleChanged" && record.role === "leader") this.#marks.push({ at: this.now, term: record.term });
        return this.#record(node.name, explain(record, node));
    }
  }

  #record(node: string | null, explanation: Explanation | null): void {
    if (explanation !== null) this.events.push({ ...explanation, id: this.events.length, at: this.now, node });
  }
}

function notStarted(name: string): NodeFrame {
  const indexes = { logStart: 0, lastLogIndex: 0, durableIndex: 0, commitIndex: 0, lastApplied: 0 };
  return { name, condition: "starting", role: null, currentTerm: null, entries: [], details: [], ...indexes };
}
