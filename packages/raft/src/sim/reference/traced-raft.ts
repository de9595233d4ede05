/**
 * A drop-in replacement for `Raft` that records every input and output, without changing the core's behavior. The caller must
 * write the `stop` record when it stops the node.
 */
import {
  type Configuration,
  decodeConfiguration,
  type Entry,
  type Index,
  type MemberId,
  type Message,
  type Micros,
  type Output,
  type PersistBatch,
  Raft,
  type RaftStart,
  readStamp,
  type SnapshotMetadata,
} from "../../core/index.js";
import {
  TRACED_EVENTS,
  type TraceConfiguration,
  type TracedEvent,
  type TraceEntry,
  type TraceMessage,
  type TraceRecord,
  type TraceSnapshot,
} from "./trace.js";

const traced: ReadonlySet<string> = new Set(TRACED_EVENTS);

const isTraced = (event: Output["events"][number]): event is TracedEvent => traced.has(event.type);

/** Two hashes of 26 bits each, in one safe integer. */
export function digestOf(bytes: Uint8Array): number {
  let low = 0x811c9dc5;
  let high = 0x9e3779b9 ^ bytes.length;
  for (const byte of bytes) {
    low = Math.imul(low ^ byte, 0x01000193);
    high = Math.imul(high ^ byte ^ (high >>> 15), 0x85ebca6b);
  }
  return (high >>> 6) * 2 ** 26 + ((low ^ (low >>> 15)) >>> 6);
}

function configurationIn({ voters, votersOutgoing, learners }: Configuration): TraceConfiguration {
  return { voters, votersOutgoing, learners };
}

/** Entries are immutable and are sent several times, so each is converted once. */
const convertedEntries = new WeakMap<Entry, TraceEntry>();

function traceEntry(entry: Entry): TraceEntry {
  const known = convertedEntries.get(entry);
  if (known !== undefined) return known;
  const { index, term, type, data } = entry;
  const configuration = type === "configuration" ? decodeConfiguration(data) : null;
  const plain = { index, term, type, digest: digestOf(data) };
  const stamp = type === "session" ? (readStamp(data)?.ledFor ?? null) : null;
  const converted = {
    ...plain,
    ...(configuration === null ? {} : { configuration: configurationIn(configuration) }),
    ...(stamp === null ? {} : { stamp }),
  };
  convertedEntries.set(entry, converted);
  return converted;
}

function traceMessage(message: Message): TraceMessage {
  switch (message.type) {
    case "AppendEntries":
      return { ...message, entries: message.entries.map(traceEntry) };
    case "HeartbeatResponse": {
      const { grantsLease: promised, ...rest } = message;
      return { ...rest, promised };
    }
    case "InstallSnapshot": {
      const { data, ...rest } = message;
      return { ...rest, length: data.length };
    }
    case "EntryStatusResponse":
      return { ...message, entry: message.entry === null ? null : traceEntry(message.entry) };
    case "ProposeRequest": {
      const { commands, entryType: _, apart: _apart, ...rest } = message;
      return { ...rest, commands: commands.map(digestOf) };
    }
    case "ProposeResponse": {
      const { counts: _, ...rest } = message;
      return rest;
    }
    case "ChangeRequest": {
      const { change: _, ...rest } = message;
      return rest;
    }
    default:
      return message;
  }
}

function traceSnapshot({
  lastIncludedIndex,
  lastIncludedTerm,
  configuration,
  configurationIndex,
}: SnapshotMetadata): TraceSnapshot {
  return { lastIncludedIndex, lastIncludedTerm, configuration: configurationIn(configuration), configurationIndex };
}

function traceBatch(node: MemberId, { ticket, hardState, logStart, entries }: PersistBatch): TraceRecord {
  return {
    type: "persist",
    node,
    ticket,
    ...hardState,
    logStart: logStart === null ? null : { ...logStart.position, keepSuffix: logStart.keepSuffix },
    entries: entries.map(traceEntry),
  };
}

/** A core that records everything it does. */
export class TracedRaft extends Raft {
  readonly #record: (record: TraceRecord) => void;

  constructor(start: RaftStart, record: (record: TraceRecord) => void) {
    super(start);
    this.#record = record;
    // The record describes the core instead of `start`, so that the model notices what the core fails to restore.
    const { id, currentTerm, votedFor, commitIndex, snapshot, logStart, lastLogIndex, recovering } = this;
    const entries = Array.from({ length: lastLogIndex - logStart.index }, (_, at) => this.entryAt(logStart.index + 1 + at));
    record({
      type: "start",
      node: id,
      currentTerm,
      votedFor,
      // The core caps the stored index at the end of its log, which would hide an index that the disk has invented.
      commitIndex: Math.max(commitIndex, start.hardState.commitIndex),
      snapshot: traceSnapshot(snapshot),
      logStart,
      entries: entries.filter((entry) => entry !== null).map(traceEntry),
      ...(recovering === null ? {} : { recovering: true }),
      ...(start.tombstone == null ? {} : { tombstone: start.tombstone }),
    });
  }

  override receive(now: Micros, from: MemberId, message: Message): void {
    this.#record({ type: "receive", node: this.id, from, message: traceMessage(message) });
    super.receive(now, from, message);
  }

  override persisted(now: Micros, ticket: number): void {
    this.#record({ type: "persisted", node: this.id, ticket });
    super.persisted(now, ticket);
  }

  override read(now: Micros, id: number): "accepted" | "notLeader" | "overloaded" {
    const outcome = super.read(now, id);
    if (outcome === "accepted") this.#record({ type: "read", node: this.id, id });
    return outcome;
  }

  override readByLease(now: Micros, id: number): Index | null {
    const index = super.readByLease(now, id);
    if (index !== null) this.#record({ type: "read", node: this.id, id });
    return index;
  }

  override snapshotTaken(now: Micros, metadata: SnapshotMetadata): void {
    this.#snapshot(metadata, false);
    super.snapshotTaken(now, metadata);
  }

  override snapshotInstalled(now: Micros, metadata: SnapshotMetadata): boolean {
    const wasInstalled = super.snapshotInstalled(now, metadata);
    if (wasInstalled) this.#snapshot(metadata, true);
    return wasInstalled;
  }

  #snapshot(metadata: SnapshotMetadata, received: boolean): void {
    this.#record({ type: "snapshot", node: this.id, ...traceSnapshot(metadata), received });
  }

  override take(): Output {
    const output = super.take();
    const node = this.id;
    for (const event of output.events) if (isTraced(event)) this.#record({ ...event, node });
    if (output.persist !== null) this.#record(traceBatch(node, output.persist));
    for (const { to, message } of output.messages) this.#record({ type: "send", node, to, message: traceMessage(message) });
    for (const entry of output.committed) this.#record({ type: "apply", node, entry: traceEntry(entry) });
    return output;
  }
}
