/** With the metrics of real nodes, each alert fires during its fault, and clears after the repair. */
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, openRaftHost, openRaftNode, openReplica, type StateMachine, writeBackupFile } from "@quorate/raft";
import { createTestCluster, type TestClusterOptions } from "@quorate/raft/testing";
import { freePorts, Processes, present } from "@quorate/test-support";
import { openStore } from "quorate";
import { afterAll, describe, expect, onTestFinished, test } from "vitest";
import { missing, type RuleSet, testRules } from "./promtool.js";

const processes = new Processes();
afterAll(() => processes.endAll());

/** Null stands for a target that does not respond. */
type Targets = Record<string, { metrics(): string } | null>;

/** Records scrapes and the alerts that are expected between them, for promtool to replay. */
class Timeline {
  readonly #scrapes: Map<string, string>[] = [];
  readonly #expected: Record<string, string[]> = {};
  readonly #intervalMinutes: number;

  constructor(intervalMinutes = 1) {
    this.#intervalMinutes = intervalMinutes;
  }

  /** Records the current metrics for `count` intervals. */
  scrape(targets: Targets, count = 20): this {
    const samples = new Map<string, string>();
    for (const [instance, target] of Object.entries(targets)) {
      const text = target === null ? "up{} 0" : `up{} 1\n${target.metrics()}`;
      // Pods often have a label `role`. Prometheus then renames the metric's own label.
      for (const [, name, labels = "", value = ""] of text.matchAll(/^(\w+)\{(.*)\} (\S+)$/gm))
        samples.set(
          `${name}{job="shop",instance="${instance}",role="backend",${labels.replace(/\brole=/, "exported_role=")}}`,
          value,
        );
    }
    this.#scrapes.push(...Array.from({ length: count }, () => samples));
    return this;
  }

  /** Exactly these alerts must be firing after the latest scrape. */
  firing(...alerts: string[]): void {
    this.#expected[`${(this.#scrapes.length - 1) * this.#intervalMinutes}m`] = alerts;
  }

  /** Promtool's report of wrong alerts, or null if there are none. */
  mismatches(ruleSet?: RuleSet): string | null {
    const names = new Set(this.#scrapes.flatMap((samples) => [...samples.keys()]));
    const input = [...names].map((series) => ({
      series,
      values: this.#scrapes.map((each) => each.get(series) ?? "stale").join(" "),
    }));
    const { status, stdout, stderr } = testRules(
      processes.folder(),
      'ALERTS{alertstate="firing"}',
      `${this.#intervalMinutes}m`,
      input,
      this.#expected,
      ruleSet,
    );
    return status === 0 ? null : stdout + stderr;
  }
}

const notes = defineMachine({
  version: 1,
  initial: [] as string[],
  events: {} as { announced: null },
  commands: {
    add: (state, text: string) => state.push(text),
    announce() {
      this.emit("announced", null);
    },
  },
});
const logger = { debug() {}, info() {}, warn() {}, error() {} };

function closedLater<T extends { close(): Promise<void> }>(opened: T): T {
  onTestFinished(() => opened.close());
  return opened;
}

async function virtual(options: TestClusterOptions = {}) {
  const cluster = closedLater(await createTestCluster(notes, { seed: 1, now: 0, ...options }));
  const leader = await cluster.leader();
  /** The running nodes, once their readiness checks and short-lived warnings have caught up. */
  const targets = async (ms = 20_000): Promise<Targets> => {
    for (const node of cluster.nodes) node.metrics();
    await cluster.advance(ms);
    return Object.fromEntries(cluster.nodes.map((node) => [node.id, node]));
  };
  return { cluster, leader, targets, timeline: new Timeline() };
}

describe.skipIf(missing)("in virtual time", () => {
  test("members and their targets disappear one by one", async () => {
    const { cluster, targets, timeline } = await virtual();
    timeline.scrape(await targets()).firing();
    cluster.crash("c");
    timeline.scrape({ ...(await targets()), c: null }).firing("ScrapeFailing", "MemberUnreachable");
    timeline.scrape(await targets()).firing("MemberUnreachable");
    cluster.crash("b");
    timeline.scrape(await targets()).firing("NoLeader", "NotReady", "Warnings");
    timeline.scrape({}).firing("MetricsMissing");
    await cluster.restart("b");
    timeline.scrape(await targets()).firing("MemberUnreachable");
    await cluster.node("a").membership.remove("c");
    timeline.scrape(await targets()).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  test("the leader keeps changing", async () => {
    const { cluster, targets, timeline } = await virtual();
    for (let round = 0; round < 15; round += 1) {
      const leader = await cluster.leader();
      await leader.transferLeadership();
      timeline.scrape(await targets(2000), 2);
    }
    timeline.firing("LeaderUnstable");
    timeline.scrape(await targets()).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  test("the cluster is overloaded", async () => {
    const { leader, targets, timeline } = await virtual({ nodeOptions: { maxPendingProposals: 4 } });
    for (let round = 0; round < 15; round += 1) {
      await Promise.allSettled(Array.from({ length: 10 }, () => notes.client(leader).add("x")));
      timeline.scrape(await targets(1000), 1);
    }
    timeline.firing("Shedding", "CommandsFailing", "Warnings");
    timeline.scrape(await targets()).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  test("an event has no handler", async () => {
    const { leader, targets, timeline } = await virtual();
    await notes.client(leader).announce();
    timeline.scrape(await targets(70_000)).firing("EventsStuck", "Warnings");
    notes.handle(leader, { announced() {} });
    timeline.scrape(await targets()).firing();
    expect(timeline.mismatches()).toBeNull();
  });
});

describe.skipIf(missing)("on sockets and files", () => {
  const common = { logger, segmentBytes: 1024 * 1024 };
  const addresses = async (count: number) => (await freePorts(count)).map((port) => `127.0.0.1:${port}`);
  const metricsOf = (target: { metrics(): string }) => expect.poll(() => target.metrics());
  const READY = /^quorate_raft_ready\S+ 1$/m;

  test("a log entry is damaged", async () => {
    const [folder, timeline] = [processes.folder(), new Timeline()];
    const cluster = (await addresses(3)).map((address, index) => ({ name: `m${index}`, address }));
    const open = (id: string) =>
      openRaftNode({ ...common, id, cluster, directory: join(folder, id), stateMachine: notes }).then(closedLater);
    const nodes = await Promise.all([open("m0"), open("m1"), open("m2")]);
    for (const text of ["damage this", "second", "third"]) await notes.client(nodes[0], { timeoutMs: 60_000 }).add(text);
    await Promise.all(nodes.map((node) => node.close()));
    const files = readdirSync(join(folder, "m0/log")).map((name) => join(folder, "m0/log", name));
    const file = present(
      files.find((each) => readFileSync(each).includes("damage this")),
      "segment with the entry",
    );
    writeFileSync(file, readFileSync(file, "latin1").replace("damage this", "Damage this"), "latin1");

    const node = await open("m0");
    await metricsOf(node).toMatch(/^quorate_raft_ready\S+ 0$/m);
    expect(node.status().warnings.join()).toContain("cannot vote");
    timeline.scrape({ node }).firing("Warnings", "NoLeader", "NotReady");
    await Promise.all([open("m1"), open("m2")]);
    await expect.poll(() => node.status()).toMatchObject({ recovering: null, peers: [{ connected: true }, { connected: true }] });
    await metricsOf(node).toMatch(READY);
    expect(node.status().warnings.join()).not.toContain("cannot vote");
    timeline.scrape({ node }).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  test("a member diverges, until it replays the log with the right program", async () => {
    const [folder, timeline] = [processes.folder(), new Timeline()];
    const cluster = (await addresses(2)).map((address, index) => ({ name: `m${index}`, address }));
    const open = (id: string, result: number) => {
      const stateMachine = (): StateMachine => ({
        apply: (entries) => entries.map(() => Uint8Array.of(result)),
        snapshot: () => [],
        restore() {},
      });
      return openRaftNode({ ...common, id, cluster, directory: join(folder, id), stateMachine }).then(closedLater);
    };
    const [node, wrong] = await Promise.all([open("m0", 0), open("m1", 1)]);
    await metricsOf(node).toMatch(READY);
    await node.propose(Uint8Array.of(1));
    await expect.poll(() => node.status().divergences).toHaveLength(1);
    timeline.scrape({ node }).firing("Diverged", "Warnings");
    await wrong.close();
    await metricsOf(await open("m1", 0)).toMatch(READY);
    await expect.poll(() => node.status().divergences).toEqual([]);
    await metricsOf(node).toMatch(READY);
    timeline.scrape({ node }).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  const replica = (address: string, voters: number, discover: () => string[]) =>
    openReplica({
      ...common,
      address,
      discover,
      voters,
      expect: 1,
      insecure: true,
      directory: processes.folder(),
      stateMachine: notes,
    }).then(closedLater);

  test("there are too few replicas, and then two clusters", async () => {
    const timeline = new Timeline();
    const [first = "", second = "", third = "", foreign = ""] = await addresses(4);
    const listed = [first];
    const [a, other] = await Promise.all([replica(first, 3, () => listed), replica(foreign, 1, () => [foreign])]);
    await Promise.all([a.ready, other.ready]);
    await metricsOf(a).toMatch(READY);
    timeline.scrape({ a }).firing("ReducedRedundancy");
    listed.push(second, third);
    await Promise.all([second, third].map((address) => replica(address, 3, () => listed)));
    await metricsOf(a).not.toContain("reducedRedundancy");
    timeline.scrape({ a }).firing();
    listed.push(foreign);
    await metricsOf(a).toContain("secondCluster");
    expect(a.status().alarms[0]?.message).toContain("move their data aside");
    timeline.scrape({ a }).firing("ReplicaConflict");
    await other.close();
    await metricsOf(a).not.toContain("secondCluster");
    timeline.scrape({ a }).firing();
    expect(timeline.mismatches()).toBeNull();
  });

  test("a store has too few replicas, and then finds a second cluster", async () => {
    const timeline = new Timeline();
    const [first = "", second = "", third = "", foreign = ""] = await addresses(4);
    const listed = [first];
    const options = { ...common, expect: 1, voters: 3, insecure: true, metrics: true };
    const open = (peerAddress: string, discover = () => listed) =>
      openStore({ ...options, peerAddress, discover, directory: processes.folder() }).then(closedLater);
    const [store, other] = await Promise.all([open(first), open(foreign, () => [foreign])]);
    const scrapeWith = async (alarms: string[]) => {
      await expect.poll(async () => (await store.metrics()).match(/(?<=discovery_alarm\{type=")\w+/g) ?? []).toEqual(alarms);
      const text = await store.metrics();
      return timeline.scrape({ store: { metrics: () => text } });
    };
    (await scrapeWith(["reducedRedundancy"])).firing("ReducedRedundancy");
    listed.push(second, third);
    await Promise.all([open(second), open(third)]);
    listed.push(foreign);
    (await scrapeWith(["secondCluster"])).firing("ReplicaConflict");
    await other.close();
    (await scrapeWith([])).firing();
    expect(timeline.mismatches("Store")).toBeNull();
  });

  test("a host needs backups only once it has a group", async () => {
    const timeline = new Timeline(60);
    const cluster = (await addresses(1)).map((address) => ({ name: "a", address }));
    const host = closedLater(
      await openRaftHost({ ...common, id: "a", cluster, directory: processes.folder(), stateMachine: () => notes() }),
    );
    await metricsOf(host).toMatch(READY);
    timeline.scrape({ host }, 30).firing();
    const group = await host.createGroup("g");
    await notes.client(group).add("x");
    timeline.scrape({ host }, 30).firing("BackupStale");
    await writeBackupFile(join(processes.folder(), "g.backup"), group.backup());
    timeline.scrape({ host }, 1).firing();
    expect(timeline.mismatches()).toBeNull();
  });
});
