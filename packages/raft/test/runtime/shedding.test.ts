/** Which waiting commands are shed, at 100 commands per second and a timeout of 5 s. */
import { expect, test } from "vitest";
import { URGENT_CALLER } from "../../src/runtime/api/node-call-options.js";
import { chooseShed, detectOverload } from "../../src/runtime/group/admission/shedding.js";
import { KEEP_ALIVE_CALLER, Proposal } from "../../src/runtime/group/proposals/proposal.js";
import { Proposals } from "../../src/runtime/group/proposals/proposals.js";
import type { RaftError } from "../../src/runtime/index.js";

const PACE = 10_000;

type Waiting = readonly [count: number, waitedSeconds: number, caller?: string, timeoutSeconds?: number];

/** A command that has just arrived, and could use the capacity that shedding frees. */
const NEW: Waiting = [1, 0];

function queueOf(...groups: Waiting[]) {
  const proposals = new Proposals();
  const errors: (RaftError | null)[] = [];
  for (const [count, waited, caller = "", timeout = 5] of groups)
    for (let each = 0; each < count; each += 1)
      proposals.add(
        new Proposal({
          entryType: "command",
          caller,
          command: Uint8Array.of(1),
          since: { time: -waited * 1e6 },
          timeout: timeout * 1e6,
          settle: (error) => errors.push(error),
        }),
      );
  const shed = (ledSeconds = 60): number => {
    const load = { inFlight: 0, microsPerCommand: PACE, commitWait: 0, leaderKnownFor: ledSeconds * 1e6, now: 0 };
    const finding = detectOverload(proposals, load);
    if (finding.is === "certain") proposals.overload.recordMiss(finding.missedTimeout);
    const chosen = chooseShed(proposals, PACE, 0, 0);
    proposals.shed(chosen);
    return chosen.length;
  };
  return { proposals, errors, shed };
}

test("a shed command is reported as not executed, and can no longer be sent", () => {
  const { proposals, errors, shed } = queueOf([1, 4.5], [1000, 0]);
  shed();
  expect(errors).toMatchObject([{ code: "timeout", outcome: "not-executed", reason: "shed" }]);
  expect(proposals.takeWaiting(2000, 2000)).toHaveLength(1000);
});

test("a command that was forwarded is never shed", () => {
  const { proposals, shed } = queueOf([999, 4.5], NEW);
  const sent = proposals.takeWaiting(10, 10);
  proposals.forwarded(1, sent, "leader", "1 leader");
  expect(shed()).toBe(950);
  expect(sent.map(({ state }) => state)).not.toContain("settled");
  expect(() => proposals.shed(sent)).toThrow("has not left this node");
});

test("nothing is shed from a backlog that fits the timeout", () => {
  expect(queueOf([400, 4.5], NEW).shed()).toBe(0);
});

test("nothing is shed from a burst unless a younger command is waiting", () => {
  const { proposals, shed } = queueOf([1000, 4.5], [1, 0, URGENT_CALLER]);
  expect(shed()).toBe(0);
  proposals.overload.recordMiss(5e6);
  expect(shed()).toBe(0);
});

test("a modest caller is not shed for the backlog of another", () => {
  expect(queueOf([10, 4.5, "modest"], [1000, 0]).shed()).toBe(0);
});

test.each([URGENT_CALLER, KEEP_ALIVE_CALLER])("%s is never shed", (caller) => {
  expect(queueOf([1000, 4.5, caller], NEW).shed()).toBe(0);
});

test("shedding starts at three quarters of the timeout, and then leaves what fits into the remaining time", () => {
  expect(queueOf([699, 3.7], NEW).shed()).toBe(0);
  expect(queueOf([1, 3.8], [698, 1.25], NEW).shed()).toBe(700 - 375);
});

test("the failures of impatient callers do not affect patient ones", () => {
  expect(queueOf([400, 3], [1, 0.9, "", 1], NEW).shed()).toBe(1);
});

test("a command is not shed for the patient ones behind it", () => {
  expect(queueOf([100, 4], [2000, 4, "", 60]).shed()).toBe(0);
});

test("the age of a patient command does not count against later ones", () => {
  expect(queueOf([100, 5, "", 30], [2000, 1.5], NEW).shed()).toBe(0);
});

test("time without a leader does not start the shedding", () => {
  expect(queueOf([2000, 4], NEW).shed(0.2)).toBe(0);
});

test("an overload ends with the last pending command", () => {
  const proposals = new Proposals();
  proposals.overload.recordMiss(5e6);
  proposals.add(
    new Proposal({
      entryType: "command",
      caller: "",
      command: Uint8Array.of(1),
      since: { time: 0 },
      timeout: 5e6,
      settle: () => undefined,
    }),
  );
  expect(proposals.overload.isActive).toBe(false);
});
