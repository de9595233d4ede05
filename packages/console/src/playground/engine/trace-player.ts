/** Plays a trace. A trace has no timestamps, so the time is the number of records played. */
import type { ExplainedEvent, Explanation, Frame, History, Mark, NodeFrame } from "../model/frame.js";
import { explain, explainApply, explainRestart, explainViolation } from "./explain.js";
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
    const { violation } = trace;
    const records = untilFailure(trace);
    this.#name = name;
    this.#trace = { ...trace, records };
    this.#names = [...new Set(records.map(({ node }) => nameOf(node)))].sort();
    this.horizon = records.length;
    this.end = records.length;
    const unreceived = new Map<string, Flight[]>();
    for (const record of records) {
      this.seek(this.now + 1);
      if (record.type === "send" || record.type === "receive") this.#pair(record, unreceived);
      else this.#describe(record);
    }
    if (violation !== null) this.#record(trace.culprit?.node ?? null, explainViolation(violation));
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
    const isOver = this.now === this.end;
    const culprit = isOver ? this.#trace.culprit : undefined;
    const frameOf = (name: string): NodeFrame => {
      const node = this.#nodes.get(name)?.frame(culprit?.index) ?? notStarted(name);
      return name === culprit?.node ? { ...node, failedIndex: culprit.index, notes: ["violation"] } : node;
    };
    return {
      at: this.now,
      nodes: this.#names.map(frameOf),
      messages: messageFrames(this.#flights, this.now).filter(({ to }) => this.#names.includes(to)),
      partition: [],
      hash: null,
      violation: isOver ? this.#trace.violation : null,
    };
  }

  outline(): Omit<History, "events"> {
    const { note, violation } = this.#trace;
    return {
      marks: this.#marks,
      chapters: [],
      chapterCount: 0,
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
    const waiting = unreceived.getOrInsert(key, []);
    if (record.type === "send") {
      const flight = { id: now, from, to, message, sentAt: now, arrivesAt: now + 2 * LOST_RECORDS, endsAt: now + LOST_RECORDS };
      this.#flights.push(flight);
      waiting.push(flight);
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
      case "apply": {
        const { culprit, records } = this.#trace;
        const failed = node.name === culprit?.node && record.entry.index === culprit.index && this.now === records.length;
        const applied = explainApply(node.name, record.entry.index);
        return this.#record(node.name, failed ? { ...applied, minor: false, tone: "bad" } : applied);
      }
      case "persist":
      case "persisted":
      case "read":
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

/** A whole batch is recorded before it is applied, so the records can go on past the entry that failed. */
function untilFailure({ records, culprit }: Trace): readonly TraceRecord[] {
  const isBeyond = (record: TraceRecord): boolean =>
    record.type === "apply" && nameOf(record.node) === culprit?.node && record.entry.index > culprit.index;
  return records.slice(0, records.findLastIndex((record) => !isBeyond(record)) + 1);
}

function notStarted(name: string): NodeFrame {
  const indexes = { logStart: 0, lastLogIndex: 0, durableIndex: 0, commitIndex: 0, lastApplied: 0 };
  return { name, condition: "starting", isRunning: false, role: null, currentTerm: null, entries: [], details: [], ...indexes };
}
