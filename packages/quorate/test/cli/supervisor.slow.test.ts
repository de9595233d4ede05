/**
 * The supervisor of `quorate dev`, with real child processes. The children are small programs that report their status like a
 * node, and that exit, freeze or ignore a stop request as the test instructs.
 */
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { until } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { lastSentence, Supervisor } from "../../src/cli/dev/supervisor.js";
import type { EventReport, StatusReport } from "../../src/cli/serve/report.js";

const REPORT: StatusReport = {
  type: "status",
  name: "a",
  pid: 1,
  clientUrl: "http://127.0.0.1:2379",
  state: "running",
  failure: null,
  role: "follower",
  term: 1,
  leader: null,
  commitIndex: 0,
  lastApplied: 0,
  snapshotIndex: 0,
  connectedPeers: 0,
  peers: 0,
};

/** A child program that reports every 20 ms. Its first argument selects its other behavior. */
const PROGRAM = `
const report = ${JSON.stringify(REPORT)};
const [behaviour] = process.argv.slice(2);
if (behaviour === "failsToStart") {
  process.stderr.write("warning: something else\\nquorate: the port 1 is in use: choose another\\n");
  process.exit(1);
}
process.on("SIGINT", () => {});
process.on("SIGTERM", () => { if (behaviour !== "deaf") process.exit(0); });
process.on("disconnect", () => process.exit(0));
// Only now, for the first report is what a test waits for before it sends a signal.
let commitIndex = 0;
process.send("rubbish");
process.send({ type: "event", level: "warning", text: "hello from the child" });
const beat = () => process.connected && process.send({ ...report, pid: process.pid, commitIndex: (commitIndex += 1) });
beat();
setInterval(beat, 20);
`;

let folder: string;
let program: string;
let supervisor: Supervisor | null = null;
let reported: [string, EventReport][] = [];

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), "quorate-supervisor-"));
  program = join(folder, "program.mjs");
  writeFileSync(program, PROGRAM);
  reported = [];
});

afterEach(async () => {
  await supervisor?.stopAll();
  supervisor = null;
  rmSync(folder, { recursive: true, force: true });
});

function supervise(behaviours: Readonly<Record<string, string>>, graceMs = 30_000): Supervisor {
  const plans = Object.entries(behaviours).map(([name, behaviour]) => ({
    name,
    clientAddress: "127.0.0.1:2379",
    arguments: [program, behaviour],
  }));
  supervisor = new Supervisor(plans, { changed: () => {}, onEvent: (name, event) => reported.push([name, event]) }, graceMs);
  supervisor.startAll();
  return supervisor;
}

function reports(of: Supervisor, name: string): Promise<void> {
  const before = of.child(name).view().report;
  const fits = (): boolean => {
    const { report } = of.child(name).view();
    return report !== null && report !== before;
  };
  return until(fits, () => `${name} to report`);
}

function isGone(pid: number | null): boolean {
  try {
    process.kill(pid ?? -1, 0);
    return false;
  } catch {
    return true;
  }
}

describe("the supervisor", () => {
  it("shows its children's reports, forwards their output, and ignores garbage", async () => {
    const all = supervise({ a: "", b: "" });
    await Promise.all([reports(all, "a"), reports(all, "b")]);
    for (const view of all.views()) {
      expect(view.processState).toEqual({ phase: "running" });
      expect(view.report?.pid).toBe(view.pid);
      expect(view.silentMs).toBeLessThan(60_000);
    }
    expect(reported.map(([name, { text }]) => `${name}: ${text}`).sort()).toEqual([
      "a: hello from the child",
      "b: hello from the child",
    ]);
  });

  it("leaves a killed child dead without affecting the others, and restarts it on request", async () => {
    const all = supervise({ a: "", b: "" });
    await Promise.all([reports(all, "a"), reports(all, "b")]);
    const before = all.child("a").view().pid;
    expect(all.child("a").kill()).toBe(true);
    await until(
      () => !all.child("a").alive,
      () => "a to die",
    );
    expect(all.child("a").view()).toMatchObject({ pid: null, processState: { phase: "dead", how: "SIGKILL", reason: null } });
    expect(all.child("a").kill()).toBe(false);
    expect(all.child("b").view().processState).toEqual({ phase: "running" });
    await all.child("a").restart();
    await reports(all, "a");
    expect(all.child("a").view().pid).not.toBe(before);
  });

  it("detects a child that was killed externally", async () => {
    const all = supervise({ a: "" });
    await reports(all, "a");
    process.kill(all.child("a").view().pid ?? 0, "SIGABRT");
    await until(
      () => !all.child("a").alive,
      () => "a to die",
    );
    expect(all.child("a").view().processState).toMatchObject({ phase: "dead", how: "SIGABRT" });
  });

  it("pauses and resumes a child, which is silent while paused and still stops at shutdown", async () => {
    const all = supervise({ a: "" });
    const a = all.child("a");
    await reports(all, "a");
    expect(a.resume()).toBe(false);
    expect(a.pause()).toBe(true);
    expect(a.pause()).toBe(false);
    expect(a.view().processState).toEqual({ phase: "paused" });
    await until(
      () => a.view().silentMs > 500,
      () => "a to fall silent",
    );
    expect(a.resume()).toBe(true);
    await reports(all, "a");
    expect(a.pause()).toBe(true);
    await all.stopAll();
    expect(a.view().processState).toEqual({ phase: "stopped" });
  });

  it("stops a running child gracefully before a restart, and restarts it once if asked twice", async () => {
    const all = supervise({ a: "" });
    await reports(all, "a");
    const before = all.child("a").view().pid;
    await Promise.all([all.child("a").restart(), all.child("a").restart()]);
    await reports(all, "a");
    expect(isGone(before)).toBe(true);
    expect(all.child("a").alive).toBe(true);
  });

  it("does not start a restarting child again during shutdown", async () => {
    const all = supervise({ a: "" });
    await reports(all, "a");
    const restarted = all.child("a").restart();
    await all.stopAll();
    await restarted;
    expect(all.child("a").alive).toBe(false);
  });

  it("kills a child that does not stop within the grace period", async () => {
    const all = supervise({ a: "deaf", b: "" }, 3_000);
    await Promise.all([reports(all, "a"), reports(all, "b")]);
    const pids = all.views().map(({ pid }) => pid);
    await all.stopAll();
    expect(all.child("a").view().processState).toMatchObject({ phase: "dead", how: "SIGKILL" });
    expect(all.child("b").view().processState).toEqual({ phase: "stopped" });
    expect(pids.map(isGone)).toEqual([true, true]);
  });

  it("reports why a child could not be started", async () => {
    const all = supervise({ a: "failsToStart", b: "failsToStart" });
    expect(all.allFailedToStart).toBe(false);
    await until(
      () => all.allFailedToStart,
      () => "both to give up",
    );
    expect(all.child("a").view().processState).toEqual({
      phase: "dead",
      how: "exit 1",
      reason: "the port 1 is in use: choose another",
    });
  });

  it("takes a child's last line of output as its error, without the program name", () => {
    expect(lastSentence("")).toBeNull();
    expect(lastSentence("\n \n")).toBeNull();
    expect(lastSentence("one\nquorate: two\n\n")).toBe("two");
  });
});
