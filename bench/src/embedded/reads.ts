/**
 * Reads of an embedded node: some begin in one turn of the event loop, as they do in a program that serves many at once, and
 * the next ones when all have their answers. What their consistency costs is counted in rounds of heartbeats.
 */
import type { RaftNode } from "@quorate/raft";
import { cpuSecondsOf } from "../process-cpu.js";
import { Histogram } from "../statistics.js";
import type { ReadOrder, ReadResult } from "./messages.js";

export async function runReads(node: RaftNode, order: ReadOrder): Promise<ReadResult> {
  const { consistency, together, pids } = order;
  await readFor(node, order, order.warmUpMs);
  const rounds = countRounds(node);
  const cpuBefore = pids.map(cpuSecondsOf);
  const { latencies, seconds } = await readFor(node, order, order.measureMs);
  const cpu = pids.map((pid, index) => cpuSecondsOf(pid) - (cpuBefore[index] ?? 0));
  const reads = latencies.count;
  return {
    consistency,
    together,
    reads,
    readsPerSecond: reads / seconds,
    p50Micros: latencies.quantile(0.5),
    p99Micros: latencies.quantile(0.99),
    roundsPerThousand: ((await rounds.stop()) * 1000) / reads,
    cpuMicrosPerRead: cpu.map((used) => (used * 1e6) / reads),
  };
}

async function readFor(
  node: RaftNode,
  { consistency, together }: ReadOrder,
  forMs: number,
): Promise<{ readonly latencies: Histogram; readonly seconds: number }> {
  const latencies = new Histogram();
  const begin = performance.now();
  const read = async (): Promise<void> => {
    const asked = performance.now();
    await node.read(() => true, { consistency });
    latencies.add((performance.now() - asked) * 1000);
  };
  while (performance.now() - begin < forMs) {
    await Promise.all(Array.from({ length: together }, read));
    // An answer from a lease may come at once; sockets and timers want their turn too.
    await new Promise((next) => setImmediate(next));
  }
  return { latencies, seconds: (performance.now() - begin) / 1000 };
}

/** Each confirmation of this node's reads is one question, and costs at most one round. */
function countRounds(node: RaftNode): { stop(): Promise<number> } {
  const events = node.events();
  let rounds = 0;
  const counting = (async () => {
    for await (const event of events) {
      if (event.type === "dropped") throw new Error("events were lost: rounds can't be counted");
      if (event.type === "readConfirmed" && !event.lease) rounds += 1;
    }
  })();
  return {
    async stop() {
      await events.return?.();
      await counting;
      return rounds;
    },
  };
}
