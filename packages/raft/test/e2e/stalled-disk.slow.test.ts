/**
 * A leader with a stalled disk must be replaced, although its process and its network still work (etcd #15247). From a certain
 * sync on, strace delays each fdatasync of the leader for longer than the test runs. The test is skipped without strace.
 * D27 in runtime/log/disk-faults-cluster.slow.test.ts checks, in virtual time, how soon the leader steps down.
 */
import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { Processes, until } from "@quorate/test-support";
import { afterEach, describe, expect, test } from "vitest";
import { Cluster, NAMES } from "./members.js";
import { STRACE_ENVIRONMENT, straceCommand, straceMissing } from "./strace.js";

const missing = process.platform === "linux" ? straceMissing() : "strace exists on Linux only";
if (missing !== null) console.warn(`The proof of the stalled disk is left out: ${missing}.`);

const ELECTION_TIMEOUT_MS = 1500;
const OPTIONS = { electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 150, segmentBytes: 1024 * 1024 };
const HELD_MS = 600_000;
/** The first of the leader's syncs that strace delays. */
const HELD_FROM = 60;

/** The number of syncs started by the thread that has started the most. */
function syncsBegun(trace: string): number {
  const byThread = new Map<string, number>();
  for (const [, thread = ""] of readFileSync(trace, "latin1").matchAll(/^(\d+) +fdatasync\(/gm))
    byThread.set(thread, (byThread.get(thread) ?? 0) + 1);
  return Math.max(0, ...byThread.values());
}

/** The process ID of strace, or 0. A killed member cannot exit while strace delays its sync, so strace must be killed too. */
let tracer = 0;
function killTracer(): void {
  if (tracer > 0 && existsSync(`/proc/${tracer}`)) process.kill(tracer, "SIGKILL");
  tracer = 0;
}

let processes = new Processes();
afterEach(async () => {
  killTracer();
  await processes.endAll();
  processes = new Processes();
});

describe.skipIf(missing !== null)("a leader with a stalled disk", () => {
  test("is replaced while it still waits for its sync, and nothing is lost", async () => {
    const cluster = await Cluster.make(processes, NAMES, { options: OPTIONS });
    const trace = join(cluster.folder, "a.trace");
    // The first initial member leads first. Its syncs are counted by thread, so there is one that makes those of a leader.
    await cluster.startAll((name) =>
      name === "a"
        ? {
            under: straceCommand(trace, `inject=fdatasync:delay_enter=${HELD_MS * 1000}:when=${HELD_FROM}+`),
            environment: { ...STRACE_ENVIRONMENT, UV_THREADPOOL_SIZE: "1" },
          }
        : {},
    );
    tracer = Number(/^TracerPid:\s+(\d+)/m.exec(readFileSync(`/proc/${cluster.member("a").pid}/status`, "utf8"))?.[1]);
    expect((await cluster.leader()).name).toBe("a");
    // Whether a write is held up by it is a matter of chance: the two others are a quorum, and the leader's disk need not be asked.
    let acknowledged = 0;
    const write = async (): Promise<void> => {
      if ((await cluster.add("b", 1)).ok) acknowledged += 1;
    };
    await until(
      async () => {
        await write();
        return syncsBegun(trace) >= HELD_FROM;
      },
      () => "the leader's disk to stand still",
      60_000,
      1,
    );
    const held = write();
    expect(acknowledged).toBeGreaterThan(5);

    // b answers one line after the other, and waits for its write; so c is asked.
    await until(
      async () => ["b", "c"].includes((await cluster.status("c")).leader?.name ?? ""),
      () => "another leader",
    );

    const others = ["b", "c"];
    await held;
    for (let more = 0; more < 20; more += 1) {
      const answer = await cluster.add(others[more % 2] ?? "b", 1);
      expect(answer.ok).toBe(true);
      acknowledged += 1;
    }
    cluster.member("a").kill("SIGKILL");
    killTracer();
    await cluster.member("a").ended;
    await cluster.restart("a");
    await cluster.leader();
    await cluster.caughtUp();
    const value = await cluster.value("a");
    // What was held up when the disk stood still may have been executed, or not.
    expect([acknowledged, acknowledged + 1]).toContain(value);
    for (const each of others) expect(await cluster.value(each)).toBe(value);
    await cluster.closeAll();
  });
});
