/**
 * Drives a single core, for rules that golden scripts cannot reach. Its messages are not delivered, and its writes are durable at
 * once.
 */
import {
  type AppendEntriesResponse,
  type Configuration,
  type Entry,
  encodeConfiguration,
  type Message,
  type Output,
  Raft,
  type RaftStart,
  type SnapshotMetadata,
} from "../../src/core/index.js";
import { EMPTY_BYTES } from "../../src/core/types.js";
import { configurationOf } from "./golden-cluster.js";

export const ABC: Configuration = configurationOf(["a", "b", "c"]);

export function command(index: number, term: number, data = `${index}`): Entry {
  return { index, term, type: "command", data: Uint8Array.from(data, (letter) => letter.charCodeAt(0)) };
}

export function configurationEntry(index: number, term: number, voters: readonly string[]): Entry {
  return { index, term, type: "configuration", data: encodeConfiguration(configurationOf(voters)) };
}

export function noop(index: number, term: number): Entry {
  return { index, term, type: "noop", data: EMPTY_BYTES };
}

export function snapshotAt(lastIncludedIndex: number, lastIncludedTerm: number, configuration = ABC): SnapshotMetadata {
  return { lastIncludedIndex, lastIncludedTerm, configuration, configurationIndex: 0 };
}

/** Starts a core with an empty state. Its ID is `a` by default. */
export function startCore(start: Partial<RaftStart> = {}): Raft {
  return new Raft({
    id: "a",
    random: () => 0,
    now: 0,
    hardState: { currentTerm: 0, votedFor: null, commitIndex: 0 },
    snapshot: snapshotAt(0, 0),
    logStart: { index: 0, term: 0 },
    entries: [],
    ...start,
  });
}

/** Drains the core's output. Every batch is durable at once, and every entry is applied unless `applies` is false. */
export function settle(raft: Raft, applies = true): readonly Output[] {
  const outputs: Output[] = [];
  do {
    const output = raft.take();
    outputs.push(output);
    if (output.persist !== null) raft.persisted(0, output.persist.ticket);
    const last = output.committed.at(-1);
    if (applies && last !== undefined) raft.applied(0, last.index);
  } while (raft.hasOutput);
  return outputs;
}

/** Delivers a message, and returns the resulting output. */
export function hears(raft: Raft, from: string, message: Message): readonly Output[] {
  raft.receive(0, from, message);
  return settle(raft);
}

/** The names of the violated invariants. */
export function broken(outputs: readonly Output[]): readonly string[] {
  return outputs.flatMap(({ events }) =>
    events.flatMap((event) => (event.type === "invariantViolated" ? [event.invariant] : [])),
  );
}

/** Wins the election of the next term with these votes. */
export function becomeLeader(raft: Raft, voters: readonly string[] = ["b"]): void {
  raft.advance(raft.take().deadline ?? 0);
  settle(raft);
  const proposedTerm = raft.currentTerm + 1;
  for (const from of voters)
    if (raft.role === "preCandidate")
      hears(raft, from, { type: "RequestPreVoteResponse", term: raft.currentTerm, proposedTerm, voteGranted: true });
  for (const from of voters)
    if (raft.role === "candidate") hears(raft, from, { type: "RequestVoteResponse", term: raft.currentTerm, voteGranted: true });
  if (raft.role !== "leader") throw new Error(`${raft.id} was not elected: it is a ${raft.role}`);
}

/** The core's role, term and log positions. */
export function standing(raft: Raft): {
  readonly role: string;
  readonly currentTerm: number;
  readonly commitIndex: number;
  readonly lastApplied: number;
  readonly last: readonly [number, number];
} {
  const { role, currentTerm, commitIndex, lastApplied, lastLogIndex, lastLogTerm } = raft;
  return { role, currentTerm, commitIndex, lastApplied, last: [lastLogIndex, lastLogTerm] };
}

export function messagesOf(outputs: readonly Output[]): readonly Message[] {
  return outputs.flatMap(({ messages }) => messages.map(({ message }) => message));
}

export function heartbeat(term: number, leaderCommit = 0, leases = false): Message {
  return { type: "Heartbeat", term, leaderCommit, readRound: 0, leases };
}

export function append(
  term: number,
  [prevLogIndex, prevLogTerm]: readonly [number, number],
  entries: readonly Entry[],
  leaderCommit = 0,
) {
  return { type: "AppendEntries", term, prevLogIndex, prevLogTerm, entries, leaderCommit, leases: false } as const;
}

export function acknowledged(term: number, matchIndex: number): AppendEntriesResponse {
  return { type: "AppendEntriesResponse", term, success: true, prevLogIndex: 0, matchIndex, hintIndex: 0, hintTerm: 0 };
}

/** Starts a leader that is elected at 1 s, and whose whole log `followers` have acknowledged. */
export function startLeader(start: Partial<RaftStart> = {}, followers: readonly string[] = ["b", "c"]): Raft {
  const raft = startCore(start);
  becomeLeader(raft, raft.configuration.voters);
  for (const from of followers) hears(raft, from, acknowledged(raft.currentTerm, raft.lastLogIndex));
  return raft;
}

/** Starts a follower of `b` in term 1. */
export function startFollower(start: Partial<RaftStart> = {}): Raft {
  const raft = startCore(start);
  hears(raft, "b", heartbeat(1));
  return raft;
}
