/** Which waiting commands are shed, at 100 commands per second, a latency of 1 s and a timeout of 5 s. */
import { expect, test } from "vitest";
import { URGENT_CALLER } from "../../src/runtime/api/node-call-options.js";
import { createProposal, KEEP_ALIVE_CALLER } from "../../src/runtime/group/proposals/proposal.js";
import { Proposals } from "../../src/runtime/group/proposals/proposals.js";
import { chooseShed } from "../../src/runtime/group/proposals/shedding.js";
import type { RaftError } from "../../src/runtime/index.js";

const PACE = { minLatency: 1e6, maxLatency: 1e6, microsPerCommand: 10_000, microsPerByte: 10_000 };

type Waiting = readonly [count: number, waitedSeconds: number, caller?: string];

function queueOf(...groups: Waiting[]) {
  const proposals = new Proposals();
  const errors: (RaftError | null)[] = [];
  for (const [count, waited, caller = ""] of groups)
    for (let each = 0; each < count; each += 1)
      proposals.add(
        createProposal("command", caller, Uint8Array.of(1), { time: -waited * 1e6 }, 5e6, (error) => errors.push(error)),
      );
  const shed = (pace = PACE): number => {
    const chosen = chooseShed(proposals, pace, 0);
    proposals.shed(chosen, 0);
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
  const { proposals, shed } = queueOf([1000, 4.5]);
  const sent = proposals.takeWaiting(10, 10);
  proposals.forwarded(1, sent, "leader", "1 leader", 0);
  expect(shed()).toBe(990);
  expect(() => proposals.shed(sent, 0)).toThrow("has not left this node");
});

test("nothing is shed from a backlog that fits the timeout, by number or by size", () => {
  expect(queueOf([400, 4.5]).shed()).toBe(0);
  expect(queueOf([1000, 4.5]).shed({ ...PACE, microsPerByte: 1 })).toBe(0);
});

test("a modest caller is not shed for the backlog of another", () => {
  expect(queueOf([10, 4.5, "modest"], [1000, 0]).shed()).toBe(0);
});

test.each([URGENT_CALLER, KEEP_ALIVE_CALLER])("%s is never shed", (caller) => {
  expect(queueOf([1000, 4.5, caller]).shed()).toBe(0);
});

test("a margin applies once calls fail, but only if newer commands can use the capacity", () => {
  const flood = queueOf([1, 4.5], [1000, 3], [100, 0]);
  expect([flood.shed(), flood.shed()]).toEqual([1, 1000]);
  const burst = queueOf([1, 4.5], [1000, 3]);
  expect([burst.shed(), burst.shed()]).toEqual([1, 0]);
});
