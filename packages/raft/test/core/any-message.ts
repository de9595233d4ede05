/** Generates messages of every type, with arbitrary values. */
import * as fc from "fast-check";
import type { Entry, Message } from "../../src/core/index.js";

const number = fc.oneof(fc.nat(300), fc.nat({ max: Number.MAX_SAFE_INTEGER - 2_000_000 }));
const bytes = fc.uint8Array({ maxLength: 60 });
const flag = fc.boolean();
const term = number;
const content = fc.record({
  length: fc.integer({ min: 1, max: Number.MAX_SAFE_INTEGER }),
  hash: fc
    .uint8Array({ minLength: 16, maxLength: 16 })
    .map((hash) => [...hash].map((byte) => byte.toString(16).padStart(2, "0")).join("")),
});

const entriesAfter = (prevLogIndex: number): fc.Arbitrary<Entry[]> =>
  fc
    .array(
      fc.record({
        term,
        type: fc.constantFrom("noop" as const, "command" as const, "configuration" as const, "session" as const),
        data: bytes,
      }),
      { maxLength: 8 },
    )
    .map((list) => list.map((entry, position) => ({ index: prevLogIndex + 1 + position, ...entry })));

const ids = fc.subarray(["a", "b", "d"]);
const records = ids.map((list) => list.map((id) => ({ id, name: id, address: `${id}:1` })));
const change = fc.oneof(
  fc.record({ kind: fc.constant("members"), add: records, addLearners: records, promote: ids, demote: ids, remove: ids }),
  fc.constantFrom(
    { kind: "cancel" },
    { kind: "identify", from: "c", to: "d", name: "d" },
    { kind: "readdress", id: "c", address: "c:2" },
    { kind: "leases", on: true },
  ),
);

export const message: fc.Arbitrary<Message> = fc.oneof(
  fc.record({
    type: fc.constant("RequestPreVote" as const),
    term,
    proposedTerm: number,
    lastLogIndex: number,
    lastLogTerm: number,
  }),
  fc.record({ type: fc.constant("RequestPreVoteResponse" as const), term, proposedTerm: number, voteGranted: flag }),
  fc.record({
    type: fc.constant("RequestVote" as const),
    term,
    lastLogIndex: number,
    lastLogTerm: number,
    leadershipTransfer: flag,
  }),
  fc.record({ type: fc.constant("RequestVoteResponse" as const), term, voteGranted: flag }),
  number.chain((prevLogIndex) =>
    fc.record({
      type: fc.constant("AppendEntries" as const),
      term,
      prevLogIndex: fc.constant(prevLogIndex),
      prevLogTerm: number,
      entries: entriesAfter(prevLogIndex),
      leaderCommit: number,
      leases: fc.boolean(),
    }),
  ),
  fc.record({
    type: fc.constant("AppendEntriesResponse" as const),
    term,
    success: flag,
    prevLogIndex: number,
    matchIndex: number,
    hintIndex: number,
    hintTerm: number,
  }),
  fc.record({ type: fc.constant("Heartbeat" as const), term, leaderCommit: number, readRound: number, leases: fc.boolean() }),
  fc.record({ type: fc.constant("HeartbeatResponse" as const), term, readRound: number, grantsLease: fc.constant(true) }),
  fc.record({
    type: fc.constant("InstallSnapshot" as const),
    term,
    lastIncludedIndex: number,
    lastIncludedTerm: number,
    content: fc.option(content),
    offset: number,
    data: bytes,
    done: flag,
  }),
  fc.record({
    type: fc.constant("InstallSnapshotResponse" as const),
    term,
    lastIncludedIndex: number,
    lastIncludedTerm: number,
    offset: number,
    status: fc.constantFrom("continue" as const, "installed" as const, "rejected" as const),
  }),
  fc.record({ type: fc.constant("ReadIndexRequest" as const), term, requestId: number }),
  fc.record({ type: fc.constant("ReadIndexResponse" as const), term, requestId: number, readIndex: fc.option(number) }),
  fc.record({
    type: fc.constant("ProposeRequest" as const),
    term,
    requestId: number,
    entryType: fc.constantFrom("command" as const, "session" as const),
    commands: fc.array(bytes, { maxLength: 6 }),
  }),
  fc.record({ type: fc.constant("Quiesce"), term, lastLogIndex: number, lastLogTerm: number }),
  fc.record({ type: fc.constant("ChangeRequest"), term, requestId: number, change, expectedIndex: fc.option(number) }),
  fc.record({
    type: fc.constant("ChangeResponse"),
    term,
    requestId: number,
    index: number,
    entryTerm: number,
    refusal: fc.constantFrom(null, "changePending"),
  }),
  fc.record({ type: fc.constant("TimeoutNow" as const), term }),
  fc.record({
    type: fc.constant("TransferRequest" as const),
    term,
    requestId: number,
    target: fc.option(fc.constantFrom("a#0000000000000001", "node-2#ffffffffffffffff")),
  }),
  fc.record({
    type: fc.constant("TransferResponse" as const),
    term,
    requestId: number,
    refusal: fc.constantFrom("failed" as const, "notLeader" as const, "noTarget" as const, "self" as const),
  }),
  fc.record({
    type: fc.constant("ProposeResponse" as const),
    term,
    requestId: number,
    firstIndex: number,
    entryTerm: number,
    refusal: fc.constantFrom(null, "notLeader" as const, "overloaded" as const, "tooLarge" as const, "transferring" as const),
  }),
  fc.record({
    type: fc.constant("EntryStatusRequest" as const),
    term,
    requestId: number,
    durableIndex: number,
    index: number,
    entryTerm: number,
  }),
  fc
    .record({
      term,
      requestId: number,
      index: number,
      entryTerm: number,
      status: fc.constantFrom("have" as const, "dontHave" as const, "haveFaulty" as const),
      leading: fc.boolean(),
      lastLogIndex: number,
      content: fc.option(
        fc.record({ type: fc.constantFrom("noop" as const, "command" as const, "configuration" as const), data: bytes }),
      ),
    })
    .map(({ content, ...rest }) => ({
      type: "EntryStatusResponse" as const,
      ...rest,
      entry: content === null ? null : { index: rest.index, term: rest.entryTerm, ...content },
    })),
);
