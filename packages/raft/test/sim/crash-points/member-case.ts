/**
 * Crashes the disk of one member of a three-node cluster. The other two make it vote, append, truncate, fall behind and install
 * snapshots.
 *
 * When reopened on its own, the member must honor every term, vote, acknowledgement and snapshot installation that it has
 * reported, and must hold only entries that a leader created.
 */
import type { Entry, Index, Message, Term } from "../../../src/core/index.js";
import { crc32c, type NodeEvent } from "../../../src/runtime/index.js";
import { memberName } from "../../../src/runtime/member-id.js";
import type { Disk, Transport } from "../../../src/runtime/ports.js";
import { decodePayload } from "../../../src/runtime/wire/payload.js";
import { SeededRandom } from "../../../src/sim/ports/random.js";
import { VirtualCluster } from "../../runtime/log/virtual-cluster.js";
import { RecordingDisk } from "./recording-disk.js";
import type { CrashCase } from "./run.js";
import { openAlone, proposeTo, type VirtualNode } from "./virtual-node.js";

const SECOND = 1_000_000;
const MEMBERS = ["a", "b", "c"];
/** The member whose disk is crashed. */
const SUBJECT = "b";
const OTHERS = MEMBERS.filter((name) => name !== SUBJECT);

export interface ExpectedMember {
  readonly boot: number;
  /** The highest term that it has sent. */
  readonly term: Term;
  readonly vote: { readonly term: Term; readonly candidate: string } | null;
  readonly acknowledged: { readonly index: Index; readonly term: Term };
}

export interface MemberFound {
  readonly boot: number;
  readonly term: Term;
  readonly vote: string | null;
  /** False if the member never bootstrapped, and is waiting for the others. */
  readonly takesPart: boolean;
  readonly snapshotIndex: Index;
  readonly lastIndex: Index;
  readonly termAt: (index: Index) => Term | null;
  readonly entries: readonly Entry[];
  /** The operations in the snapshot and in the committed part of the log. */
  readonly operations: readonly number[];
}

/** Options of `memberCase`. */
export interface MemberCaseOptions {
  readonly seed: number;
  readonly operations: number;
  /** How many times slower syncs of the log are than syncs of snapshots. Default 1. */
  readonly slowLog?: number;
  readonly wrap?: (disk: Disk) => Disk;
}

/** The result of `memberCase`. */
export interface MemberCase extends CrashCase<ExpectedMember, MemberFound> {
  /** How often the member emitted each type of event. */
  readonly happened: ReadonlyMap<string, number>;
}

const NOTHING: ExpectedMember = { boot: 0, term: 0, vote: null, acknowledged: { index: 0, term: 0 } };

/** One member of three, which votes, leads, is partitioned and receives snapshots. */
export function memberCase(options: MemberCaseOptions): MemberCase {
  const history = new ClusterHistory(options);
  history.run();
  return {
    name: `a member of three, seed ${options.seed}`,
    recording: history.recording,
    happened: history.happened,
    nothing: NOTHING,
    recover,
    judge: (found, expected) => findError(found, expected) ?? findInvention(found, history),
    whileRecovering: (expected) => expected,
    // On its own it sends nothing, but its boot counter must still increase and its term must not decrease.
    afterRecovery: (expected, { boot, term }) => ({ ...expected, boot, term: Math.max(term, expected.term) }),
    unread: (path) => path.endsWith(".tmp"),
  };
}

/** Opens the node alone and lets it campaign for a while. */
function recover(disk: Disk): MemberFound {
  const { node, scheduler } = openAlone({ name: SUBJECT, initialMembers: MEMBERS, disk, random: new SeededRandom(6, 10) });
  const { host } = node;
  const raft = host.running?.raft ?? null;
  const entries: Entry[] = [];
  const terms = new Map<Index, Term | null>();
  if (raft !== null) {
    for (let index = raft.logStart.index; index <= raft.lastLogIndex; index += 1) {
      terms.set(index, raft.termAt(index));
      const entry = raft.entryAt(index);
      if (entry !== null) entries.push(entry);
    }
  }
  const atOpen = {
    boot: host.status().boot,
    takesPart: raft !== null,
    term: raft?.currentTerm ?? 0,
    vote: raft?.votedFor ?? null,
    snapshotIndex: raft?.snapshot.lastIncludedIndex ?? 0,
    lastIndex: raft?.lastLogIndex ?? 0,
  };
  scheduler.runUntil(() => node.failure !== null, 400_000);
  if (node.failure !== null) throw new Error(`it has failed: ${node.failure}`);
  return {
    ...atOpen,
    termAt: (index) => terms.get(index) ?? null,
    entries,
    operations: host.running?.runner.machine.operations ?? [],
  };
}

function findError(found: MemberFound, expected: ExpectedMember): string | null {
  if (found.boot <= expected.boot) return `it starts as boot ${found.boot}, but had already announced boot ${expected.boot}`;
  if (!found.takesPart && expected.term > 0) return `it took part in term ${expected.term}, but has lost its bootstrap record`;
  if (found.term < expected.term) return `it restarts in term ${found.term}, but had sent messages in term ${expected.term}`;
  const { vote } = expected;
  const votedFor = found.vote === null ? null : memberName(found.vote);
  if (vote !== null && found.term === vote.term && votedFor !== vote.candidate)
    return `it voted for ${vote.candidate} in term ${vote.term}, but restarts with a vote for ${votedFor}`;
  const { index, term } = expected.acknowledged;
  if (found.lastIndex < index) return `it acknowledged index ${index}, but its log ends at ${found.lastIndex}`;
  const there = found.termAt(index);
  if (there === null && index > found.snapshotIndex) return `it acknowledged index ${index}, but restarts without it`;
  if (there !== null && there !== term)
    return `it acknowledged index ${index} of term ${term}, but restarts with term ${there} at that index`;
  return null;
}

function findInvention({ entries, operations }: MemberFound, history: ClusterHistory): string | null {
  const strange = entries.find((entry) => history.made.get(`${entry.index}:${entry.term}`) !== digestOf(entry));
  if (strange !== undefined) return `found entry ${strange.index} of term ${strange.term}, which no leader created`;
  const position = operations.findIndex((operation, at) => history.order[at] !== operation);
  return position === -1
    ? null
    : `operation ${operations[position]} is applied at position ${position}, where the cluster applied ${history.order[position]}`;
}

function digestOf({ type, data }: Entry): string {
  return `${type} ${data.length} ${crc32c(data)}`;
}

/** The recorded history of the cluster. */
class ClusterHistory {
  readonly recording: RecordingDisk<ExpectedMember>;
  readonly happened = new Map<string, number>();
  /** Every entry that any log ever held, by index and term. */
  readonly made = new Map<string, string>();
  /** The operations in the order of the log. */
  order: readonly number[] = [];
  readonly #options: MemberCaseOptions;
  readonly #random: SeededRandom;
  readonly #cluster: VirtualCluster;
  readonly #disks = new Map<string, RecordingDisk<never>>();
  #expected = NOTHING;
  #operation = 0;
  #starts = 0;

  constructor(options: MemberCaseOptions) {
    this.#options = options;
    this.#random = new SeededRandom(options.seed, 1);
    this.#cluster = new VirtualCluster(MEMBERS, options.seed);
    const latency = new SeededRandom(options.seed, 2);
    const delay = (operation: string, path: string, complete: () => void): void => {
      const isSync = operation === "sync" || operation === "syncDirectory";
      const factor = path.startsWith("log/") ? (options.slowLog ?? 1) : 1;
      this.#cluster.scheduler.schedule(isSync ? factor * latency.between(50, 1500) : latency.between(1, 60), complete);
    };
    this.recording = new RecordingDisk<ExpectedMember>(undefined, delay);
    for (const name of OTHERS) this.#disks.set(name, new RecordingDisk<never>(undefined, delay));
  }

  run(): void {
    for (const name of MEMBERS) this.#start(name);
    this.#untilLeader();
    // Each scenario runs once in list order, and then they are chosen at random.
    const kinds: readonly (() => void)[] = [
      () => this.#leaveDown(false),
      () => this.#isolateAsLeader(),
      () => this.#leaveDown(true),
      () => this.#restart(SUBJECT),
      () => this.#leaveBehind(this.#random.chance(500)),
      () => this.#restart(this.#random.pick(OTHERS) ?? "a"),
    ];
    for (let step = 0; step < kinds.length || this.recording.operations < this.#options.operations; step += 1) {
      this.#load(this.#random.between(2, 6));
      (kinds[step] ?? this.#random.pick(kinds))?.();
      this.#untilLeader();
    }
    this.#load(3);
    const longest = [...this.#cluster.nodes.keys()].map((name) => this.#cluster.operationsOf(name));
    this.order = longest.reduce((best, each) => (each.length > best.length ? each : best), []);
  }

  #expect(change: Partial<ExpectedMember>): void {
    this.#expected = { ...this.#expected, ...change };
    this.recording.expect(this.#expected);
  }

  // ---- Time ----

  /** Runs the cluster and notes the entries of every log after each step, because an entry may soon be replaced. */
  #run(done: () => boolean, limit: number): boolean {
    const check = (): boolean => {
      for (const [name, { host, failure }] of this.#cluster.nodes) {
        if (failure !== null) throw new Error(`${name} has failed: ${failure}`);
        const raft = host.running?.raft;
        if (raft === undefined) continue;
        for (let index = raft.logStart.index + 1; index <= raft.lastLogIndex; index += 1) {
          const entry = raft.entryAt(index);
          if (entry !== null) this.made.set(`${index}:${entry.term}`, digestOf(entry));
        }
      }
      return done();
    };
    return this.#cluster.scheduler.runUntil(check, limit);
  }

  #pass(limit: number): void {
    this.#run(() => false, limit);
  }

  #untilLeader(among: readonly string[] = MEMBERS): string {
    if (!this.#run(() => this.#cluster.leader(among) !== null, 20 * SECOND)) throw new Error("no leader within 20 s");
    return this.#cluster.leader(among) ?? "";
  }

  // ---- Faults ----

  #load(count: number, to: string = this.#untilLeader()): void {
    const node = this.#cluster.nodes.get(to);
    if (node === undefined) return;
    for (let left = count; left > 0; left -= 1) {
      this.#operation += 1;
      proposeTo(node, this.#operation, () => undefined);
      this.#pass(this.#random.below(3000));
    }
    this.#pass(this.#random.below(20_000));
  }

  /** The member is cut off while the others compact the entries that it misses. Then it gets a snapshot. */
  #leaveBehind(isKilled: boolean): void {
    const heal = this.#cluster.partition([SUBJECT], OTHERS);
    this.#load(14, this.#untilLeader(OTHERS));
    heal();
    this.#takeOver(isKilled);
  }

  /**
   * The member is down while the others elect a leader and compact the entries that it misses. The snapshot comes with a new
   * term.
   */
  #leaveDown(isKilled: boolean): void {
    this.#kill(SUBJECT);
    const before = this.#untilLeader(OTHERS);
    this.#kill(before);
    this.#start(before);
    this.#load(14, this.#untilLeader(OTHERS));
    this.#start(SUBJECT);
    this.#takeOver(isKilled);
  }

  /** Waits until the member has caught up. With `isKilled`, first kills it just after it renames the received snapshot. */
  #takeOver(isKilled: boolean): void {
    const isNamed = (): boolean => {
      const last = this.recording.effects.at(-1);
      return last?.kind === "rename" && last.from.includes("/receiving-");
    };
    if (isKilled && this.#run(isNamed, SECOND)) {
      this.happened.set("killed while installing", (this.happened.get("killed while installing") ?? 0) + 1);
      this.#kill(SUBJECT);
      this.#start(SUBJECT);
    }
    this.#caughtUp();
  }

  /** The member leads, is cut off with entries that will never be committed, and returns to a cluster that has moved on. */
  #isolateAsLeader(): void {
    for (let attempt = 0; attempt < 6 && this.#untilLeader() !== SUBJECT; attempt += 1) this.#restart(this.#untilLeader());
    if (this.#untilLeader() !== SUBJECT) return;
    const heal = this.#cluster.partition([SUBJECT], OTHERS);
    this.#load(this.#random.between(1, 4), SUBJECT);
    this.#load(this.#random.chance(600) ? 12 : 2, this.#untilLeader(OTHERS));
    heal();
    this.#caughtUp();
  }

  #caughtUp(): void {
    const equal = (): boolean => {
      const applied = MEMBERS.map((name) => this.#cluster.nodes.get(name)?.host.running?.raft.lastApplied ?? 0);
      return applied.every((index) => index === Math.max(...applied));
    };
    if (!this.#run(equal, 20 * SECOND)) throw new Error("the members do not converge within 20 s");
  }

  #restart(name: string): void {
    this.#pass(this.#random.below(3000));
    this.#kill(name);
    this.#pass(this.#random.below(400_000));
    this.#start(name);
  }

  #kill(name: string): void {
    this.#cluster.kill(name);
    this.#mount(name);
  }

  #mount(name: string): Disk {
    const { wrap = (disk: Disk) => disk } = this.#options;
    return name === SUBJECT ? wrap(this.recording.mount()) : (this.#disks.get(name) ?? this.recording).mount();
  }

  #start(name: string): void {
    this.#starts += 1;
    const isSubject = name === SUBJECT;
    const node: VirtualNode = this.#cluster.start(name, this.#mount(name), {
      random: new SeededRandom(this.#options.seed, 1000 + this.#starts),
      ...(isSubject
        ? {
            watch: (transport: Transport) => this.#watch(transport, () => node),
            onEvent: (event: NodeEvent) => this.#event(node, event),
          }
        : {}),
    });
    this.#run(() => node.opened !== null, 20 * SECOND);
    if (node.opened?.error != null) throw node.opened.error;
    if (isSubject) this.#expect({ boot: node.host.status().boot });
  }

  // ---- What the member has sent ----

  #watch(transport: Transport, nodeNow: () => VirtualNode): Transport {
    return {
      ...transport,
      send: (peer, channel, payload) => {
        const sent = transport.send(peer, channel, payload);
        const decoded = decodePayload(payload);
        if (sent && decoded.ok && decoded.kind === "message") this.#left(peer, decoded.message, nodeNow());
        return sent;
      },
    };
  }

  #left(peer: string, message: Message, node: VirtualNode): void {
    if (message.term > this.#expected.term) this.#expect({ term: message.term });
    const { term } = message;
    if (message.type === "RequestVote") this.#expect({ vote: { term, candidate: SUBJECT } });
    if (message.type === "RequestVoteResponse" && message.voteGranted) this.#expect({ vote: { term, candidate: peer } });
    if (message.type === "AppendEntriesResponse" && message.success) this.#acknowledged(message.matchIndex, node);
    if (message.type === "InstallSnapshotResponse" && message.status === "installed")
      this.#acknowledged(message.lastIncludedIndex, node);
  }

  #acknowledged(index: Index, node: VirtualNode): void {
    const term = node.host.running?.raft.termAt(index) ?? null;
    if (term !== null && index > this.#expected.acknowledged.index) this.#expect({ acknowledged: { index, term } });
  }

  #event(node: VirtualNode, event: NodeEvent): void {
    const kept = event.type === "snapshotInstalled" && event.keptSuffix ? "snapshotInstalled, suffix kept" : event.type;
    this.happened.set(kept, (this.happened.get(kept) ?? 0) + 1);
    // A later leader overwrote entries that were acknowledged but never committed, so they no longer need to survive.
    if (event.type !== "logTruncated" || event.from > this.#expected.acknowledged.index) return;
    const index = event.from - 1;
    this.#expect({ acknowledged: { index, term: node.host.running?.raft.termAt(index) ?? 0 } });
  }
}
