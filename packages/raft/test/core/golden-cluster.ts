/**
 * A cluster of cores that a golden script drives step by step. Nothing happens implicitly: the script must deliver messages,
 * persist batches and advance the time. golden/README.md describes the commands.
 */
import {
  type Configuration,
  type Entry,
  encodeConfiguration,
  type HardState,
  type LogItem,
  type LogPosition,
  type MemberId,
  type MemberRecord,
  type MembershipChange,
  type Message,
  NO_CONFIGURATION,
  type PersistBatch,
  type ProposedType,
  Raft,
  type RaftOptions,
  type SnapshotContent,
  type SnapshotMetadata,
  type SnapshotWriteRequest,
} from "../../src/core/index.js";
import { formatBatch, formatEntries, formatEntry, formatEvent, formatMessage, formatPosition, formatTerms } from "./format.js";

interface Node {
  raft: Raft;
  now: number;
  /** The fixed result of every random draw, in thousandths of its range. */
  drawPerMille: number;
  /** The durable state, from here to `remaining`. */
  hardState: HardState;
  snapshot: SnapshotMetadata;
  /** Identifies the content of the snapshot file. */
  snapshotHash: string;
  logStart: LogPosition;
  entries: Entry[];
  /** The log from the first lost entry on, or null if that is unknown. Used only while `hardState.recovering` is set. */
  remaining: readonly LogItem[] | null;
  boots: number;
  /** Batches that are not durable yet. */
  batches: PersistBatch[];
  /** Chunks of a snapshot that are not written yet. */
  writes: SnapshotWriteRequest[];
  /** Whether the disk rejects snapshot chunks. */
  isFull: boolean;
  /** False while the disk is stalled. Writes then wait for the `persist` command. */
  autoPersist: boolean;
  crashed: boolean;
  applied: Entry[];
}

interface InFlight {
  readonly from: MemberId;
  readonly to: MemberId;
  readonly message: Message;
}

const bytes = (value: string): Uint8Array => Uint8Array.from(value, (letter) => letter.charCodeAt(0));

export function configurationOf(
  voters: readonly string[],
  learners: readonly string[] = [],
  outgoing: readonly string[] = [],
  leases = false,
): Configuration {
  const ids = [...new Set([...voters, ...learners, ...outgoing])].sort();
  return {
    voters: [...voters].sort(),
    votersOutgoing: [...outgoing].sort(),
    learners: [...learners].sort(),
    members: ids.map((id) => ({ id, name: id, address: `${id}:1` })),
    leases,
    staged: null,
  };
}

function leaseText(until: number | null): string {
  return until === null ? "no lease" : `lease until ${until / 1000} ms`;
}

export class GoldenCluster {
  readonly #nodes = new Map<MemberId, Node>();
  #inFlight: InFlight[] = [];
  #lines: string[] = [];
  #options: Partial<RaftOptions> = {};
  #configuration: Configuration = configurationOf([]);
  #blocked = new Set<string>();
  #snapshotBytes = 600;

  /** Runs one command line and returns its output. */
  run(line: string): string {
    this.#lines = [];
    const [command = "", ...args] = line.trim().split(/\s+/);
    const named = new Map(
      args
        .filter((arg) => arg.includes("="))
        .map((arg): [string, string] => [arg.slice(0, arg.indexOf("=")), arg.slice(arg.indexOf("=") + 1)]),
    );
    const positional = args.filter((arg) => !arg.includes("="));
    this.#dispatch(command, positional, named);
    return this.#lines.length === 0 ? "ok\n" : `${this.#lines.join("\n")}\n`;
  }

  #dispatch(command: string, positional: string[], named: Map<string, string>): void {
    const first = positional[0] ?? "";
    switch (command) {
      case "options":
        this.#options = { ...this.#options, ...Object.fromEntries([...named].map(([name, value]) => [name, Number(value)])) };
        return;
      case "cluster":
        return this.#cluster(positional, named);
      case "node":
        return this.#createNode(first, named);
      case "timeout":
        return this.#timeout(first);
      case "elect":
        return this.#elect(first);
      case "advance":
        return this.#advance(positional);
      // A paused process's clock advances, but its timers do not fire.
      case "pause":
        this.#node(first).now += Number(positional[1]) * 1000;
        return;
      case "campaign":
        return this.#input(first, (node) => node.raft.campaign(node.now));
      case "step-down":
        return this.#input(first, (node) => node.raft.stepDown(node.now, "requested", positional[1] === "transfer"));
      case "transfer":
        return this.#transfer(first, positional[1] ?? null);
      case "forward-transfer":
        return this.#input(first, (node) =>
          this.#print(
            `${first}: ${node.raft.forwardTransfer(node.now, Number(positional[1]), positional[2] ?? null) ? "transfer request forwarded" : "transfer request refused: no leader"}`,
          ),
        );
      case "unreachable":
        return this.#input(first, (node) => node.raft.peerUnreachable(node.now, positional[1] ?? ""));
      case "refused":
        return this.#input(first, (node) => node.raft.peerRefused(node.now, positional[1] ?? ""));
      case "restarted":
        return this.#input(first, (node) => node.raft.peerRestarted(node.now, positional[1] ?? ""));
      case "connected":
        return this.#input(first, (node) => node.raft.peerConnected(node.now, positional[1] ?? ""));
      case "peer-log":
        return this.#input(first, (node) =>
          node.raft.peerLog(
            node.now,
            positional[1] ?? "",
            Number(named.get("durable")),
            named.get("recovering") === "true",
            Number(named.get("priority") ?? 1),
            named.has("term") ? Number(named.get("term")) : null,
          ),
        );
      case "propose":
        return this.#propose(first, positional.slice(1), "command");
      case "propose-session":
        return this.#propose(first, positional.slice(1), "session");
      case "forward":
      case "forward-session":
        return this.#input(first, (node) =>
          this.#print(
            `${first}: forward ${node.raft.forward(node.now, Number(positional[1]), positional.slice(2).map(bytes), command === "forward" ? "command" : "session") ? "sent" : "refused: no leader"}`,
          ),
        );
      case "read":
        return this.#input(first, (node) =>
          this.#print(`${first}: read ${positional[1]} ${node.raft.read(node.now, Number(positional[1]))}`),
        );
      case "lease-read":
        return this.#input(first, (node) => {
          const index = node.raft.readByLease(node.now, Number(positional[1]));
          this.#print(
            index === null
              ? `${first}: read ${positional[1]} needs ReadIndex`
              : `${first}: read ${positional[1]} is ready at ${index}`,
          );
        });
      case "lease-holds":
        return this.#input(first, (node) =>
          this.#print(`${first}: the lease ${node.raft.leaseHolds(node.now) ? "is valid" : "is not valid"}`),
        );
      case "lease":
        return this.#print(`${first}: ${leaseText(this.#node(first).raft.leaseUntil)}`);
      case "join":
        // A new server has an empty disk, and no configuration.
        return this.#createNode(first, named, NO_CONFIGURATION);
      case "change":
        return this.#change(first, this.#membersChange(named), named);
      case "cancel":
        return this.#change(first, { kind: "cancel" }, named);
      case "identify":
        return this.#change(
          first,
          {
            kind: "identify",
            from: positional[1] ?? "",
            to: positional[2] ?? "",
            name: (positional[2] ?? "").split("#")[0] ?? "",
          },
          named,
        );
      case "readdress":
        return this.#change(first, { kind: "readdress", id: positional[1] ?? "", address: positional[2] ?? "" }, named);
      case "leases":
        return this.#change(first, { kind: "leases", on: positional[1] === "on" }, named);
      case "configuration":
        return this.#printConfiguration(first);
      case "deliver":
        return this.#deliver(positional);
      case "drop":
        return this.#drop(positional);
      case "duplicate":
        return this.#duplicate(positional);
      case "reverse":
        this.#inFlight.reverse();
        return this.#printInFlight();
      case "in-flight":
        return this.#printInFlight();
      case "block":
        for (const link of positional) this.#blocked.add(link);
        return;
      case "heal":
        this.#blocked.clear();
        return;
      case "settle":
        return this.#settle();
      case "stall-disk":
        this.#node(first).autoPersist = false;
        return;
      case "disk-full":
        this.#node(first).isFull = positional[1] !== "no";
        return;
      case "resume-disk":
        this.#node(first).autoPersist = true;
        return this.#persist(first, "all");
      case "persist":
        return this.#persist(first, positional[1] ?? "all");
      case "crash":
        this.#node(first).crashed = true;
        this.#node(first).batches = [];
        this.#inFlight = this.#inFlight.filter((each) => each.to !== first);
        return;
      case "restart":
        return this.#restart(first);
      case "corrupt":
        return this.#corrupt(first, positional.slice(1).map(Number), named);
      // Lowers the commit index on the disk of a crashed server.
      case "forget-commit":
        this.#node(first).hardState = { ...this.#node(first).hardState, commitIndex: Number(positional[1]) };
        return;
      case "roll-back":
        return this.#rollBack(first, Number(positional[1]), named);
      case "snapshot":
        this.#snapshotBytes = Number(named.get("size") ?? this.#snapshotBytes);
        return this.#snapshot(first, named.get("hash") ?? "h");
      case "compact":
        return this.#input(first, (node) =>
          this.#print(`${first}: log starts after ${formatPosition(node.raft.compact(node.now, Number(positional[1])))}`),
        );
      case "inject":
        return this.#inject(positional, named);
      case "status":
        return this.#status();
      case "log":
        return this.#print(`${first}: ${this.#logOf(first)}`);
      case "logs":
        for (const id of this.#nodes.keys()) this.#print(`${id}: ${this.#logOf(id)}`);
        return;
      case "progress":
        return this.#progress(first);
      case "applied":
        return this.#print(`${first}: ${this.#node(first).applied.map(formatEntry).join(", ") || "nothing"}`);
      default:
        throw new Error(`unknown command "${command}"`);
    }
  }

  #print(line: string): void {
    this.#lines.push(line);
  }

  #node(id: MemberId): Node {
    const node = this.#nodes.get(id);
    if (node === undefined) throw new Error(`no node "${id}"`);
    return node;
  }

  #cluster(voters: string[], named: Map<string, string>): void {
    const part = (name: string): string[] => named.get(name)?.split(",") ?? [];
    this.#configuration = configurationOf(voters, part("learners"), part("outgoing"), named.get("leases") === "on");
    for (const { id } of this.#configuration.members) this.#createNode(id, new Map());
  }

  /** Starts a node. `log=1,1,4` gives its entries' terms, and `snapshot=5/2` the position of the snapshot before them. */
  #createNode(id: MemberId, named: Map<string, string>, defaultConfiguration: Configuration = this.#configuration): void {
    const [snapshotIndex = 0, snapshotTerm = 0] = (named.get("snapshot") ?? "0/0").split("/").map(Number);
    const terms = (named.get("log") ?? "")
      .split(",")
      .filter((term) => term !== "")
      .map(Number);
    const voters = named.get("conf-voters")?.split(",");
    const configuration =
      voters === undefined ? defaultConfiguration : configurationOf(voters, named.get("conf-learners")?.split(",") ?? []);
    const entries = terms.map(
      (term, position): Entry => ({
        index: snapshotIndex + position + 1,
        term,
        type: "command",
        data: bytes(`${term}.${snapshotIndex + position + 1}`),
      }),
    );
    const hardState = {
      currentTerm: Number(named.get("term") ?? terms.at(-1) ?? snapshotTerm),
      votedFor: named.get("vote") ?? null,
      commitIndex: Number(named.get("commit") ?? 0),
    };
    const snapshot = { lastIncludedIndex: snapshotIndex, lastIncludedTerm: snapshotTerm, configuration, configurationIndex: 0 };
    const disk = { hardState, snapshot, logStart: { index: snapshotIndex, term: snapshotTerm }, entries };
    const now = this.#nodes.get(id)?.now ?? 0;
    // Election timeouts differ by member, so that two timers never expire together.
    const drawPerMille = this.#nodes.get(id)?.drawPerMille ?? 100 * (this.#nodes.size + 1);
    const node: Node = {
      ...disk,
      now,
      drawPerMille,
      remaining: null,
      boots: 0,
      batches: [],
      writes: [],
      isFull: false,
      snapshotHash: "h",
      autoPersist: true,
      crashed: false,
      applied: [],
      raft: undefined as unknown as Raft,
    };
    node.raft = this.#start(id, node);
    this.#nodes.set(id, node);
    this.#drainOutput(id);
  }

  #start(id: MemberId, node: Node): Raft {
    node.boots += 1;
    const recovering = { remaining: node.remaining, firstRequestId: node.boots * 1000 + 1 };
    return new Raft({
      ...(node.hardState.recovering === true ? { recovering } : {}),
      id,
      options: { snapshotChunkBytes: 256, ...this.#options },
      random: () => Math.floor((node.drawPerMille / 1000) * 2 ** 32),
      now: node.now,
      hardState: node.hardState,
      snapshot: node.snapshot,
      logStart: node.logStart,
      entries: node.entries,
    });
  }

  /** `corrupt a 3 5` destroys these entries, but not their indexes and terms. `corrupt a from=3` destroys the whole suffix. */
  #corrupt(id: MemberId, indexes: readonly number[], named: Map<string, string>): void {
    const node = this.#node(id);
    if (!node.crashed) throw new Error(`${id} is running: crash it first`);
    const from = Number(named.get("from") ?? indexes[0]);
    const remaining = node.entries.filter(({ index }) => index >= from);
    node.remaining = named.has("from")
      ? null
      : remaining.map((entry) =>
          indexes.includes(entry.index) ? { index: entry.index, term: entry.term, type: "lost" } : entry,
        );
    node.entries = node.entries.filter(({ index }) => index < from);
    const commitIndex = Math.min(node.hardState.commitIndex, from - 1);
    node.hardState = { ...node.hardState, commitIndex, recovering: true };
  }

  /**
   * `roll-back a 1` restores an older copy of the disk, with no vote and a log that ends at this index. With `tail=1,1`, that log
   * continues with entries of these terms, which a leader has since replaced.
   */
  #rollBack(id: MemberId, last: number, named: Map<string, string>): void {
    const node = this.#node(id);
    if (!node.crashed) throw new Error(`${id} is running: crash it first`);
    const tail = (named.get("tail")?.split(",") ?? []).map((term, position): Entry => {
      const index = last + position + 1;
      return { index, term: Number(term), type: "command", data: bytes(`${term}.${index}`) };
    });
    node.entries = [...node.entries.filter(({ index }) => index <= last), ...tail];
    const { currentTerm, commitIndex } = node.hardState;
    node.hardState = { currentTerm, votedFor: null, commitIndex: Math.min(commitIndex, last) };
  }

  #restart(id: MemberId): void {
    const node = this.#node(id);
    node.crashed = false;
    node.batches = [];
    node.writes = [];
    node.applied = [];
    node.raft = this.#start(id, node);
    this.#drainOutput(id);
  }

  #input(id: MemberId, body: (node: Node) => void): void {
    const node = this.#node(id);
    if (node.crashed) return this.#print(`${id} is down`);
    body(node);
    this.#drainOutput(id);
  }

  #timeout(id: MemberId): void {
    this.#input(id, (node) => {
      node.now = Math.max(node.now, node.raft.take().deadline ?? node.now);
      for (const other of this.#nodes.values()) other.now = Math.max(other.now, node.now);
      node.raft.advance(node.now);
    });
  }

  /** Runs an election, and prints only its result. election/majority-elects-a-leader.txt shows every step. */
  #elect(id: MemberId): void {
    this.#timeout(id);
    this.#settle();
    const { raft } = this.#node(id);
    this.#lines = [`${id}: ${raft.role} of term ${raft.currentTerm}, committed up to ${raft.commitIndex}`];
  }

  /** `advance 300` advances every clock by 300 ms, and fires due timers. `advance a 300` does so only for a. */
  #advance(positional: string[]): void {
    const ids = positional.length > 1 ? [positional[0] ?? ""] : [...this.#nodes.keys()];
    const micros = Number(positional.at(-1)) * 1000;
    for (const id of ids) this.#node(id).now += micros;
    for (const id of ids) {
      if (!this.#node(id).crashed) this.#input(id, (node) => node.raft.advance(node.now));
    }
  }

  #propose(id: MemberId, commands: string[], type: ProposedType): void {
    this.#input(id, (node) => {
      const outcome = node.raft.propose(node.now, commands.map(bytes), type);
      this.#print(
        "refusal" in outcome ? `${id}: refused: ${outcome.refusal}` : `${id}: proposed at ${outcome.firstIndex}/${outcome.term}`,
      );
    });
  }

  #transfer(id: MemberId, target: MemberId | null): void {
    this.#input(id, (node) => {
      const outcome = node.raft.transferLeadership(node.now, target);
      if ("refusal" in outcome) this.#print(`${id}: refused: ${outcome.refusal}`);
    });
  }

  /** Prints a node's output, queues its messages and writes, and applies its committed entries. */
  #drainOutput(id: MemberId): void {
    const node = this.#node(id);
    for (let rounds = 0; rounds < 100; rounds += 1) {
      const output = node.raft.take();
      for (const event of output.events) this.#print(`${id}: ${formatEvent(event)}`);
      if (output.persist !== null) {
        node.batches.push(output.persist);
        this.#print(`${id}: ${node.autoPersist ? "persists" : "starts to persist"} ${formatBatch(output.persist)}`);
      }
      for (const { to, message } of output.messages) {
        this.#inFlight.push({ from: id, to, message });
        this.#print(`${id} -> ${to} ${formatMessage(message)}`);
      }
      if (output.committed.length > 0) {
        this.#print(`${id}: applies ${formatEntries(output.committed)}`);
        node.applied.push(...output.committed);
        node.raft.applied(node.now, output.committed.at(-1)?.index ?? 0);
      }
      for (const read of output.readsReady) this.#print(`${id}: read ${read.id} is ready at ${read.index}`);
      for (const read of output.readsFailed) this.#print(`${id}: read ${read} failed`);
      for (const response of output.proposeResponses)
        this.#print(
          `${id}: response to proposal ${response.requestId}: ${response.refusal ?? `${response.firstIndex}/${response.entryTerm}`}`,
        );
      for (const request of output.snapshotReads) {
        const size = Math.max(0, Math.min(request.maxBytes, this.#snapshotBytes - request.offset));
        node.raft.snapshotChunkRead(node.now, request.to, request.lastIncludedIndex, request.offset, {
          data: new Uint8Array(size),
          done: request.offset + size >= this.#snapshotBytes,
          content: { length: this.#snapshotBytes, hash: node.snapshotHash },
        });
      }
      node.writes.push(...output.snapshotWrites);
      if (node.autoPersist) this.#writeChunks(id, node);
      if (node.autoPersist && node.batches.length > 0) this.#completeBatches(node, node.batches.length);
      if (!node.raft.hasOutput) return;
    }
    throw new Error(`${id} still has output after 100 turns`);
  }

  #writeChunks(id: MemberId, node: Node): void {
    for (const request of node.writes.splice(0)) this.#writeChunk(id, node, request);
  }

  #writeChunk(id: MemberId, node: Node, { lastIncludedIndex, lastIncludedTerm, content, done }: SnapshotWriteRequest): void {
    if (node.isFull) {
      this.#print(`${id}: no space for snapshot ${lastIncludedIndex}/${lastIncludedTerm}`);
      return node.raft.snapshotRejected(node.now, lastIncludedIndex, lastIncludedTerm);
    }
    if (!done) return node.raft.snapshotChunkWritten(node.now, lastIncludedIndex, lastIncludedTerm);
    node.snapshotHash = content?.hash ?? node.snapshotHash;
    const sender = [...this.#nodes.values()].find((each) => each.snapshot.lastIncludedIndex === lastIncludedIndex);
    const metadata = sender?.snapshot ?? {
      lastIncludedIndex,
      lastIncludedTerm,
      configuration: this.#configuration,
      configurationIndex: 0,
    };
    node.snapshot = metadata;
    this.#print(
      `${id}: snapshot ${lastIncludedIndex}/${lastIncludedTerm} received: ${node.raft.snapshotInstalled(node.now, metadata) ? "accepted" : "not needed"}`,
    );
  }

  /** Makes the oldest `count` batches durable. Each batch is atomic. */
  #completeBatches(node: Node, count: number): void {
    for (const batch of node.batches.splice(0, count)) {
      node.hardState = batch.hardState;
      if (batch.logStart !== null) {
        const { position, keepSuffix } = batch.logStart;
        node.entries = keepSuffix ? node.entries.filter((entry) => entry.index > position.index) : [];
        node.logStart = position;
      }
      const first = batch.entries[0];
      if (first !== undefined || batch.logStart !== null) node.remaining = null;
      if (first !== undefined) node.entries = [...node.entries.filter((entry) => entry.index < first.index), ...batch.entries];
      node.raft.persisted(node.now, batch.ticket);
    }
  }

  #persist(id: MemberId, which: string): void {
    const node = this.#node(id);
    if (node.batches.length === 0 && node.writes.length === 0) return this.#print(`${id}: nothing to persist`);
    this.#writeChunks(id, node);
    this.#completeBatches(node, which === "all" ? node.batches.length : Number(which));
    this.#drainOutput(id);
  }

  // ---- Membership ----

  #membersChange(named: Map<string, string>): MembershipChange {
    const ids = (name: string): string[] => named.get(name)?.split(",") ?? [];
    const records = (name: string): MemberRecord[] =>
      ids(name).map((id) => ({ id, name: id.split("#")[0] ?? id, address: `${id}:1` }));
    return {
      kind: "members",
      add: records("add"),
      addLearners: records("learners"),
      promote: ids("promote"),
      demote: ids("demote"),
      remove: ids("remove"),
    };
  }

  #change(id: MemberId, change: MembershipChange, named: Map<string, string>): void {
    const expected = named.get("expect");
    this.#input(id, (node) => {
      const outcome = node.raft.changeMembership(node.now, change, expected === undefined ? null : Number(expected));
      this.#print(
        "refusal" in outcome
          ? `${id}: refused: ${outcome.refusal}`
          : `${id}: change proposed at ${outcome.index}/${outcome.term}`,
      );
    });
  }

  #printConfiguration(id: MemberId): void {
    const { configuration, configurationIndex } = this.#node(id).raft;
    const { voters, votersOutgoing, learners, members, leases, staged } = configuration;
    const list = (ids: readonly string[]): string => ids.join(",") || "-";
    this.#print(
      `${id}: configuration ${configurationIndex}: voters ${list(voters)} outgoing ${list(votersOutgoing)} learners ${list(learners)} leases ${leases ? "on" : "off"}`,
    );
    for (const { id: member, address } of members) this.#print(`  ${member} at ${address}`);
    if (staged !== null)
      this.#print(`  staged: promote ${list(staged.promote)} remove ${list(staged.remove)} demote ${list(staged.demote)}`);
  }

  #messageFilter(positional: string[]): (each: InFlight) => boolean {
    const [link = "", type = ""] = positional;
    if (link === "") return () => true;
    const [from = "", to = ""] = link.split("->");
    return (each) =>
      (from === "*" || each.from === from) && (to === "*" || to === "" || each.to === to) && each.message.type.startsWith(type);
  }

  #isBlocked(each: InFlight): boolean {
    return (
      this.#blocked.has(`${each.from}->${each.to}`) ||
      this.#blocked.has(`${each.from}->*`) ||
      this.#blocked.has(`*->${each.to}`) ||
      this.#node(each.to).crashed
    );
  }

  /** Delivers the messages now in flight, or those that match a filter such as `a->b` or `*->b AppendEntries`. */
  #deliver(positional: string[]): void {
    const chosen = this.#inFlight.filter(this.#messageFilter(positional));
    if (chosen.length === 0) return this.#print("nothing in flight");
    this.#inFlight = this.#inFlight.filter((each) => !chosen.includes(each));
    for (const each of chosen) this.#deliverOne(each);
  }

  #deliverOne(each: InFlight): void {
    if (!this.#nodes.has(each.to) || this.#isBlocked(each))
      return this.#print(`(lost) ${each.from} -> ${each.to} ${each.message.type}`);
    this.#input(each.to, (node) => node.raft.receive(node.now, each.from, each.message));
  }

  #drop(positional: string[]): void {
    const selected = this.#messageFilter(positional);
    for (const each of this.#inFlight.filter(selected))
      this.#print(`(dropped) ${each.from} -> ${each.to} ${formatMessage(each.message)}`);
    this.#inFlight = this.#inFlight.filter((each) => !selected(each));
  }

  #duplicate(positional: string[]): void {
    const selected = this.#messageFilter(positional);
    this.#inFlight = this.#inFlight.flatMap((each) => (selected(each) ? [each, each] : [each]));
    this.#printInFlight();
  }

  #printInFlight(): void {
    for (const each of this.#inFlight) this.#print(`${each.from} -> ${each.to} ${formatMessage(each.message)}`);
    if (this.#inFlight.length === 0) this.#print("nothing in flight");
  }

  /** Delivers messages, including responses, until none is in flight. */
  #settle(): void {
    for (let steps = 0; this.#inFlight.length > 0; steps += 1) {
      if (steps > 2000) throw new Error("messages are still in flight after 2000 deliveries");
      const [next, ...rest] = this.#inFlight;
      this.#inFlight = rest;
      if (next !== undefined) this.#deliverOne(next);
    }
  }

  /** Takes a snapshot at the last applied entry. A different `hash` stands for a different serialization. */
  #snapshot(id: MemberId, hash: string): void {
    this.#input(id, (node) => {
      node.snapshotHash = hash;
      const index = node.raft.lastApplied;
      const { configuration, index: configurationIndex } = node.raft.configurationAt(index);
      node.snapshot = {
        lastIncludedIndex: index,
        lastIncludedTerm: node.raft.termAt(index) ?? 0,
        configuration,
        configurationIndex,
      };
      node.raft.snapshotTaken(node.now, node.snapshot);
      this.#print(`${id}: snapshot at ${formatPosition({ index, term: node.snapshot.lastIncludedTerm })}`);
    });
  }

  /** `inject a->b Heartbeat term=9 leaderCommit=100 readRound=0` delivers a fabricated message. */
  #inject(positional: string[], named: Map<string, string>): void {
    const [link = "", type = ""] = positional;
    const [from = "", to = ""] = link.split("->");
    const fields = Object.fromEntries(
      [...named].map(([name, value]) => [
        name,
        value === "true" ? true : value === "false" ? false : value === "null" ? null : /^\d/.test(value) ? Number(value) : value,
      ]),
    );
    const entries = (named.get("entries") ?? "").split(",").filter((each) => each !== "");
    const parsed = entries.map((each): Entry => {
      const [position = "", payload = ""] = each.split(":");
      const [index = 0, term = 0] = position.split("/").map(Number);
      if (payload.startsWith("conf.") || payload.startsWith("leaseconf.")) {
        const [kind, ...voters] = payload.split(".");
        const configuration = configurationOf(voters, [], [], kind === "leaseconf");
        return { index, term, type: "configuration", data: encodeConfiguration(configuration) };
      }
      return { index, term, type: payload === "badconf" ? "configuration" : "command", data: bytes(payload) };
    });
    const message = {
      type,
      ...fields,
      ...(type === "AppendEntries" ? { entries: parsed } : {}),
      ...(type === "HeartbeatResponse" ? { grantsLease: fields["promised"] === true } : {}),
      ...(type === "InstallSnapshot"
        ? { data: new Uint8Array(Number(named.get("bytes") ?? 0)), content: this.#contentOf(named.get("hash")) }
        : {}),
    } as unknown as Message;
    this.#input(to, (node) => node.raft.receive(node.now, from, message));
  }

  #contentOf(hash: string | undefined): SnapshotContent | null {
    return hash === undefined ? null : { length: this.#snapshotBytes, hash };
  }

  #logOf(id: MemberId): string {
    const { raft } = this.#node(id);
    const entries: Entry[] = [];
    for (let index = raft.logStart.index + 1; index <= raft.lastLogIndex; index += 1) {
      const entry = raft.entryAt(index);
      if (entry !== null) entries.push(entry);
    }
    const start = raft.logStart.index > 0 ? `after ${formatPosition(raft.logStart)}: ` : "";
    return `${start}${formatTerms(entries) || "empty"}`;
  }

  #status(): void {
    for (const [id, node] of this.#nodes) {
      const { raft } = node;
      if (node.crashed) this.#print(`${id}: down`);
      else
        this.#print(
          `${id}: ${raft.failed ? "FAILED " : ""}${raft.role} term=${raft.currentTerm} vote=${raft.votedFor ?? "-"} leader=${raft.leaderId ?? "-"}${raft.recovering === null ? "" : " RECOVERING"} commit=${raft.commitIndex} applied=${raft.lastApplied} durable=${raft.durableIndex} last=${raft.lastLogIndex}/${raft.lastLogTerm}`,
        );
    }
  }

  #progress(id: MemberId): void {
    for (const peer of this.#node(id).raft.progress.values())
      this.#print(`${peer.id}: ${peer.state} match=${peer.matchIndex} next=${peer.nextIndex} inflight=${peer.inflight.length}`);
  }
}
