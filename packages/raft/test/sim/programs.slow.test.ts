/** A workload's program runs alongside each node, on the clock of that node's process. */
import { expect, test } from "vitest";
import type { CommittedEntry, StateMachine } from "../../src/index.js";
import { drawPlan, Finding, type Plan, type RunReport, runPlan, type SimulatedNode } from "../../src/sim/index.js";

const SECOND = 1_000_000;
const OF_CLIENT = Uint8Array.of(1);
const OF_PROGRAM = Uint8Array.of(2);

/** How many commands of each kind there were. */
class Counter implements StateMachine {
  counts = [0, 0, 0];

  apply(entries: readonly CommittedEntry[]): readonly Uint8Array[] {
    return entries.map(({ data: [kind = 0] }) => {
      this.counts[kind] = (this.counts[kind] ?? 0) + 1;
      return Uint8Array.of(kind);
    });
  }
  snapshot(): Iterable<Uint8Array> {
    return [new TextEncoder().encode(JSON.stringify(this.counts))];
  }
  restore(chunk: Uint8Array): void {
    this.counts = JSON.parse(new TextDecoder().decode(chunk));
  }
}

/** n0 is paused for two seconds, and n1 is killed. */
const PLAN: Plan = {
  ...drawPlan(1, { nodes: 3, stormMicros: 6 * SECOND, kinds: [], standby: 0 }),
  drift: [0, 0, 0],
  incidents: [
    { at: 2 * SECOND, kind: "pause", node: 0, lasts: 2 * SECOND },
    { at: 3 * SECOND, kind: "kill", node: 1, moment: "now", down: SECOND },
  ],
  stormEvents: 1_000_000,
};

function run(program: (node: SimulatedNode<Counter>) => void, holds: () => boolean): RunReport | Finding {
  return runPlan(PLAN, {
    name: "counter",
    stateMachine: () => new Counter(),
    operation: () => ({ f: "count", command: OF_CLIENT }),
    program,
    eventually: { what: "ten commands of programs", holds },
  });
}

test("a program starts with each process of its node, pauses with it, and proposes and reads there", () => {
  const starts: { readonly node: string; readonly times: number[] }[] = [];
  let seen = 0;
  const outcome = run(
    ({ node, clock, status, propose, query }) => {
      const times: number[] = [];
      starts.push({ node, times });
      const act = (): void => {
        times.push(clock.now());
        if (status().role === "leader") propose(OF_PROGRAM, () => undefined);
        const select = ({ counts }: Counter): number => counts[2] ?? 0;
        query("stale", select, (count) => {
          seen = Math.max(seen, count);
        });
        clock.setTimer(clock.now() + SECOND / 10, act);
      };
      act();
    },
    () => seen >= 10,
  );
  if (outcome instanceof Finding) throw outcome;
  expect(seen).toBeGreaterThanOrEqual(10);
  // At the end, all nodes lose their power once more.
  expect(starts.map(({ node }) => node).sort()).toEqual(["n0", "n0", "n1", "n1", "n1", "n2", "n2"]);
  const [first] = starts.filter(({ node }) => node === "n0");
  const gaps = first?.times.map((time, index, times) => time - (times[index - 1] ?? time)) ?? [];
  expect(gaps.filter((gap) => gap > SECOND)).toHaveLength(1);
});

test("a liveness condition that is never met is reported as a finding", () => {
  const outcome = run(
    () => undefined,
    () => false,
  );
  expect(outcome).toBeInstanceOf(Finding);
  expect((outcome as Finding).complaint).toMatch(/^this did not happen within .* s: ten commands of programs/);
});
