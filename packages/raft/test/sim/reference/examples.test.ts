/** Hand-written examples: what Raft allows although it looks wrong, and what it forbids although it looks right. */
import { describe, expect, it } from "vitest";
import { HandTrace, voters } from "./hand-trace.js";
import { around, check } from "./traces.js";

const FIVE = ["a", "b", "c", "d", "e"] as const;

function expectAccepted({ records }: HandTrace): void {
  const { refusal, position } = check(records);
  expect(refusal, around(records, position)).toBeNull();
}

/** The last record must be the first that is refused. */
function expectRefused({ records }: HandTrace, rule: string): void {
  const { refusal, position } = check(records);
  expect(refusal, around(records, position)).toMatch(new RegExp(`^${rule}: `));
  expect(position, refusal ?? "").toBe(records.length - 1);
}

describe("figure 8 of the paper", () => {
  /** a leaves an entry of term 1 on b alone; e has another one in term 2; a replicates its old one to b and c in term 3. */
  function upToC(): HandTrace {
    const trace = new HandTrace(voters(...FIVE), FIVE);
    trace.elect("a", ["b", "c"]);
    for (const id of ["b", "c", "d", "e"]) trace.replicate("a", id);
    trace.commit("a", 1);
    trace.append("a", "command");
    trace.replicate("a", "b");
    trace.stop("a");
    trace.campaign("e");
    for (const id of ["c", "d"]) trace.ask("e", id);
    for (const id of ["c", "d"]) trace.hearVote("e", id);
    trace.lead("e");
    trace.stop("e");
    trace.start("a");
    trace.campaign("a");
    trace.elect("a", ["b", "c"]);
    for (const id of ["b", "c"]) trace.replicate("a", id, 2);
    return trace;
  }

  it("does not commit the old entry, although a majority has it", () => {
    const trace = upToC();
    trace.commit("a", 2);
    const { refusal } = check(trace.records);
    expect(refusal).toMatch(/^commitOwnTerm: a is leader of term 3 and commits 2\/1/);
  });

  it("lets a later leader replace the old entry (d)", () => {
    const trace = upToC();
    trace.stop("a");
    trace.start("e");
    trace.campaign("e");
    trace.elect("e", ["c", "d"]);
    for (const id of ["b", "c", "d"]) trace.replicate("e", id);
    trace.commit("e", 3);
    expectAccepted(trace);
  });

  it("commits the old entry with one of the current term, after which no node without it is elected (e)", () => {
    const trace = upToC();
    for (const id of ["b", "c"]) trace.replicate("a", id);
    trace.commit("a", 3);
    expectAccepted(trace);
    trace.stop("a");
    trace.start("e");
    trace.campaign("e");
    trace.campaign("e");
    expectAccepted(trace);
    trace.ask("e", "c");
    const { refusal } = check(trace.records);
    expect(refusal).toMatch(/^upToDate: c, whose log ends at 3\/3, votes for e/);
  });
});

describe("an old leader", () => {
  it("may learn of its election after a later term has a leader, but commits nothing then", () => {
    const trace = new HandTrace(voters(...FIVE), FIVE);
    trace.campaign("a");
    for (const id of ["b", "c"]) trace.ask("a", id);
    trace.campaign("d");
    trace.elect("d", ["b", "e"]);
    for (const id of ["b", "e"]) trace.replicate("d", id);
    trace.commit("d", 1);
    for (const id of ["b", "c"]) trace.hearVote("a", id);
    trace.lead("a");
    expectAccepted(trace);
    trace.add({ type: "commitAdvanced", node: "a", commitIndex: 1, term: 1 });
    expectRefused(trace, "commitQuorum");
  });

  it("may commit what a majority acknowledged, if the leader elected later has it", () => {
    const trace = new HandTrace(voters(...FIVE), FIVE);
    trace.elect("a", ["b", "c"]);
    const late = ["b", "c"].map((id) => {
      const { ticket, acknowledgement } = trace.offer("a", id);
      trace.add({ type: "persisted", node: id, ticket }, { type: "send", node: id, to: "a", message: acknowledgement });
      return { id, acknowledgement };
    });
    trace.elect("b", ["d", "e"]);
    for (const { id, acknowledgement } of late) trace.add({ type: "receive", node: "a", from: id, message: acknowledgement });
    trace.commit("a", 1);
    expectAccepted(trace);
  });
});

describe("entries that are truncated and appended again", () => {
  /** c is writing 2/1 to its disk, loses it to a leader of term 2, and gets the same 2/1 again from one of term 3. */
  function again(): { readonly trace: HandTrace; readonly tickets: readonly number[] } {
    const trace = new HandTrace(voters(...FIVE), FIVE);
    trace.elect("a", ["b", "c"]);
    for (const id of ["b", "c", "d", "e"]) trace.replicate("a", id);
    trace.append("a", "command");
    const first = trace.offer("a", "c").ticket;
    trace.elect("d", ["b", "e"]);
    const second = trace.offer("d", "c").ticket;
    trace.campaign("a");
    trace.elect("a", ["b", "e"]);
    return { trace, tickets: [first, second] };
  }

  it("are not durable because of the first write", () => {
    const { trace, tickets } = again();
    const [first = 0] = tickets;
    trace.offer("a", "c");
    trace.add({ type: "persisted", node: "c", ticket: first });
    expectAccepted(trace);
    trace.add({ type: "entriesDurable", node: "c", durableIndex: 2 });
    expectRefused(trace, "durableInOrder");
  });
});

describe("a read", () => {
  it("needs no heartbeat round while the leader alone is a quorum, but does once a second voter is in the log", () => {
    const trace = new HandTrace(voters("a"), ["a"], ["b"]);
    trace.elect("a", []);
    trace.commit("a", 1);
    trace.add({ type: "read", node: "a", id: 1 }, { type: "readConfirmed", node: "a", id: 1, readIndex: 1, lease: false });
    trace.append("a", "configuration", voters("a", "b"));
    expectAccepted(trace);
    trace.add({ type: "read", node: "a", id: 2 }, { type: "readConfirmed", node: "a", id: 2, readIndex: 1, lease: false });
    expectRefused(trace, "readRound");
  });
});

describe("a member whose disk is lost", () => {
  it("may not restart under its old ID, and does not block commits", () => {
    const trace = new HandTrace(voters("a", "b", "c"), ["a", "b", "c"]);
    trace.elect("a", ["b"]);
    trace.add({ type: "stop", node: "c", forGood: true });
    trace.replicate("a", "b");
    trace.commit("a", 1);
    expectAccepted(trace);
    trace.start("c");
    expectRefused(trace, "onlyWhileRunning");
  });
});
