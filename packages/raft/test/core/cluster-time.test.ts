/** Cluster time (dissertation section 6.3): the leader stamps each session request with the time since its election. */
import { expect, test } from "vitest";
import { type Raft, readStamp } from "../../src/core/index.js";
import { becomeLeader, settle, startCore } from "./one-core.js";

const ELECTED_AT = 5_000_000;
const REQUEST = Uint8Array.of(1, 2, 3);

function leader(): Raft {
  const raft = startCore({ now: ELECTED_AT - 1_000_000 });
  becomeLeader(raft);
  return raft;
}

test("the leader timestamps every request, including those that a follower forwards", () => {
  const raft = leader();
  raft.propose(ELECTED_AT + 7, [REQUEST], "session");
  const forwarded = { type: "ProposeRequest", term: 1, requestId: 1, entryType: "session", commands: [REQUEST] } as const;
  raft.receive(ELECTED_AT + 9, "b", forwarded);
  settle(raft);
  const stamps = [2, 3].map((index) => {
    const entry = raft.entryAt(index);
    return [entry?.type, readStamp(entry?.data ?? new Uint8Array(0))];
  });
  expect(stamps).toEqual([
    ["session", { ledFor: 7, request: REQUEST }],
    ["session", { ledFor: 9, request: REQUEST }],
  ]);
});

test("a timestamp stays exact however long the leader has led", () => {
  const raft = leader();
  raft.propose(Number.MAX_SAFE_INTEGER, [REQUEST], "session");
  expect(readStamp(raft.entryAt(2)?.data ?? REQUEST)?.ledFor).toBe(Number.MAX_SAFE_INTEGER - ELECTED_AT);
});

test("a truncated or impossible timestamp is rejected", () => {
  expect([readStamp(new Uint8Array(7)), readStamp(new Uint8Array(8).fill(255))]).toEqual([null, null]);
});
