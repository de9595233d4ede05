/** The output of `quorate dev`, compared as whole screens. */
import { describe, expect, it } from "vitest";
import { type NodeView, renderView, reportChanges, SILENT_AFTER_MS, type ViewState } from "../../src/cli/dev/view.js";
import { foldLine } from "../../src/cli/output/table.js";
import type { StatusReport } from "../../src/cli/serve/report.js";

function report(name: string, changes: Partial<StatusReport> = {}): StatusReport {
  return {
    type: "status",
    name,
    pid: 1,
    clientUrl: "http://x:1",
    state: "running",
    failure: null,
    role: "follower",
    term: 2,
    leader: "a",
    commitIndex: 17,
    lastApplied: 17,
    snapshotIndex: 0,
    connectedPeers: 2,
    peers: 2,
    ...changes,
  };
}

const PORTS: Readonly<Record<string, number>> = { a: 2379, b: 22379, c: 32379 };

function node(name: string, changes: Partial<NodeView> = {}, reported: Partial<StatusReport> = {}): NodeView {
  return {
    name,
    clientAddress: `127.0.0.1:${PORTS[name]}`,
    pid: 4000 + (PORTS[name] ?? 0),
    processState: { phase: "running" },
    report: report(name, reported),
    silentMs: 10,
    ...changes,
  };
}

const A = node("a", {}, { role: "leader" });
const B = node("b");
const C = node("c");

function state(nodes: readonly NodeView[], recent: ViewState["recent"] = []): ViewState {
  return { directory: "/data", nodes, recent };
}

describe("the terminal view", () => {
  it("shows three nodes with a leader", () => {
    expect(renderView(state([A, B, C]), 200)).toEqual([
      "quorate dev: 3 nodes, data in /data",
      "",
      "NODE  PID    ROLE      TERM  COMMIT  APPLIED  CLIENTS          STATE",
      "a     6379   leader       2      17       17  127.0.0.1:2379   running",
      "b     26379  follower     2      17       17  127.0.0.1:22379  running",
      "c     36379  follower     2      17       17  127.0.0.1:32379  running",
      "",
      "leader: a (term 2), clients: http://127.0.0.1:2379,http://127.0.0.1:22379,http://127.0.0.1:32379",
      "console: http://127.0.0.1:2379/console",
      "try: npx quorate put k v --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "then: npx quorate get k --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "or: etcdctl --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379 put k v",
      "commands: kill a, restart a, stop a, cont a, help, quit (kill is -9; stop and cont are SIGSTOP and SIGCONT)",
      "",
    ]);
  });

  it("includes the CA in the suggested commands with TLS", () => {
    const secure = { ...state([A, B]), authority: "data/tls/ca.crt" };
    expect(renderView(secure, 200).slice(6, 11)).toEqual([
      "leader: a (term 2), clients: https://127.0.0.1:2379,https://127.0.0.1:22379",
      "console: https://127.0.0.1:2379/console",
      "try: npx quorate put k v --cacert=data/tls/ca.crt --endpoints=https://127.0.0.1:2379,https://127.0.0.1:22379",
      "then: npx quorate get k --cacert=data/tls/ca.crt --endpoints=https://127.0.0.1:2379,https://127.0.0.1:22379",
      "or: etcdctl --cacert=data/tls/ca.crt --endpoints=https://127.0.0.1:2379,https://127.0.0.1:22379 put k v",
    ]);
    expect(renderView(secure, 90)).toContain("or: etcdctl --cacert=data/tls/ca.crt --endpoints=https://127.0.0.1:22379 put k v");
  });

  it("keeps the endpoints that survive the suggested kill, or an earlier one, if not all of them fit", () => {
    expect(renderView(state([A, B, C]), 80)).toContain("then: npx quorate get k --endpoints=127.0.0.1:22379,127.0.0.1:32379");
    const dead = node("c", { processState: { phase: "dead", how: "SIGKILL", reason: null } });
    expect(renderView(state([A, B, dead]), 60)).toContain("then: npx quorate get k --endpoints=127.0.0.1:22379");
  });

  it("shows a dead node, a starting node, and that no leader can be elected", () => {
    const dead = node("a", { pid: null, processState: { phase: "dead", how: "SIGKILL", reason: null } }, { role: "leader" });
    const starting = node("c", { report: null, silentMs: 0 });
    expect(renderView(state([dead, B, starting], [{ source: "node", name: "b", level: "warning", text: "slow" }]), 200)).toEqual([
      "quorate dev: 3 nodes, data in /data",
      "",
      "NODE  PID    ROLE      TERM  COMMIT  APPLIED  CLIENTS          STATE",
      'a     -      -            -       -        -  127.0.0.1:2379   dead (SIGKILL); "restart a" starts it again',
      "b     26379  follower     2      17       17  127.0.0.1:22379  running",
      "c     36379  -            -       -        -  127.0.0.1:32379  starting",
      "",
      "leader: none, and none can be elected: 1 of 3 nodes are up, 2 are needed",
      "console: http://127.0.0.1:22379/console",
      "try: npx quorate put k v --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "then: npx quorate get k --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "or: etcdctl --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379 put k v",
      "commands: kill a, restart a, stop a, cont a, help, quit (kill is -9; stop and cont are SIGSTOP and SIGCONT)",
      "",
      "b: warning: slow",
    ]);
  });

  it.each<[string, NodeView, string]>([
    [
      "dead, with its last error",
      node("b", { processState: { phase: "dead", how: "exit 1", reason: "no room" } }),
      'dead (exit 1): no room; "restart b" starts it again',
    ],
    ["paused", node("b", { processState: { phase: "paused" } }), 'paused (SIGSTOP); "cont b" continues it'],
    ["stopping", node("b", { processState: { phase: "stopping" } }), "stopping"],
    ["stopped", node("b", { pid: null, processState: { phase: "stopped" } }), "stopped"],
    ["failed", node("b", {}, { state: "failed", failure: "a sync failed" }), "failed: a sync failed"],
    ["failed without a reason", node("b", {}, { state: "failed" }), "failed: no reason given"],
    ["silent", node("b", { silentMs: SILENT_AFTER_MS }), "silent: no reports; frozen or overloaded"],
    [
      "removed, and has exited",
      node("b", { processState: { phase: "dead", how: "exit 3", reason: "node b was removed from the cluster" } }),
      "gone: node b was removed from the cluster",
    ],
    ["removed", node("b", {}, { state: "removed", failure: "it left" }), "removed: it left"],
    ["joining", node("b", {}, { state: "joining", leader: null }), "joining: waiting for a leader to add it"],
    ["founding", node("b", {}, { state: "founding", leader: null, connectedPeers: 1 }), "bootstrapping: 1 of 2 peers connected"],
    ["without a leader", node("b", {}, { leader: null, role: "preCandidate" }), "running, without a leader"],
  ])("shows the state of a node that is %s", (_, view, words) => {
    expect(renderView(state([view]), 300)[3]?.endsWith(`  ${words}`)).toBe(true);
  });

  it("does not show a paused former leader as a second leader", () => {
    const paused = node("a", { processState: { phase: "paused" } }, { role: "leader" });
    const rows = renderView(state([paused, node("b", {}, { role: "leader", term: 9 }), C]), 200).slice(3, 6);
    expect(rows.filter((row) => row.includes("leader")).length).toBe(1);
  });

  it("shows the leader of the highest term, unless it is paused or silent", () => {
    const newer = node("b", {}, { role: "leader", term: 3 });
    expect(renderView(state([A, newer, C]), 200)[7]).toContain("leader: b (term 3)");
    expect(renderView(state([node("a", { processState: { phase: "paused" } }, { role: "leader" }), B, C]), 200)[7]).toBe(
      "leader: none yet",
    );
    expect(renderView(state([node("a", { silentMs: 1e6 }, { role: "leader" }), B, C]), 200)[7]).toBe("leader: none yet");
  });

  it("truncates nothing at 80 columns", () => {
    const dead = node("b", { pid: null, processState: { phase: "dead", how: "SIGKILL", reason: null } });
    const recent = { source: "node", name: "c", level: "warning", text: `${"long ".repeat(20)}end` } as const;
    const lines = renderView(state([A, dead, C], [recent]), 79);
    expect(Math.max(...lines.map((line) => line.length))).toBeLessThanOrEqual(79);
    const whole = lines.map((line) => line.trim()).join(" ");
    expect(whole).toContain('dead (SIGKILL); "restart b" starts it again');
    expect(whole).toContain("clients: http://127.0.0.1:2379,http://127.0.0.1:32379");
    expect(whole).toContain("stop and cont are SIGSTOP and SIGCONT)");
    expect(whole).toMatch(/long end$/);
    // It is there to be copied.
    expect(lines).toContain("or: etcdctl --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379 put k v");
  });

  it("drops the oldest messages if the terminal is too short", () => {
    const recent = ["first", "second", "last"].map((text) => ({ source: "node", name: "a", level: "info", text }) as const);
    const lines = renderView(state([A, B, C], recent), 200, 16);
    expect(lines).toHaveLength(16);
    expect(lines.slice(-2)).toEqual(["a: second", "a: last"]);
  });

  it("wraps a line after a word or a comma, or anywhere if it has neither", () => {
    expect(foldLine("one two three", 9, 2)).toEqual(["one two", "  three"]);
    expect(foldLine("one:1,two:2,three:3", 12, 2)).toEqual(["one:1,two:2,", "  three:3"]);
    expect(foldLine("0123456789", 4, 2)).toEqual(["0123", "  45", "  67", "  89"]);
    expect(foldLine("fits here", 9, 2)).toEqual(["fits here"]);
    expect(foldLine("0123456789", 1, 2)).toHaveLength(10);
  });
});

describe("piped output", () => {
  it("lists all nodes first, and then only changes", () => {
    const first = reportChanges(null, state([A, B]), true);
    expect(first.lines).toEqual([
      "a: pid 6379, leader, term 2, commit 17, applied 17, http://127.0.0.1:2379, running",
      "b: pid 26379, follower, term 2, commit 17, applied 17, http://127.0.0.1:22379, running",
    ]);
    expect(reportChanges(first.known, state([A, node("b", { silentMs: 999 })]), true).lines).toEqual([]);
    expect(reportChanges(first.known, state([A, node("b", {}, { term: 3 })]), false).lines).toEqual([
      "b: pid 26379, follower, term 3, commit 17, applied 17, http://127.0.0.1:22379, running",
    ]);
  });

  it("reports index changes only periodically, but misses none", () => {
    const first = reportChanges(null, state([A, B]), true);
    const moved = state([A, node("b", {}, { commitIndex: 18 })]);
    const quiet = reportChanges(first.known, moved, false);
    expect(quiet.lines).toEqual([]);
    // Something else is told meanwhile; b's move is still new.
    const other = reportChanges(
      quiet.known,
      { ...moved, nodes: [node("a", {}, { role: "leader", term: 4 }), ...moved.nodes.slice(1)] },
      false,
    );
    expect(other.lines[0]).toContain("a: pid 6379, leader, term 4");
    expect(
      reportChanges(other.known, { ...moved, nodes: [other.known.nodes[0] ?? A, ...moved.nodes.slice(1)] }, true).lines,
    ).toEqual(["b: pid 26379, follower, term 2, commit 18, applied 17, http://127.0.0.1:22379, running"]);
  });

  it("announces the first leader with commands to try, and a lost leader with what is missing", () => {
    const waiting = reportChanges(null, state([node("a", {}, { leader: null }), B, C]), true);
    const led = reportChanges(waiting.known, state([A, B, C]), true);
    expect(led.lines.slice(1)).toEqual([
      "leader: a (term 2), clients: http://127.0.0.1:2379,http://127.0.0.1:22379,http://127.0.0.1:32379",
      "console: http://127.0.0.1:2379/console",
      "try: npx quorate put k v --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "then: npx quorate get k --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379",
      "or: etcdctl --endpoints=127.0.0.1:2379,127.0.0.1:22379,127.0.0.1:32379 put k v",
    ]);
    const dead = (name: string): NodeView =>
      node(name, { pid: null, processState: { phase: "dead", how: "SIGKILL", reason: null } });
    expect(reportChanges(led.known, state([dead("a"), dead("b"), C]), true).lines).toEqual([
      'a: dead (SIGKILL); "restart a" starts it again',
      'b: dead (SIGKILL); "restart b" starts it again',
      "leader: none, and none can be elected: 1 of 3 nodes are up, 2 are needed",
    ]);
  });
});
