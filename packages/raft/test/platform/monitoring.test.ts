/** The option `logger` and the method `metrics`, on real nodes, hosts and replicas. */
import { mkdtempSync, readFileSync, renameSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { freePorts } from "@quorate/test-support";
import { afterEach, beforeEach, describe, expect, test, vi } from "vitest";
import { defineMachine, type NodeLogger, openRaftHost, openRaftNode, openReplica, writeBackupFile } from "../../src/index.js";
import { classic } from "../machine/local.js";

const LONG_TIMEOUT = { timeout: 30_000 };
const counter = defineMachine({ version: 1, initial: { count: 0 }, commands: { add: (state) => (state.count += 1) } });
const mailer = defineMachine({
  version: 1,
  initial: {},
  events: {} as { mail: null },
  commands: {
    send() {
      this.emit("mail", null);
    },
  },
});

let root: string;
const opened: { close(): Promise<void> }[] = [];

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), "quorate-monitoring-"));
});
afterEach(async () => {
  await Promise.all(opened.splice(0).map((each) => each.close()));
  rmSync(root, { recursive: true });
  vi.restoreAllMocks();
});

async function closedLater<Closable extends (typeof opened)[number]>(opening: Promise<Closable>): Promise<Closable> {
  const closable = await opening;
  opened.push(closable);
  return closable;
}

async function optionsOf(...names: string[]) {
  const ports = await freePorts(names.length);
  const cluster = names.map((name, index) => ({ name, address: `127.0.0.1:${ports[index]}` }));
  return (index = 0) => ({ id: names[index] ?? "", cluster, directory: join(root, String(index)), stateMachine: counter });
}

/** Records its calls. Its methods need their receiver, as those of real loggers do. */
class Recorder {
  readonly calls: unknown[][] = [];
  info(...args: unknown[]): void {
    this.calls.push(["info", ...args]);
  }
  warn(...args: unknown[]): void {
    this.calls.push(["warn", ...args]);
  }
  error(...args: unknown[]): void {
    this.calls.push(["error", ...args]);
  }
}

/** Returns the series, after checking that each is unique and follows its metric's only HELP and TYPE lines. */
function parse(text: string): Map<string, number> {
  const series = new Map<string, number>();
  const names = new Set<string>();
  for (const family of text.split(/^# HELP /m).slice(1)) {
    const [help = "", type, ...lines] = family.trimEnd().split("\n");
    const [name = ""] = help.split(" ");
    expect(names).not.toContain(name);
    names.add(name);
    const isHistogram = name.endsWith("_duration_seconds");
    expect(type).toBe(`# TYPE ${name} ${isHistogram ? "histogram" : name.endsWith("_total") ? "counter" : "gauge"}`);
    for (const line of lines) {
      expect(line).toMatch(
        new RegExp(String.raw`^${name}${isHistogram ? "_(bucket|sum|count)" : ""}\{(\w+="([^"\\]|\\["\\n])*",?)+\} \d+(\.\d+)?$`),
      );
      const key = line.slice("quorate_raft_".length, line.lastIndexOf(" "));
      expect(series.has(key)).toBe(false);
      series.set(key, Number(line.slice(line.lastIndexOf(" "))));
    }
  }
  const guide = readFileSync(new URL("../../../../docs/guides/monitoring.md", import.meta.url), "utf8");
  expect([...names].filter((name) => !guide.includes(`\`${name.slice("quorate_raft_".length)}\``))).toEqual([]);
  return series;
}

describe("logger", () => {
  const message = "member a: leader is a, term 1";
  const fields = { member: "a", event: expect.objectContaining({ type: "leaderChanged" }) };

  test.each([
    ["console", {}, [message]],
    ["pino", { child: (): void => undefined }, [fields, message]],
    ["winston", { child: (): void => undefined, log: (): void => undefined }, [message, fields]],
  ])("a logger like %s is called in its own convention, and never per command", async (_name, methods, expected) => {
    const logger = Object.assign(new Recorder(), methods);
    const node = await closedLater(openRaftNode({ ...(await optionsOf("a"))(), logger }));
    await counter.client(node).add();
    expect(logger.calls).toContainEqual(["info", ...expected]);
    const infos = (): number => logger.calls.filter(([level]) => level === "info").length;
    const before = infos();
    await counter.client(node).add();
    expect(infos()).toBe(before);
  });

  const broken = (): never => {
    throw new Error("the disk is full");
  };
  const rejecting = (): Promise<never> => Promise.reject(new Error("the disk is full"));

  test.each<[string, NodeLogger, string]>([
    ["throws", { debug: broken, info: broken, warn: broken, error: broken }, "the logger failed"],
    ["rejects", { info: rejecting, warn: rejecting, error: rejecting }, "the logger failed"],
  ])("a logger that %s causes one process warning, and the node keeps running", async (_what, logger, warning) => {
    const emitWarning = vi.spyOn(process, "emitWarning").mockReturnValue();
    const node = await closedLater(openRaftNode({ ...(await optionsOf("a"))(), logger }));
    expect(await counter.client(node).add()).toBe(1);
    expect(emitWarning.mock.calls).toEqual([[expect.stringContaining(warning), "QuorateWarning"]]);
  });

  test("a failure is logged as an error", async () => {
    const logger = new Recorder();
    const stateMachine = () => ({ apply: broken, snapshot: () => [], restore: broken });
    const node = await closedLater(openRaftNode({ ...(await optionsOf("a"))(), stateMachine, logger }));
    await expect(node.propose(Uint8Array.of(1))).rejects.toMatchObject({ code: "failed" });
    expect(logger.calls).toContainEqual(["error", expect.stringMatching(/^member a: failed: .*the disk is full/)]);
  });
});

test("a node's metrics follow its status, with escaped labels", async () => {
  const versioned = defineMachine({
    version: 1,
    initial: { count: 0 },
    commands: { add: (state: { count: number }) => (state.count += 1) },
  });
  const node = await closedLater(openRaftNode({ ...(await optionsOf('a"\\\n'))(), stateMachine: versioned }));
  await versioned.client(node).add();
  await node.backup().next();
  const member = String.raw`member="a\"\\\n"`;
  expect(Object.fromEntries(parse(node.metrics()))).toMatchObject({
    [`up{${member}}`]: 1,
    [`role{${member},role="leader"}`]: 1,
    [`role{${member},role="follower"}`]: 0,
    [`leader_changes_total{${member}}`]: 1,
    [`applied_index{${member}}`]: node.status().lastApplied,
    [`snapshots_taken_total{${member}}`]: 1,
    [`machine_state_version{${member}}`]: 1,
    [`diverged{${member}}`]: 0,
  });
  await node.close();
  expect(parse(node.metrics()).get(`up{${member}}`)).toBe(0);
});

test("the metrics report commands, the snapshot's size, the oldest event and readiness", async () => {
  const node = await closedLater(openRaftNode({ ...(await optionsOf("a"))(), stateMachine: mailer, maxPendingProposals: 3 }));
  const metric = (name: string, labels = ""): number | undefined => parse(node.metrics()).get(`${name}{member="a"${labels}}`);
  await node.read(() => null);
  expect([metric("snapshot_bytes"), metric("machine_oldest_event_age_seconds")]).toEqual([0, 0]);
  await Promise.allSettled(Array.from({ length: 5 }, () => mailer.client(node).send()));
  const outcomes = ["executed", "not-executed", "unknown"].map((outcome) => metric("commands_total", `,outcome="${outcome}"`));
  expect([outcomes, metric("command_duration_seconds_count")]).toEqual([[3, 2, 0], 3]);
  expect(metric("command_duration_seconds_sum")).toBeGreaterThan(0);
  await node.backup().next();
  expect(metric("snapshot_bytes")).toBeGreaterThan(0);
  await expect.poll(() => metric("ready"), LONG_TIMEOUT).toBe(1);
  vi.spyOn(Date, "now").mockReturnValue(Date.now() + 3_600_000);
  expect(metric("machine_oldest_event_age_seconds")).toBeCloseTo(3600, -2);
  await node.close();
  expect(metric("ready")).toBe(0);
});

test("a random number that no result shows is reported in the log and the metrics of every member", async () => {
  const lottery = defineMachine({
    version: 1,
    initial: { ticket: 0 },
    commands: { draw: (state) => void Object.assign(state, { ticket: Math.random() }) },
  });
  const options = await optionsOf("a", "b");
  const loggers = [new Recorder(), new Recorder()];
  const nodes = await Promise.all(
    loggers.map((logger, index) => closedLater(openRaftNode({ ...options(index), stateMachine: classic(lottery), logger }))),
  );
  await lottery.client(nodes[0] ?? expect.unreachable(), { timeoutMs: LONG_TIMEOUT.timeout }).draw();
  for (const [position, node] of nodes.entries()) {
    await expect.poll(() => node.status().divergences, LONG_TIMEOUT).toHaveLength(1);
    const { id, divergences, peers } = node.status();
    const index = divergences[0]?.index;
    expect(loggers[position]?.calls).toContainEqual([
      "warn",
      expect.stringContaining(`index ${index} had different effects on [a] and [b]`),
    ]);
    expect(Object.fromEntries(parse(node.metrics()))).toMatchObject({
      [`diverged{member="${id}"}`]: 1,
      [`divergence_members{member="${id}",index="${index}",members="b"}`]: 1,
      [`peer_connected{member="${id}",peer="${peers[0]?.name}"}`]: 1,
    });
  }
});

test("an election and a removal are logged in sentences, and the removed member leaves the metrics", async () => {
  const options = await optionsOf("a", "b");
  const lines: string[] = [];
  const logger = Object.assign(new Recorder(), { debug: (line: string) => void lines.push(line) });
  const open = (index: number) => closedLater(openRaftNode({ ...options(index), logger }));
  const [a, b] = await Promise.all([open(0), open(1)]);
  await counter.client(a, { timeoutMs: LONG_TIMEOUT.timeout }).add();
  const [leader, follower] = a.status().role === "leader" ? [a, b] : [b, a];
  const { id, currentTerm } = leader.status();
  expect(lines).toContain(`member ${follower.status().id}: voted for ${id} in term ${currentTerm}`);
  expect(lines).toContain(`member ${id}: ${follower.status().id} granted its vote for term ${currentTerm}`);

  expect(follower.metrics()).toContain(`peer="${id}"`);
  await follower.membership.remove(id);
  expect(await leader.failed).toMatchObject({ code: "removed" });
  await leader.close();
  expect(follower.metrics()).not.toContain("peer=");
  expect(lines.filter((line) => /[a-z][A-Z]|#/.test(line))).toEqual([]);
});

test("a host reports each of its groups, and logs their elections at the debug level", async () => {
  const debug = vi.fn<(message: string) => void>();
  const host = await closedLater(openRaftHost({ ...(await optionsOf("a"))(), logger: Object.assign(new Recorder(), { debug }) }));
  for (const name of ["one", "two"]) await counter.client(await host.createGroup(name)).add();
  const leaders = [...parse(host.metrics()).keys()].filter((key) => key.startsWith("has_leader"));
  expect(leaders).toEqual(["", ',group="one"', ',group="two"'].map((group) => `has_leader{member="a"${group}}`));
  expect(host.group("two")?.metrics()).toContain('quorate_raft_has_leader{member="a",group="two"} 1');
  expect(debug).toHaveBeenCalledWith("member a, group two: leader is a, term 1");
});

test("a replica logs its own messages and its node's events, and has metrics before it has started", async () => {
  const { cluster, directory } = (await optionsOf("a"))();
  const discover = cluster.map(({ address }) => address);
  const logger = new Recorder();
  const options = { directory, discover, expect: 1, insecure: true, electionTimeoutMs: 200, stateMachine: counter, logger };
  const replica = await closedLater(openReplica({ ...options, address: discover[0] ?? "" }));
  const member = `member="${replica.status().name}"`;
  expect(parse(replica.metrics()).get(`replica_ready{${member}}`)).toBe(0);
  await replica.ready;
  expect(Object.fromEntries(parse(replica.metrics()))).toMatchObject({ [`replica_ready{${member}}`]: 1, [`up{${member}}`]: 1 });
  const lines = logger.calls.map(([, line]) => String(line));
  expect(lines).toContainEqual(expect.stringContaining("leader is"));
});

test("only a complete backup with a quorum is reported, and a restarted node reports none", async () => {
  const options = (await optionsOf("a"))();
  let node = await closedLater(openRaftNode(options));
  const reported = () => parse(node.metrics()).get('last_backup_timestamp_seconds{member="a"}');
  await counter.client(node).add();
  const abandoned = node.backup();
  await abandoned.next();
  await abandoned.return?.();
  await writeBackupFile(join(root, "local.backup"), node.backup({ local: true }));
  expect(reported()).toBeUndefined();
  for (const seconds of [2e9, 3e9]) {
    vi.spyOn(Date, "now").mockReturnValue(seconds * 1000);
    await writeBackupFile(join(root, `${seconds}.backup`), node.backup());
    expect(reported()).toBe(seconds);
  }
  await node.close();
  node = await closedLater(openRaftNode(options));
  expect(reported()).toBeUndefined();
});

describe.each(["node", "wrapped node", "group"])("a failing event handler of a %s", (kind) => {
  test.each(["the logger", "a process warning"])("is reported only through %s", async (target) => {
    const emitWarning = vi.spyOn(process, "emitWarning").mockReturnValue();
    const logger = new Recorder();
    const options = { ...(await optionsOf("a"))(), stateMachine: mailer, ...(target === "the logger" && { logger }) };
    const original = await (kind === "group"
      ? (await closedLater(openRaftHost(options))).createGroup("one")
      : closedLater(openRaftNode(options)));
    const node = kind === "wrapped node" ? new Proxy({ ...original }, {}) : original;
    opened.push(mailer.handle(node, { mail: () => Promise.reject(new Error("the mailbox is full")) }));
    await mailer.client(node).send();
    const reports = () =>
      [logger.calls, emitWarning.mock.calls].map((calls) => /event mail .* the mailbox is full/.test(JSON.stringify(calls)));
    await expect.poll(reports, LONG_TIMEOUT).toEqual([target === "the logger", target !== "the logger"]);
  });
});

describe("failed", () => {
  const bug = new Error("a bug in apply");
  const stateMachine = () => ({
    apply(): never {
      throw bug;
    },
    snapshot: () => [],
    restore: () => undefined,
  });
  const peek = (promise: Promise<unknown>) => Promise.race([promise, Promise.resolve("pending")]);

  test("resolves with the cause when a node fails", async () => {
    const node = await closedLater(openRaftNode({ ...(await optionsOf("a"))(), stateMachine }));
    await expect(node.propose(Uint8Array.of(1))).rejects.toThrow(bug.message);
    expect(await node.failed).toMatchObject({ code: "failed", message: node.status().failure, cause: bug });
  });

  test("stays pending when a node is closed", async () => {
    const node = await openRaftNode((await optionsOf("a"))());
    await node.close();
    expect(await peek(node.failed)).toBe("pending");
  });

  test("resolves for a failed group alone, and for all groups when their host fails", async () => {
    const options = { ...(await optionsOf("a"))(), stateMachine };
    const host = await closedLater(openRaftHost(options));
    const [one, two] = await Promise.all([host.createGroup("one"), host.createGroup("two")]);
    await expect(one.propose(Uint8Array.of(1))).rejects.toThrow(bug.message);
    expect(await one.failed).toMatchObject({ cause: bug });
    expect([await peek(host.failed), await peek(two.failed)]).toEqual(["pending", "pending"]);

    renameSync(options.directory, join(root, "moved"));
    await expect(host.createGroup("three")).rejects.toMatchObject({ code: "failed" });
    expect([await host.failed, await two.failed]).toMatchObject([{ code: "failed" }, { code: "failed" }]);
  });
});

test("the alerting rules use only documented metrics", () => {
  const read = (path: string) => readFileSync(new URL(`../../../../${path}`, import.meta.url), "utf8");
  const used = read("examples/deploy/raft-alerts.yaml").match(/(?<=quorate_raft_)\w+/g);
  expect(used?.filter((name) => !read("docs/guides/monitoring.md").includes(`\`${name}\``))).toEqual([]);
});
