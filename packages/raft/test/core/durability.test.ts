/** How the core tracks durability (rule: sync before you speak). Completions arrive in order, and duplicates are ignored. */
import { expect, test } from "vitest";
import { startCore } from "./one-core.js";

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
