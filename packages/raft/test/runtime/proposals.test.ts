/** The outcomes of proposals. A node reports a definite outcome only if it can know it. */
import { expect, test } from "vitest";
import { URGENT_CALLER } from "../../src/runtime/api/node-call-options.js";
import { KEEP_ALIVE_CALLER, Proposal } from "../../src/runtime/group/proposals/proposal.js";
import { Proposals } from "../../src/runtime/group/proposals/proposals.js";

/** A proposal, and the outcomes that its caller received. */
function proposal(timeout = 1000): { readonly proposal: Proposal; readonly told: string[] } {
  const told: string[] = [];
  return {
    told,
    proposal: new Proposal({
      entryType: "command",
      caller: "",
      command: new Uint8Array(10),
      since: { time: 0 },
      timeout,
      settle: (error, result) =>
        told.push(error === null ? `done at ${result?.index}/${result?.term}` : `${error.code}, ${error.outcome}`),
    }),
  };
}

/** Three proposals: one queued, one forwarded to a leader, and one in the log at index 7, term 2. */
function three(): { readonly proposals: Proposals; readonly told: readonly string[][] } {
  const proposals = new Proposals();
  const [waiting, forwarded, placed] = [proposal(), proposal(), proposal()];
  for (const each of [forwarded, placed]) proposals.add(each.proposal);
  const [first, second] = proposals.takeWaiting(2, 1000);
  if (first === undefined || second === undefined) throw new Error("they do not wait");
  proposals.forwarded(1, [first], "a", "1 a");
  proposals.placed([second], 7, 2);
  proposals.add(waiting.proposal);
  return { proposals, told: [waiting.told, forwarded.told, placed.told] };
}

test("a command succeeds if it is applied at its index and term, and is not executed if another entry is applied there", () => {
  const { proposals, told } = three();
  proposals.applied(6, 2, undefined);
  expect(told).toEqual([[], [], []]);
  proposals.applied(7, 2, undefined);
  expect(told).toEqual([[], [], ["done at 7/2"]]);
  const other = three();
  other.proposals.applied(7, 3, undefined);
  expect(other.told).toEqual([[], [], ["notLeader, not-executed"]]);
});

test("when the leader is lost, forwarded commands have unknown outcomes, logged ones keep waiting, and queued ones go to the next leader", () => {
  const { proposals, told } = three();
  proposals.leaderLost("1 a", 500);
  proposals.expire(500);
  expect(told).toEqual([[], [], []]);
  // The old leader may still respond for a while. The same member in a later term counts as a new leader.
  proposals.leaderLost("2 a", 500);
  proposals.leaderLost("2 b", 700);
  expect(proposals.nextExpiry).toBe(500);
  proposals.expire(499);
  expect(told).toEqual([[], [], []]);
  proposals.expire(500);
  expect(told).toEqual([[], ["leadershipLost, unknown"], []]);
  expect(proposals.hasWaiting).toBe(true);
  expect(proposals.count).toBe(2);
});

test("a deposed leader's response still counts, but is not awaited after the connection is lost", () => {
  const answered = three();
  answered.proposals.leaderLost("2 b", 500);
  answered.proposals.placed(answered.proposals.takeForwarded(1), 8, 2);
  answered.proposals.applied(8, 2, undefined);
  expect(answered.told).toEqual([[], ["done at 8/2"], []]);
  const { proposals, told } = three();
  proposals.memberLost("c");
  expect(told).toEqual([[], [], []]);
  proposals.memberLost("a");
  expect(told).toEqual([[], ["leadershipLost, unknown"], []]);
});

test("commands that were forwarded to the current leader in its current term survive the notice of its election", () => {
  const { proposals, told } = three();
  proposals.leaderLost("1 a", 500);
  expect(told).toEqual([[], [], []]);
  expect(proposals.takeForwarded(1)).toHaveLength(1);
});

test("a command that times out is reported as not executed only if it never left this node", () => {
  const { proposals, told } = three();
  proposals.expire(999);
  expect(told).toEqual([[], [], []]);
  proposals.expire(1000);
  expect(told).toEqual([["timeout, not-executed"], ["timeout, unknown"], ["timeout, unknown"]]);
  expect([proposals.count, proposals.bytes, proposals.hasWaiting]).toEqual([0, 0, false]);
});

test("a command that a snapshot covers has an unknown outcome", () => {
  const { proposals, told } = three();
  proposals.skippedTo(6);
  expect(told).toEqual([[], [], []]);
  proposals.skippedTo(7);
  expect(told).toEqual([[], [], ["resultUnavailable, unknown"]]);
});

test.each([
  [2, "done at 5/2"],
  [3, "notLeader, not-executed"],
])("a former leader's response is in time after its index was applied in term %i", (term, expected) => {
  const proposals = new Proposals();
  const { proposal: late, told } = proposal();
  proposals.add(late);
  proposals.forwarded(1, proposals.takeWaiting(1, 1000), "a", "a 2");
  proposals.leaderLost("b 3", 500);
  proposals.applied(5, term, undefined);
  proposals.placed(proposals.takeForwarded(1), 5, 2);
  proposals.placedLate(5);
  expect(told).toEqual([expected]);
});

test("when the node stops, every caller is notified exactly once", () => {
  const { proposals, told } = three();
  proposals.settleAll("closed", "the node was closed");
  expect(told).toEqual([["closed, not-executed"], ["closed, unknown"], ["closed, unknown"]]);
  proposals.applied(7, 2, undefined);
  proposals.expire(5000);
  expect(told.flat().length).toBe(3);
  expect([proposals.count, proposals.bytes]).toEqual([0, 0]);
});

test("of two commands at one index in different terms, the applied one succeeds and the other is not executed", () => {
  const proposals = new Proposals();
  const [older, newer] = [proposal(), proposal()];
  for (const each of [older, newer]) proposals.add(each.proposal);
  proposals.takeWaiting(2, 1000);
  proposals.placed([older.proposal], 7, 2);
  proposals.placed([newer.proposal], 7, 3);
  proposals.applied(7, 3, undefined);
  expect([older.told, newer.told]).toEqual([["notLeader, not-executed"], ["done at 7/3"]]);
});

test("commands that are forwarded together have one entry type, and keep their order", () => {
  const proposals = new Proposals();
  const given = (["command", "command", "session", "command"] as const).map((entryType) =>
    Object.assign(proposal().proposal, { entryType }),
  );
  for (const each of given) proposals.add(each);
  const taken = [1, 2, 3, 4].map(() => proposals.takeWaiting(10, 1000));
  expect(taken).toEqual([[given[0], given[1]], [given[2]], [given[3]], []]);
});

test("a settled command is not requeued with the rest of its request, and is not settled twice", () => {
  const proposals = new Proposals();
  const [impatient, patient] = [proposal(500), proposal()];
  for (const each of [impatient, patient]) proposals.add(each.proposal);
  proposals.forwarded(1, proposals.takeWaiting(2, 1000), "a", "1 a");
  proposals.expire(500);
  // The recipient responds with `notLeader`, so the unsettled proposals wait for the next leader.
  proposals.requeue(proposals.takeForwarded(1));
  expect(impatient.told).toEqual(["timeout, unknown"]);
  expect(proposals.takeWaiting(2, 1000)).toEqual([patient.proposal]);
  proposals.requeue([patient.proposal]);
  proposals.settleAll("closed", "the node was closed");
  expect([impatient.told, patient.told]).toEqual([["timeout, unknown"], ["closed, not-executed"]]);
  expect([proposals.count, proposals.bytes]).toEqual([0, 0]);
});

test("proposals keep waiting for a leader that was briefly silent and still leads in the same term", () => {
  const { proposals, told } = three();
  proposals.leaderLost("1 ", 500);
  proposals.leaderLost("1 a", 600);
  proposals.expire(600);
  expect(told).toEqual([[], [], []]);
});

test("an abandoned proposal is released without waiting for its index to be applied", () => {
  const proposals = new Proposals();
  const [impatient, alsoImpatient, patient, later] = [proposal(500), proposal(500), proposal(), proposal()];
  for (const each of [impatient, alsoImpatient, patient, later]) proposals.add(each.proposal);
  proposals.takeWaiting(4, 1000);
  for (const [term, each] of [impatient, patient, alsoImpatient].entries()) proposals.placed([each.proposal], 7, term + 1);
  proposals.expire(500);
  proposals.placed([later.proposal], 7, 4);
  // Only these proposals are still tracked at this index.
  expect(patient.proposal.previous).toBe(null);
  expect(patient.proposal.next).toBe(later.proposal);
  expect(later.proposal.next).toBe(null);
  proposals.applied(7, 2, undefined);
  expect([patient.told, later.told]).toEqual([["done at 7/2"], ["notLeader, not-executed"]]);
});

test.each([
  ["an urgent command", true, URGENT_CALLER],
  ["a keep-alive", true, KEEP_ALIVE_CALLER],
  ["another caller's command", false, "other"],
])("with %s in flight, a caller that uses its whole allowance is light: %s", (_, isLight, caller) => {
  const proposals = new Proposals();
  proposals.add(Object.assign(proposal().proposal, { caller }));
  proposals.placed(proposals.takeWaiting(1, 1000), 7, 2);
  // A quarter of the limit is shared between this caller and the unnamed one.
  for (let count = 0; count < 10; count += 1) proposals.add(Object.assign(proposal().proposal, { caller: "small" }));
  expect(proposals.fairness.hasLight(80)).toBe(isLight);
});
