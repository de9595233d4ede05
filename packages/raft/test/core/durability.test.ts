/** How the core tracks durability (rule: sync before you speak). Completions arrive in order, and duplicates are ignored. */
import { expect, test } from "vitest";
import { append, command, snapshotAt, startCore } from "./one-core.js";

test("duplicate, late and unknown persistence acknowledgements are ignored", () => {
  const raft = startCore();
  const heartbeat = (term: number) => ({ type: "Heartbeat", term, leaderCommit: 0, readRound: 0, leases: false }) as const;
  raft.receive(0, "b", heartbeat(1));
  expect(raft.take().persist?.ticket).toBe(1);
  raft.receive(0, "b", heartbeat(2));
  expect(raft.take().persist?.ticket).toBe(2);
  raft.persisted(0, 9);
  expect(raft.take().messages).toEqual([]);
  raft.persisted(0, 2);
  // The response in term 1 is dropped: nobody waits for it.
  expect(raft.take().messages.map(({ message }) => message.term)).toEqual([2]);
  raft.persisted(0, 1);
  raft.receive(0, "b", heartbeat(2));
  expect(raft.take().messages.map(({ message }) => message.type)).toEqual(["HeartbeatResponse"]);
});

test("a batch cannot be reported as durable before it has been taken", () => {
  const raft = startCore();
  raft.receive(0, "b", append(1, [0, 0], [command(1, 1)]));
  raft.persisted(0, 1);
  expect([raft.durableIndex, raft.take().messages]).toEqual([0, []]);
});

test("a log that was reset at startup is reset on disk too, and its start is durable only with that batch", () => {
  const position = { index: 3, term: 1 };
  const hardState = { currentTerm: 1, votedFor: null, commitIndex: 0 };
  const raft = startCore({ hardState, snapshot: snapshotAt(3, 1), logStart: position, logReset: true });
  expect(raft.isLogStartDurable).toBe(false);
  expect(raft.take().persist).toMatchObject({ ticket: 1, logStart: { position, keepSuffix: false } });
  raft.receive(0, "b", append(1, [3, 1], [command(4, 1)]));
  expect([raft.take().persist?.ticket, raft.isLogStartDurable]).toEqual([2, false]);
  raft.persisted(0, 1);
  expect(raft.isLogStartDurable).toBe(true);
});

test("a request to rewrite the log is not weakened by a later one", () => {
  const hardState = { currentTerm: 1, votedFor: null, commitIndex: 0 };
  const raft = startCore({ hardState, snapshot: snapshotAt(3, 1), logStart: { index: 3, term: 1 }, entries: [command(4, 1)] });
  for (const upTo of [4, 1]) raft.rewriteLog(0, upTo);
  expect([raft.hasWork, raft.take().persist?.entries]).toEqual([true, [command(4, 1)]]);
});
