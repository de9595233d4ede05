/** Fair queuing of pending commands: a caller that floods a node delays only itself, and no caller starves. */
import * as fc from "fast-check";
import { describe, expect, test } from "vitest";
import { URGENT_CALLER } from "../../src/runtime/api/node-call-options.js";
import { Lanes } from "../../src/runtime/group/proposals/lanes.js";
import { Proposal } from "../../src/runtime/group/proposals/proposal.js";
import { Proposals } from "../../src/runtime/group/proposals/proposals.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import type { RaftError } from "../../src/runtime/index.js";
import { BytesDisk } from "./log/bytes-disk.js";
import { NodeHarness } from "./node-harness.js";

function proposal(caller: string, bytes = 1, entryType: Proposal["entryType"] = "command"): Proposal {
  return new Proposal({
    entryType,
    caller,
    command: new Uint8Array(bytes),
    since: { time: 0 },
    timeout: 0,
    settle: () => undefined,
  });
}

describe("per-caller queues", () => {
  test("are served round-robin, so a flooding caller delays only itself", () => {
    const lanes = new Lanes();
    for (let count = 0; count < 1000; count += 1) lanes.add(proposal("flood"));
    for (const caller of ["a", "b", "b"]) lanes.add(proposal(caller));
    expect(lanes.take(6, 1000).map(({ caller }) => caller)).toEqual(["flood", "a", "b", "flood", "b", "flood"]);
  });

  test("resume the rotation where the last batch ended, so small batches are as fair as large ones", () => {
    const lanes = new Lanes();
    for (const caller of ["a", "b", "c"]) for (let count = 0; count < 4; count += 1) lanes.add(proposal(caller));
    const served = Array.from({ length: 12 }, () => lanes.take(1, 1000)[0]?.caller);
    for (let round = 0; round < 4; round += 1)
      expect(new Set(served.slice(3 * round, 3 * round + 3))).toEqual(new Set(["a", "b", "c"]));
  });

  test("whose next command does not fit the batch go first in the next one, even if other lanes are never empty", () => {
    const lanes = new Lanes();
    for (const caller of ["flood", "other"]) for (let count = 0; count < 9; count += 1) lanes.add(proposal(caller));
    lanes.add(proposal("a", 1, "session"));
    lanes.add(proposal("b", 1, "session"));
    for (const count of [3, 4]) expect(lanes.take(count, 1000).length).toBeGreaterThan(0);
    expect([...lanes].filter(({ entryType }) => entryType === "session")).toEqual([]);
  });

  test("restore the call order when several requests are put back", () => {
    const lanes = new Lanes();
    const given = Array.from({ length: 9 }, (_, index) => proposal(index % 3 === 0 ? "a" : ""));
    for (const each of given) lanes.add(each);
    const requests = [lanes.take(3, 1000), lanes.take(3, 1000)];
    for (const request of requests) lanes.requeue(request);
    for (const caller of ["", "a"])
      expect([...lanes].filter((each) => each.caller === caller)).toEqual(given.filter((each) => each.caller === caller));
  });

  test("remove thousands of commands quickly, as when all of them time out without a leader", () => {
    const lanes = new Lanes();
    const given = Array.from({ length: 65_536 }, () => proposal(""));
    for (const each of given) lanes.add(each);
    const before = process.cpuUsage();
    for (const each of given) lanes.remove(each);
    // With a scan for each command, this takes over a minute. CPU time does not depend on the machine's load.
    expect(process.cpuUsage(before).user).toBeLessThan(5_000_000);
    expect(lanes.isEmpty).toBe(true);
  });

  test("lose nothing and keep each caller's order under any mix of take, put back and remove", async () => {
    const step = fc.oneof(
      fc.record({
        kind: fc.constant("add" as const),
        caller: fc.constantFrom("", "a", "b", "c"),
        bytes: fc.integer({ min: 0, max: 5 }),
        entryType: fc.constantFrom("command" as const, "command" as const, "session" as const),
      }),
      fc.record({
        kind: fc.constant("take" as const),
        count: fc.integer({ min: 1, max: 6 }),
        bytes: fc.integer({ min: 1, max: 12 }),
        back: fc.boolean(),
      }),
      fc.record({ kind: fc.constant("remove" as const), at: fc.nat(20) }),
    );
    await fc.assert(
      fc.property(fc.array(step, { minLength: 5, maxLength: 60 }), (steps) => {
        const lanes = new Lanes();
        let waiting: Proposal[] = [];
        for (const each of steps) {
          if (each.kind === "add") {
            const added = proposal(each.caller, each.bytes, each.entryType);
            lanes.add(added);
            waiting.push(added);
          } else if (each.kind === "remove") {
            const gone = waiting[each.at];
            if (gone === undefined) continue;
            lanes.remove(gone);
            waiting = waiting.filter((other) => other !== gone);
          } else {
            const taken = lanes.take(each.count, each.bytes);
            expect(taken.length > 0).toBe(waiting.length > 0);
            expect(taken.length).toBeLessThanOrEqual(each.count);
            expect(new Set(taken.map(({ entryType }) => entryType)).size).toBeLessThanOrEqual(1);
            const bytes = taken.reduce((sum, { command }) => sum + command.length, 0);
            if (taken.length > 1) expect(bytes).toBeLessThanOrEqual(each.bytes);
            // The first command of each lane, in lane order.
            for (const caller of ["", "a", "b", "c"]) {
              const mine = taken.filter((other) => other.caller === caller);
              expect(waiting.filter((other) => other.caller === caller).slice(0, mine.length)).toEqual(mine);
            }
            if (each.back) lanes.requeue(taken);
            else waiting = waiting.filter((other) => !taken.includes(other));
          }
          expect(lanes.isEmpty).toBe(waiting.length === 0);
          expect(new Set(lanes)).toEqual(new Set(waiting));
        }
      }),
      { numRuns: 300, seed: 3 },
    );
  });
});

test("a batch that starts with an urgent command takes no light caller's entry of another type", () => {
  const proposals = new Proposals();
  for (const each of [proposal("session 1", 1, "session"), proposal(URGENT_CALLER), proposal("a")]) proposals.add(each);
  expect(proposals.fairness.takeLight(10, 1000).map(({ caller }) => caller)).toEqual([URGENT_CALLER, "a"]);
});

describe("a caller's share of the pending limit", () => {
  function submit(harness: NodeHarness, caller: string, bytes = 1): string {
    let reported = "waits";
    const note = (error: RaftError | null): void => {
      reported = error === null ? "done" : `${error.code}, ${error.outcome}`;
    };
    submitProposal(harness.host, new Uint8Array(bytes), undefined, note, caller);
    return reported;
  }

  test("equals the capacity that is left for all other callers, in commands and in bytes", () => {
    // There is no leader, so every command waits.
    const harness = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { maxPendingProposals: 16, maxPendingBytes: 1000 });
    const reported = Array.from({ length: 20 }, () => submit(harness, "flood"));
    expect(reported.filter((each) => each === "waits").length).toBe(9);
    expect(reported.at(-1)).toBe("overloaded, not-executed");
    for (const caller of ["a", "b", "c"]) expect(submit(harness, caller), caller).toBe("waits");
    expect(submit(harness, "flood")).toBe("overloaded, not-executed");
    harness.close();
    const bytes = new NodeHarness(new BytesDisk(), ["a", "b", "c"], { maxPendingBytes: 1000 });
    expect([submit(bytes, "flood", 400), submit(bytes, "flood", 200), submit(bytes, "flood", 1)]).toEqual([
      "waits",
      "waits",
      "overloaded, not-executed",
    ]);
    expect(submit(bytes, "a", 300)).toBe("waits");
    bytes.close();
  });

  test("is released when its commands settle, and an unnamed caller may use the whole limit", () => {
    const harness = new NodeHarness(new BytesDisk(), ["a"], { maxPendingProposals: 4 });
    for (let round = 0; round < 3; round += 1) {
      for (let count = 0; count < 3; count += 1) expect(submit(harness, "x"), `${round}`).toBe("waits");
      expect(submit(harness, "x")).toBe("overloaded, not-executed");
      harness.lead();
      harness.clock.run();
    }
    harness.close();
    const unnamed = new NodeHarness(new BytesDisk(), ["a", "b"], { maxPendingProposals: 4 });
    expect(Array.from({ length: 5 }, () => submit(unnamed, ""))).toEqual([
      "waits",
      "waits",
      "waits",
      "waits",
      "overloaded, not-executed",
    ]);
    expect(submit(unnamed, "x".repeat(257))).toBe("invalidArgument, not-executed");
    unnamed.close();
  });
});
