/**
 * Request IDs are never reused, even after a restart. A leader may respond late to a request from a node's previous process, for
 * example if the restarted node itself confirms the heartbeat round. If the new process reused the ID, it would accept that
 * response with its older read index, and serve a stale read.
 */
import { expect, test } from "vitest";
import { drawPlan, Finding, type Observer, registers, runPlan } from "../../src/sim/index.js";

/** What one member requested, by type of message. */
interface Asked {
  readonly numbers: Set<number>;
  start: number;
}

test("no request ID is reused across the restarts of a member", () => {
  const repeated: string[] = [];
  const overRestarts = { ReadIndexRequest: 0, ProposeRequest: 0 };
  for (let seed = 1; seed <= 6; seed += 1) {
    const starts = new Map<string, number>();
    const asked = new Map<string, Asked>();
    const watch: Observer = {
      started: (_name, { id }) => void starts.set(id, (starts.get(id) ?? 0) + 1),
      sent(_from, _to, message, raft) {
        if (raft === null || (message.type !== "ReadIndexRequest" && message.type !== "ProposeRequest")) return;
        const { type, requestId } = message;
        const start = starts.get(raft.id) ?? 0;
        const before = asked.get(`${raft.id} ${type}`) ?? { numbers: new Set(), start };
        if (before.numbers.has(requestId)) repeated.push(`seed ${seed}: ${raft.id} after ${start} starts: ${type} ${requestId}`);
        if (before.start < start) overRestarts[type] += 1;
        before.numbers.add(requestId);
        before.start = start;
        asked.set(`${raft.id} ${type}`, before);
      },
    };
    const outcome = runPlan(drawPlan(seed), registers, [watch]);
    if (outcome instanceof Finding) throw outcome;
  }
  expect(repeated).toEqual([]);
  expect(overRestarts.ReadIndexRequest).toBeGreaterThan(3);
  expect(overRestarts.ProposeRequest).toBeGreaterThan(3);
});
