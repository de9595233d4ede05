/** A node replays classic commands in slices of time, so that many slow ones cannot delay its heartbeats. The clock is virtual. */
import { expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import type { Batch, MachineLeader } from "../../src/runtime/api/executor.js";
import { submitProposal } from "../../src/runtime/group/requests.js";
import { VirtualNodes } from "../runtime/virtual-nodes.js";

/** Returns the largest number of commands that ran in one turn of the event loop. */
function mostInOneTurn(count: number, micros: number): number {
  let [ran, ranBefore, most] = [0, 0, 0];
  const machine = defineMachine({
    version: 1,
    initial: {},
    commands: {
      work: () => {
        ran += 1;
      },
    },
  });
  // Its leader logs the commands unchanged.
  const replaying = () => {
    const instance = machine();
    const entries: Uint8Array[] = [];
    const batch: Batch = {
      own: [],
      commands: "execute",
      hasSlots: false,
      add: (each) => entries.push(each as Uint8Array),
      take: () => ({ entries: entries.splice(0), counts: [] }),
      slice: (step) => void step(),
    };
    const leader: MachineLeader = {
      versionFailure: () => null,
      idleMs: () => Infinity,
      mayRunAhead: () => false,
      begin: () => batch,
      waitingFor: () => [],
      warnings: () => [],
    };
    return Object.assign(instance, { lead: () => leader });
  };
  const cluster = new VirtualNodes(["a"], { stateMachine: replaying as never });
  const { clock, host } = cluster.node(cluster.lead());
  const now = clock.now.bind(clock);
  clock.now = () => now() + ran * micros;
  clock.afterRun = () => {
    most = Math.max(most, ran - ranBefore);
    ranBefore = ran;
  };
  const errors: unknown[] = [];
  for (let call = 0; call < count; call += 1)
    submitProposal(host, machine.prepare("work").command, 60_000, (error) => errors.push(error));
  cluster.until("the calls have ended", () => errors.length === count);
  expect([ran, ...new Set(errors)]).toEqual([count, null]);
  return most;
}

test("slow commands yield after every slice", () => {
  // The turn that starts a batch runs two slices.
  expect(mostInOneTurn(150, 20_000)).toBe(2);
  expect(mostInOneTurn(150, 1000)).toBe(20);
});

test("cheap commands share a slice", () => {
  expect(mostInOneTurn(50, 1)).toBe(50);
});
