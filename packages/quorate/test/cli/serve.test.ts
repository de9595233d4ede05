/** `quorate serve` with a mock server: its output, status reports, shutdown and failures. */
import type { NodeEvent, NodeStatus } from "@quorate/raft";
import { describe, expect, it } from "vitest";
import { CommandFailure } from "../../src/cli/failure.js";
import { parseReport, type Report } from "../../src/cli/serve/report.js";
import { type OpenServer, type RunningServer, serve } from "../../src/cli/serve/run.js";

const SETTINGS = {
  name: "a",
  cluster: [
    { name: "a", address: "127.0.0.1:2380" },
    { name: "b", address: "127.0.0.1:22380" },
  ],
  directory: "/data/a",
  listenClient: "127.0.0.1:2379",
  advertiseClient: "http://127.0.0.1:2379",
};

const STATUS: NodeStatus = {
  id: "a",
  incarnation: "0000000000000001",
  clusterId: "00000000000000000000000000000001",
  boot: 1,
  state: "running",
  failure: null,
  role: "follower",
  currentTerm: 1,
  leader: null,
  transferring: false,
  commitIndex: 3,
  lastApplied: 2,
  lastLogIndex: 3,
  durableIndex: 3,
  snapshotIndex: 0,
  firstLogIndex: 1,
  leaderHeardMs: null,
  leaseMs: null,
  pendingProposals: 0,
  pendingReads: 0,
  sessions: { open: 0, answeredAgain: 0, answeredAcrossTerms: 0, expired: 0, refused: 0 },
  voters: ["a", "b"],
  learners: [],
  recovering: null,
  warnings: [],
  obstacles: [],
  divergences: [],
  peers: [{ name: "b", address: "127.0.0.1:22380", connected: true, matchIndex: null, nextIndex: null, state: null }],
  members: [],
  configuration: { index: 0, committed: true, joint: false, staged: null },
  log: { syncs: 1, batches: 1, entries: 3, bytes: 100 },
  logBytesInMemory: 100,
};

class FakeServer implements RunningServer {
  now: NodeStatus = STATUS;
  closed = false;
  warn: (message: string) => void = () => {};
  fail: (reason: string) => void = () => {};
  readonly failed = new Promise<string>((resolve) => {
    this.fail = resolve;
  });
  readonly #queue: NodeEvent[] = [];
  #wake: (() => void) | null = null;
  #over = false;

  readonly node = { status: (): NodeStatus => this.now, events: () => this.#events() };

  emit(event: NodeEvent): void {
    this.#queue.push(event);
    this.#wake?.();
  }

  async close(): Promise<void> {
    this.closed = true;
    this.#over = true;
    this.#wake?.();
  }

  async *#events(): AsyncGenerator<NodeEvent, void> {
    while (!this.#over) {
      for (const event of this.#queue.splice(0)) yield event;
      if (this.#over) return;
      await new Promise<void>((resolve) => {
        this.#wake = resolve;
        if (this.#queue.length > 0) resolve();
      });
    }
  }
}

function play(status = STATUS) {
  const server = new FakeServer();
  server.now = status;
  const lines: string[] = [];
  const reports: Report[] = [];
  let stop: (reason: string) => void = () => {};
  const reported: (() => void)[] = [];
  const stopRequested = new Promise<string>((resolve) => {
    stop = resolve;
  });
  const open: OpenServer = async (_, { warn }) => {
    server.warn = warn;
    return server;
  };
  const done = serve(SETTINGS, open, {
    print: (line) => lines.push(line.replace(/^\d\d:\d\d:\d\d\.\d{3} /, "")),
    report: (report) => {
      reports.push(report);
      for (const wake of reported.splice(0)) wake();
    },
    stopRequested,
  });
  const reportThat = async (fits: (report: Report) => boolean): Promise<void> => {
    while (!reports.some(fits)) await new Promise<void>((resolve) => reported.push(resolve));
  };
  return { server, lines, reports, stop, done, reportThat };
}

describe("quorate serve", () => {
  it("prints its address, reports its state, and shuts down gracefully on request", async () => {
    const { server, lines, reports, stop, done, reportThat } = play();
    await reportThat(() => true);
    stop("SIGTERM");
    expect(await done).toBe(0);
    expect(server.closed).toBe(true);
    expect(lines).toEqual([
      "a serves clients at http://127.0.0.1:2379, peers at 127.0.0.1:2380 (peers b=127.0.0.1:22380), data in /data/a",
      "a is follower, term 1",
      "a stops: SIGTERM",
      "a stopped",
    ]);
    expect(reports[0]).toEqual({
      type: "status",
      name: "a",
      pid: process.pid,
      clientUrl: "http://127.0.0.1:2379",
      state: "running",
      failure: null,
      role: "follower",
      term: 1,
      leader: null,
      commitIndex: 3,
      lastApplied: 2,
      snapshotIndex: 0,
      connectedPeers: 1,
      peers: 1,
    });
    // The supervisor understands every report after a JSON round trip.
    expect(parseReport(JSON.parse(JSON.stringify(reports[0])))).toEqual(reports[0]);
  });

  it("prints and reports events, and the next report reflects a leader change", async () => {
    const { server, lines, reports, stop, done, reportThat } = play();
    await reportThat(() => true);
    server.now = { ...STATUS, role: "leader", currentTerm: 2, leader: { name: "a", address: "127.0.0.1:2380" } };
    server.emit({ type: "roleChanged", role: "leader", previous: "candidate", term: 2, reason: "elected" });
    server.emit({ type: "leaderChanged", leader: "b#00000000000000ff", term: 2 });
    server.emit({ type: "commitAdvanced", commitIndex: 4, term: 2 });
    server.emit({ type: "warning", message: "the disk is slow" });
    await reportThat((report) => report.type === "event" && report.level === "warning");
    expect(reports.slice(1, 5)).toMatchObject([
      { type: "event", level: "info", text: "is leader (was candidate), term 2: elected" },
      { type: "status", role: "leader", term: 2, leader: "a" },
      { type: "event", level: "info", text: "leader is b, term 2" },
      { type: "event", level: "warning", text: "the disk is slow" },
    ]);
    stop("SIGINT");
    await done;
    expect(lines.slice(2, 5)).toEqual([
      "a is leader (was candidate), term 2: elected",
      "a leader is b, term 2",
      "a warning: the disk is slow",
    ]);
  });

  it("reports periodically without events, as a heartbeat and to update the indexes", async () => {
    const { server, reports, stop, done, reportThat } = play();
    server.now = { ...STATUS, commitIndex: 9 };
    await reportThat((report) => report.type === "status" && report.commitIndex === 9);
    const before = reports.length;
    await reportThat(() => reports.length > before);
    stop("SIGTERM");
    expect(await done).toBe(0);
  });

  it("does not wait forever for a node that fails to close", async () => {
    const server = new FakeServer();
    server.close = () => new Promise(() => {});
    const host = { print: () => {}, report: () => {}, stopRequested: Promise.resolve("SIGTERM") };
    await expect(serve(SETTINGS, async () => server, host, 50)).rejects.toThrow(
      "node a did not stop within 50 ms; exiting anyway",
    );
  });

  it("prints and reports the server's own warnings", async () => {
    const { server, lines, reports, stop, done, reportThat } = play();
    await reportThat(() => true);
    server.warn("a client asked for too much");
    expect(reports).toContainEqual({ type: "event", level: "warning", text: "a client asked for too much" });
    stop("SIGTERM");
    await done;
    expect(lines).toContain("a warning: a client asked for too much");
  });

  it("prints what the node found at startup", async () => {
    const { lines, reports, stop, done, reportThat } = play({ ...STATUS, warnings: ["a torn write was left out"] });
    await reportThat((report) => report.type === "status");
    stop("SIGTERM");
    await done;
    expect(lines).toContain("a warning: a torn write was left out");
    expect(reports[0]).toEqual({ type: "event", level: "warning", text: "a torn write was left out" });
  });

  it("closes a failed node, and fails with its reason", async () => {
    const { server, reports, done } = play();
    server.now = { ...STATUS, state: "failed", failure: "fdatasync failed: EIO" };
    server.fail("fdatasync failed: EIO");
    await expect(done).rejects.toThrow(new CommandFailure("node a failed: fdatasync failed: EIO"));
    expect(server.closed).toBe(true);
    expect(reports.at(-1)).toMatchObject({ type: "status", state: "failed", failure: "fdatasync failed: EIO" });
  });

  it("a joining node reports what it is waiting for, and its new role", async () => {
    const { server, lines, stop, done, reportThat } = play({ ...STATUS, state: "joining", voters: [] });
    await reportThat(() => true);
    server.now = { ...STATUS, voters: ["b"], learners: ["a"] };
    const changed = { type: "configurationChanged", index: 5, voters: [], votersOutgoing: [], learners: [] } as const;
    server.emit(changed);
    await reportThat((report) => report.type === "event" && report.text.startsWith("is a learner"));
    server.now = STATUS;
    server.emit(changed);
    server.emit({ ...changed, index: 6 });
    await reportThat((report) => report.type === "event" && report.text.startsWith("is a voter"));
    stop("SIGTERM");
    await done;
    expect(lines.slice(2, -2)).toEqual([
      "a joining: waiting for a leader to add it (quorate member add 127.0.0.1:2380)",
      "a is a learner now: it receives the log and does not vote",
      "a is a voter now",
    ]);
  });

  it("an initial member does not announce that it is a voter at every membership change", async () => {
    const { server, lines, stop, done, reportThat } = play({ ...STATUS, state: "founding", voters: [] });
    await reportThat(() => true);
    server.now = STATUS;
    server.emit({ type: "founded", voters: ["a", "b"] });
    server.emit({ type: "configurationChanged", index: 5, voters: [], votersOutgoing: [], learners: [] });
    server.emit({ type: "warning", message: "the end" });
    await reportThat((report) => report.type === "event" && report.text === "the end");
    stop("SIGTERM");
    await done;
    expect(lines.slice(2, -2)).toEqual([
      "a is bootstrapping the cluster: waiting until b is up; the first start needs all initial members",
      "a the cluster is bootstrapped: a, b",
      "a warning: the end",
    ]);
  });

  it("a removed node says so, and the command exits with a distinct code", async () => {
    const { server, lines, done } = play();
    const reason = "this member was removed from the cluster (configuration 9); its data directory can be moved aside";
    server.now = { ...STATUS, state: "removed", failure: reason };
    server.emit({ type: "removed", reason });
    server.fail(reason);
    await expect(done).rejects.toMatchObject({
      message: "node a was removed from the cluster; its data directory /data/a can be moved aside",
      exitCode: 3,
    });
    expect(server.closed).toBe(true);
    expect(lines.filter((line) => line.includes("error"))).toEqual([`a error: removed: ${reason}`]);
  });

  it("a malformed report is ignored", () => {
    for (const message of [null, 7, "status", {}, { type: "status" }, { type: "event", level: "loud", text: "" }]) {
      expect(parseReport(message)).toBeNull();
    }
  });
});

it("escapes a warning in its log and in its report", async () => {
  const { server, lines, reports, stop, done } = play();
  server.warn("user eve\n12:00:00.000 a error: \u001b[2Kforged");
  stop("SIGTERM");
  await done;
  const text = "user eve\\u000a12:00:00.000 a error: \\u001b[2Kforged";
  expect(lines).toContain(`a warning: ${text}`);
  expect(reports).toContainEqual({ type: "event", level: "warning", text });
});
