/** With a stable leader and no snapshot, neither a pause nor a graceful close of a follower leaves an outcome unknown. */
import { describe, expect, test } from "vitest";
import { submitChange, submitQuery, submitTransfer } from "../../src/runtime/group/requests.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { VirtualNodes } from "../runtime/virtual-nodes.js";

/** The TCP transport drops a connection whose peer has acknowledged nothing for this long. The virtual one does not. */
const RECEIPT_TIMEOUT_MS = 2000;

/** The member a leads. */
class Cluster extends VirtualNodes {
  constructor(names = ["a", "b", "c"]) {
    super(names);
    this.until("a leads", () => this.leader === "a");
    this.run(300);
  }

  /** Pauses b. After a long pause, the leader's connection returns only `reconnectMs` after b has resumed. */
  pause(ms: number, reconnectMs: number): void {
    const { clock, address } = this.node("b");
    clock.pause();
    this.run(Math.min(ms, RECEIPT_TIMEOUT_MS));
    if (ms > RECEIPT_TIMEOUT_MS) {
      const heal = this.network.refuse(this.node("a").address, address);
      this.run(ms - RECEIPT_TIMEOUT_MS);
      this.scheduler.schedule(reconnectMs * 1000, heal);
    }
    clock.resume();
  }

  /** Returns the duration in seconds. */
  close(name: string, handsOver = true): number {
    const start = this.now;
    this.result((done) => this.node(name).host.close(() => done(null, null), handsOver));
    return this.now - start;
  }
}

test.each([1, 2, 3, 4])("every command gets its own result, seed %i", (seed) => {
  const random = new SeededRandom(seed, 1);
  const cluster = new Cluster();
  const calls: ReturnType<Cluster["propose"]>[] = [];
  const burst = (): void => {
    for (let count = random.between(1, 8); count > 0; count -= 1) {
      calls.push(cluster.propose("b", 20_000));
      cluster.run(random.between(0, 2000) / 1000);
    }
  };
  for (let round = 0; round < 4; round += 1) {
    burst();
    cluster.pause(random.between(1, RECEIPT_TIMEOUT_MS), 0);
    burst();
    // A virtual connection that breaks also loses the responses that a paused process's kernel would have received.
    cluster.run(300);
    cluster.pause(random.between(RECEIPT_TIMEOUT_MS + 1, 5000), random.between(1, 200));
    burst();
    cluster.run(500);
    burst();
    expect(cluster.close("b")).toBeLessThan(0.2);
    cluster.kill("b");
    cluster.start("b");
    cluster.run(500);
  }
  expect(calls.map(({ settled }) => settled?.error?.message ?? settled?.result?.result[0])).toEqual(
    calls.map((_, index) => index + 1),
  );
  const { host } = cluster.node("a");
  expect(host.status()).toMatchObject({ role: "leader", currentTerm: 1, snapshotIndex: 0 });
  expect(host.running?.runner.machine.count).toBe(calls.length);
});

test.each(["read", "change", "transfer"])("a %s that is forwarded after a pause succeeds promptly", (kind) => {
  const cluster = new Cluster();
  const { host } = cluster.node("b");
  cluster.pause(3000, 20);
  const start = cluster.now;
  const change = { expectedIndex: null, timeoutMs: 5000, onProgress: null, untilCommitted: false };
  cluster.result<unknown>((done) => {
    if (kind === "read") submitQuery(host, "linearizable", 5000, () => null, done);
    else if (kind === "change") submitChange(host, { kind: "members", addLearners: [{ address: "d:7000" }] }, change, done);
    else submitTransfer(host, "a", 5000, done);
  });
  expect(cluster.now - start).toBeLessThan(0.3);
});

describe("close", () => {
  test("lets the commands of a sole voter finish", () => {
    const cluster = new Cluster(["a"]);
    const call = cluster.propose("a");
    cluster.close("a");
    expect(call.settled?.error).toBeNull();
  });

  test.each([
    [true, 1],
    [false, 0],
  ])("with handOver: %s waits %i s for a command that cannot finish", (handsOver, seconds) => {
    const cluster = new Cluster();
    for (const name of "ac") cluster.node(name).clock.pause();
    const call = cluster.propose("b");
    cluster.run(10);
    expect(cluster.close("b", handsOver)).toBeCloseTo(seconds, 1);
    expect(call.settled?.error).toMatchObject({ code: "closed", outcome: "unknown" });
  });

  test("does not wait for a leader to be elected", () => {
    const cluster = new Cluster();
    for (const name of "ac") cluster.kill(name);
    cluster.run(3000);
    cluster.propose("b");
    const call = cluster.propose("b");
    expect(cluster.close("b")).toBeLessThan(0.05);
    expect(call.settled?.error?.outcome).toBe("not-executed");
  });
});
