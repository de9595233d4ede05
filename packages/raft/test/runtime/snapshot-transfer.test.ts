/** Snapshot transfers between complete nodes: after a lost connection, after a leader change, and with a rate limit. */
import { describe, expect, test } from "vitest";
import type { Progress } from "../../src/core/index.js";
import { submitRead } from "../../src/runtime/group/requests.js";
import type { NodeEvent, RaftNodeOptions } from "../../src/runtime/index.js";
import { memberName } from "../../src/runtime/member-id.js";
import { Tally, VirtualNodes } from "./virtual-nodes.js";

/** With these options, a snapshot has a few hundred bytes and takes about a dozen chunks. */
const OPTIONS: Partial<RaftNodeOptions<Tally>> = { snapshotLogEntries: 5, trailingEntries: 0, snapshotChunkBytes: 20 };
const FIVE = ["a", "b", "c", "d", "e"];

/** A cluster in which one node has returned after the others compacted the entries that it needs. */
function withOneLeftBehind(
  names: readonly string[],
  options = OPTIONS,
  each: (name: string) => Partial<RaftNodeOptions<Tally>> = () => ({}),
): { nodes: VirtualNodes; late: string; leader: string } {
  const nodes = new VirtualNodes(names, options, each);
  const leader = nodes.lead();
  const late = names.find((name) => name !== leader) ?? "";
  nodes.kill(late);
  write(nodes, leader, 20);
  nodes.start(late);
  return { nodes, late, leader };
}

function write(nodes: VirtualNodes, at: string, count: number): void {
  for (let each = 0; each < count; each += 1) {
    const written = nodes.propose(at);
    nodes.until("a write", () => written.settled !== null);
    expect(written.settled?.error).toBeNull();
  }
}

function progressOf(nodes: VirtualNodes, leader: string, follower: string): Progress | undefined {
  const progress = nodes.node(leader).host.running?.raft.progress ?? new Map<string, Progress>();
  return [...progress.values()].find(({ id }) => memberName(id) === follower);
}

function happened<Type extends NodeEvent["type"]>(
  nodes: VirtualNodes,
  name: string,
  type: Type,
): readonly Extract<NodeEvent, { type: Type }>[] {
  return nodes.node(name).events.filter((event): event is Extract<NodeEvent, { type: Type }> => event.type === type);
}

function partial(nodes: VirtualNodes, name: string): readonly string[] {
  return nodes.node(name).virtualDisk.paths.filter((path) => path.includes("receiving"));
}

/** Signs its snapshot chunks, so that nodes with the same state can produce different bytes. */
class SignedTally extends Tally {
  readonly #signature: number;
  #seen: number | null = null;

  constructor(signature: string) {
    super();
    this.#signature = signature.charCodeAt(0);
  }

  override *snapshot(): Iterable<Uint8Array> {
    yield Uint8Array.of(this.count & 255);
    for (let page = 0; page < 20; page += 1) yield new Uint8Array(10).fill(this.#signature);
  }

  override restore(chunk: Uint8Array): void {
    if (chunk.length === 1) return super.restore(chunk);
    this.#seen ??= chunk[0] ?? 0;
    for (const byte of chunk) if (byte !== this.#seen) throw new Error("half of this snapshot is of another one");
  }
}

describe("an interrupted snapshot transfer", () => {
  test("resumes at its offset as soon as the connection is restored", () => {
    const { nodes, late, leader } = withOneLeftBehind(["a", "b", "c"]);
    nodes.until("half of the snapshot", () => (progressOf(nodes, leader, late)?.snapshot?.offset ?? 0) >= 100);
    nodes.network.reset(nodes.node(leader).address, nodes.node(late).address);
    const resetAt = nodes.now;
    nodes.until("the transfer goes on", () => happened(nodes, leader, "snapshotResumed").length > 0);
    // A connection is redialed after 50 ms, and the election timeout is one second.
    expect(nodes.now - resetAt).toBeLessThan(0.2);
    expect(happened(nodes, leader, "snapshotResumed")).toMatchObject([{ after: "reconnect" }]);
    nodes.until("it is whole", () => happened(nodes, late, "snapshotRestored").length > 0);
    expect(happened(nodes, leader, "snapshotSending").length).toBe(1);
    expect(partial(nodes, late)).toEqual([]);
  });

  /** The leader is killed when the follower has half of its snapshot. */
  function withNextLeader(each: (name: string) => Partial<RaftNodeOptions<Tally>>): { nodes: VirtualNodes; late: string } {
    const { nodes, late, leader } = withOneLeftBehind(FIVE, OPTIONS, each);
    nodes.until("half of the snapshot", () => (progressOf(nodes, leader, late)?.snapshot?.offset ?? 0) >= 200);
    nodes.kill(leader);
    expect(partial(nodes, late).length).toBe(1);
    nodes.until("it is whole", () => happened(nodes, late, "snapshotRestored").length > 0);
    return { nodes, late };
  }

  test("is resumed by the next leader if it has an identical snapshot", () => {
    const { nodes, late } = withNextLeader(() => ({ stateMachine: () => new SignedTally("x") }));
    const [resumed] = happened(nodes, late, "snapshotResumed");
    expect(resumed).toMatchObject({ after: "newLeader" });
    expect(resumed?.offset).toBeGreaterThanOrEqual(200);
    expect(partial(nodes, late)).toEqual([]);
    const leader = nodes.lead();
    write(nodes, leader, 1);
    nodes.until("the same state", () => nodes.node(late).host.running?.runner.machine.count === 21);
  });

  test("restarts under the next leader if it has serialized the same state differently", () => {
    const { nodes, late } = withNextLeader((name) => ({ stateMachine: () => new SignedTally(name) }));
    expect(happened(nodes, late, "snapshotResumed")).toEqual([]);
    nodes.until("the same state", () => nodes.node(late).host.running?.runner.machine.count === 20);
    expect(partial(nodes, late)).toEqual([]);
  });
});

test("a partial snapshot is discarded if the next leader can send log entries instead", () => {
  const options = (name: string): Partial<RaftNodeOptions<Tally>> => (name === "a" ? {} : { snapshotLogEntries: 1000 });
  const { nodes, late, leader } = withOneLeftBehind(FIVE, OPTIONS, options);
  expect(leader).toBe("a");
  nodes.until("half of the snapshot", () => (progressOf(nodes, leader, late)?.snapshot?.offset ?? 0) >= 60);
  nodes.kill(leader);
  expect(partial(nodes, late).length).toBe(1);
  nodes.until("it has caught up", () => nodes.node(late).host.running?.runner.machine.count === 20);
  nodes.run(10);
  expect(happened(nodes, late, "snapshotDropped").length).toBe(1);
  expect(happened(nodes, late, "snapshotRestored")).toEqual([]);
  expect(partial(nodes, late)).toEqual([]);
});

test("chunks are sent as fast as the rate limit allows, not once per heartbeat", () => {
  const { nodes, late, leader } = withOneLeftBehind(["a", "b", "c"], { ...OPTIONS, snapshotBytesPerSecond: 65_536 });
  nodes.until("it is sent", () => progressOf(nodes, leader, late)?.state === "snapshot");
  const begunAt = nodes.now;
  nodes.until("it is whole", () => happened(nodes, late, "snapshotRestored").length > 0);
  expect(nodes.now - begunAt).toBeLessThan(0.5);
});

test("all nodes take snapshots at the same indexes, whatever batches they apply", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], { snapshotLogEntries: 7, trailingEntries: 0 });
  const leader = nodes.lead();
  for (let burst = 0; burst < 10; burst += 1) {
    for (let each = 0; each < 11; each += 1) nodes.propose(leader);
    nodes.run(100);
  }
  const indexes = nodes.nodes.map(({ name }) => happened(nodes, name, "snapshotTaken").map((event) => event.lastIncludedIndex));
  // In the middle of a burst, which is applied as one batch.
  expect(indexes[0]?.slice(0, 2)).toEqual([7, 14]);
  expect(indexes[0]?.length).toBeGreaterThan(5);
  for (const each of indexes) expect(each).toEqual(indexes[0]);
});

describe("a long snapshot transfer", () => {
  /** A state of a few kilobytes. Each chunk is a tenth of the rate limit per second. */
  class LargeTally extends SignedTally {
    override *snapshot(): Iterable<Uint8Array> {
      yield Uint8Array.of(this.count & 255);
      for (let page = 0; page < 200; page += 1) yield new Uint8Array(1000).fill(7);
    }
  }
  const SLOWLY = {
    ...OPTIONS,
    snapshotChunkBytes: 1024 * 1024,
    snapshotBytesPerSecond: 65_536,
    stateMachine: () => new LargeTally("x"),
  };

  test("respects its rate limit, and disrupts neither the leader's quorum nor its writes", () => {
    const { nodes, late, leader } = withOneLeftBehind(["a", "b", "c"], SLOWLY);
    nodes.until("it is sent", () => progressOf(nodes, leader, late)?.state === "snapshot");
    const begunAt = nodes.now;
    // The third node is down for most of the transfer, so the leader's quorum depends on the recipient.
    const third = ["a", "b", "c"].find((name) => name !== leader && name !== late) ?? "";
    nodes.kill(third);
    nodes.run(1800);
    expect(nodes.leader).toBe(leader);
    nodes.start(third);
    const writing = nodes.writing(leader);
    nodes.until("it is whole", () => happened(nodes, late, "snapshotRestored").length > 0);
    writing.stop();
    // 200 KB at 64 KiB a second.
    expect(nodes.now - begunAt).toBeGreaterThan(3);
    expect(nodes.now - begunAt).toBeLessThan(4);
    expect(writing.done()).toBeGreaterThan(50);
    expect(writing.failed).toEqual([]);
    expect(happened(nodes, leader, "quorumLost")).toEqual([]);
    for (const name of ["a", "b", "c"]) expect(nodes.node(name).host.status().currentTerm).toBe(1);
  });

  test("finishes the snapshot that it started, despite newer ones, and replication continues from there", () => {
    const { nodes, late, leader } = withOneLeftBehind(["a", "b", "c"], { ...SLOWLY, snapshotLogEntries: 100 }, () => ({}));
    // Wait for the first snapshot.
    write(nodes, leader, 100);
    nodes.kill(late);
    nodes.run(1200);
    write(nodes, leader, 150);
    nodes.start(late);
    nodes.until("it is sent", () => progressOf(nodes, leader, late)?.state === "snapshot");
    const taken = happened(nodes, leader, "snapshotTaken").length;
    const writing = nodes.writing(leader);
    nodes.until("it has caught up", () => progressOf(nodes, leader, late)?.state === "replicate");
    writing.stop();
    expect(happened(nodes, leader, "snapshotTaken").length).toBeGreaterThan(taken + 1);
    expect(happened(nodes, leader, "snapshotSending").length).toBe(1);
    nodes.until("all is equal", () => {
      const [one, other] = [leader, late].map((name) => nodes.node(name).host.status().lastApplied);
      return one === other;
    });
    expect(happened(nodes, leader, "snapshotSending").length).toBe(1);
  });
});

test("a read that waits for an index is served once a snapshot covers it, even without further writes", () => {
  const nodes = new VirtualNodes(["a", "b", "c"], OPTIONS);
  const leader = nodes.lead();
  const late = leader === "c" ? "b" : "c";
  nodes.kill(late);
  const raft = nodes.node(leader).host.running?.raft;
  while ((raft?.commitIndex ?? 0) % 5 !== 0 || (raft?.commitIndex ?? 0) < 20) write(nodes, leader, 1);
  nodes.until("a snapshot of all there is", () => raft?.logStart.index === raft?.commitIndex);
  nodes.start(late);
  nodes.until("a leader", () => nodes.node(late).host.running?.raft.leaderId !== null);
  const reported: (string | number)[] = [];
  for (const consistency of ["linearizable", { atLeast: 20 }] as const)
    submitRead(nodes.node(late).host, consistency, 5000, (error, machine) =>
      reported.push(error?.code ?? machine?.count ?? "nothing"),
    );
  nodes.until("the snapshot", () => happened(nodes, late, "snapshotRestored").length > 0);
  nodes.run(10);
  expect(reported).toEqual([19, 19]);
});
