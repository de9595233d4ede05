/**
 * A cluster of one node, with everything that a node does to its disk: identity, log, snapshots, compaction, and restarts after a
 * close, a kill, or a kill while opening.
 *
 * After a crash, the boot number must be new, the term must not be lower, and the vote must be the same. What was durable must be
 * in the log or in the snapshot. Every acknowledged operation must be applied, in order, and none twice.
 */
import type { Index, Term } from "../../../src/core/index.js";
import { crc32c } from "../../../src/runtime/index.js";
import type { Disk } from "../../../src/runtime/ports.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { Scheduler } from "../../../src/sim/ports/scheduler.js";
import { VirtualNetwork } from "../../../src/sim/ports/virtual-network.js";
import { RecordingDisk } from "./recording-disk.js";
import type { CrashCase } from "./run.js";
import { commandOf, openAlone, proposeTo, startNode, type VirtualNode } from "./virtual-node.js";

const SECOND = 1_000_000;
const NAME = "a";

export interface ExpectedNode {
  /** The latest boot that completed. The next one must be higher. */
  readonly boot: number;
  readonly term: Term;
  readonly vote: string | null;
  readonly durable: { readonly index: Index; readonly term: Term };
  /** Acknowledged operations, in order. The list grows later; only the first `acknowledgedCount` count here. */
  readonly acknowledged: readonly number[];
  readonly acknowledgedCount: number;
  /** Operations 1 to this number were proposed. */
  readonly asked: number;
}

export interface NodeFound {
  readonly boot: number;
  /** As the node opened. */
  readonly term: Term;
  readonly vote: string | null;
  readonly snapshotIndex: Index;
  readonly lastIndex: Index;
  readonly termAt: (index: Index) => Term | null;
  /** The operations once the node leads and has applied its log. */
  readonly operations: readonly number[];
  readonly chain: number;
  readonly end: Pick<ExpectedNode, "term" | "vote" | "durable">;
}

/** Options of `nodeCase`. */
export interface NodeCaseOptions {
  readonly seed: number;
  readonly operations: number;
  readonly wrap?: (disk: Disk) => Disk;
}

const NOTHING: ExpectedNode = {
  boot: 0,
  term: 0,
  vote: null,
  durable: { index: 0, term: 0 },
  acknowledged: [],
  acknowledgedCount: 0,
  asked: 0,
};

/** A single-node cluster, with snapshots, compaction and kills. */
export function nodeCase(options: NodeCaseOptions): CrashCase<ExpectedNode, NodeFound> {
  return {
    name: `a single node, seed ${options.seed}`,
    recording: record(options),
    nothing: NOTHING,
    recover,
    judge: findError,
    whileRecovering: (expected) => expected,
    afterRecovery: (expected, { boot, operations, end }) => ({
      ...expected,
      ...end,
      boot,
      acknowledged: operations,
      acknowledgedCount: operations.length,
    }),
    unread: (path) => path.endsWith(".tmp"),
  };
}

function recover(disk: Disk): NodeFound {
  const { node, scheduler } = openAlone({ name: NAME, initialMembers: [NAME], disk, random: new SeededRandom(5, 10) });
  const { host } = node;
  // In an unused directory, the core starts a moment after the node has opened.
  scheduler.runUntil(() => host.running !== null, SECOND);
  const raft = host.running?.raft;
  if (raft === undefined) throw new Error("it does not start as a member");
  const { currentTerm, votedFor, lastLogIndex, snapshot } = raft;
  const termsThere = new Map<Index, Term | null>();
  for (let index = raft.logStart.index; index <= lastLogIndex; index += 1) termsThere.set(index, raft.termAt(index));
  const leads = (): boolean =>
    node.failure !== null ||
    (raft.role === "leader" && raft.lastApplied === raft.lastLogIndex && raft.lastLogTerm === raft.currentTerm);
  if (!scheduler.runUntil(leads, 20 * SECOND)) throw new Error("it does not become leader within 20 s");
  if (node.failure !== null) throw new Error(`it has failed: ${node.failure}`);
  const { machine } = host.running?.runner ?? { machine: null };
  return {
    boot: host.status().boot,
    term: currentTerm,
    vote: votedFor,
    snapshotIndex: snapshot.lastIncludedIndex,
    lastIndex: lastLogIndex,
    termAt: (index) => termsThere.get(index) ?? null,
    operations: machine?.operations ?? [],
    chain: machine?.chain ?? 0,
    end: {
      term: raft.currentTerm,
      vote: raft.votedFor,
      durable: { index: raft.durableIndex, term: raft.termAt(raft.durableIndex) ?? 0 },
    },
  };
}

function findError(found: NodeFound, expected: ExpectedNode): string | null {
  if (found.boot <= expected.boot) return `it starts as boot ${found.boot}, but boot ${expected.boot} had already been used`;
  if (found.term < expected.term) return `it restarts in term ${found.term}, but term ${expected.term} was durable`;
  if (found.term === expected.term && found.vote !== expected.vote)
    return `it restarts with a vote for ${found.vote} in term ${found.term}, but the durable vote was for ${expected.vote}`;
  const { index, term } = expected.durable;
  if (found.lastIndex < index) return `its log ends at ${found.lastIndex}, but entry ${index} was durable`;
  const there = found.termAt(index);
  if (there === null && index > found.snapshotIndex) return `entry ${index} was durable, but is missing`;
  if (there !== null && there !== term) return `entry ${index} has term ${there}, but the durable entry had term ${term}`;
  return findWrongOperation(found, expected);
}

function findWrongOperation({ operations, chain }: NodeFound, expected: ExpectedNode): string | null {
  const positions = new Map(operations.map((operation, at) => [operation, at]));
  if (positions.size !== operations.length) return "an operation is applied twice";
  const unknown = operations.find((operation) => operation < 1 || operation > expected.asked);
  if (unknown !== undefined) return `operation ${unknown} is applied, but no client requested it`;
  let before = -1;
  for (const operation of expected.acknowledged.slice(0, expected.acknowledgedCount)) {
    const at = positions.get(operation);
    if (at === undefined) return `operation ${operation} was acknowledged and is lost`;
    if (at < before) return `operation ${operation} is applied in a different order than it was acknowledged`;
    before = at;
  }
  const checksum = operations.reduce((sum, operation) => {
    const command = commandOf(operation);
    return crc32c(command, 0, command.length, sum);
  }, 0);
  return chain === checksum ? null : "the state does not match the applied operations";
}

// ---- The workload ----

function record({ seed, operations, wrap = (disk) => disk }: NodeCaseOptions): RecordingDisk<ExpectedNode> {
  const scheduler = new Scheduler();
  const random = new SeededRandom(seed, 1);
  const latency = new SeededRandom(seed, 2);
  const recording = new RecordingDisk<ExpectedNode>(undefined, (operation, _path, complete) => {
    const isSync = operation === "sync" || operation === "syncDirectory";
    scheduler.schedule(isSync ? latency.between(50, 2000) : latency.between(1, 60), complete);
  });
  const acknowledged: number[] = [];
  let expected: ExpectedNode = { ...NOTHING, acknowledged };
  const expect = (change: Partial<ExpectedNode>): void => {
    expected = { ...expected, ...change };
    recording.expect(expected);
  };
  let starts = 0;
  const start = (): VirtualNode => {
    starts += 1;
    const network = new VirtualNetwork({ scheduler, random: new SeededRandom(seed, 1000 + starts) });
    const node: VirtualNode = startNode({
      name: NAME,
      initialMembers: [NAME],
      scheduler,
      network,
      disk: wrap(recording.mount()),
      random: new SeededRandom(seed, 2000 + starts),
      onEvent: (event) => {
        const raft = node.host.running?.raft;
        if (raft === undefined) return;
        // The node counted its own vote, so its term and vote are durable.
        if (event.type === "roleChanged" && event.role === "leader") expect({ term: raft.currentTerm, vote: raft.votedFor });
        if (event.type === "entriesDurable")
          expect({ durable: { index: event.durableIndex, term: raft.termAt(event.durableIndex) ?? 0 } });
      },
    });
    return node;
  };
  const opened = (node: VirtualNode): VirtualNode => {
    scheduler.runUntil(() => node.opened !== null || node.failure !== null, 20 * SECOND);
    if (node.failure !== null || node.opened?.error != null)
      throw node.opened?.error ?? new Error(node.failure ?? "it does not open");
    expect({ boot: node.host.status().boot });
    return node;
  };
  const propose = (node: VirtualNode): void => {
    const operation = expected.asked + 1;
    expect({ asked: operation });
    proposeTo(node, operation, () => {
      acknowledged.push(operation);
      expect({ acknowledgedCount: acknowledged.length });
    });
  };
  const kill = (node: VirtualNode): void => {
    node.clock.kill();
    recording.mount();
  };

  let node = opened(start());
  while (recording.operations < operations) {
    for (let count = random.between(1, 4); count > 0; count -= 1) propose(node);
    scheduler.runUntil(() => node.failure !== null, random.below(30_000));
    if (node.failure !== null) throw new Error(node.failure);
    if (!random.chance(80)) continue;
    if (random.chance(300)) {
      let closed = false;
      node.host.close(() => {
        closed = true;
      });
      scheduler.runUntil(() => closed, 20 * SECOND);
    }
    kill(node);
    if (random.chance(400)) {
      const short = start();
      scheduler.runUntil(() => short.opened !== null, random.below(12_000));
      kill(short);
    }
    node = opened(start());
  }
  return recording;
}
