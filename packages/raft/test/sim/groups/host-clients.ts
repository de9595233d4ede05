/**
 * The clients of simulated hosts, whose history in each group must be linearizable. That needs no search, because the log gives the
 * order of the writes, and a read returns the whole ledger. It is enough that:
 *
 * - each command is applied at one index of its own group, or never if it was refused;
 * - a read returns exactly the commands up to some index;
 * - no operation takes effect before one that had returned when it was called.
 */
import type { Index } from "../../../src/core/index.js";
import { submitProposal, submitQuery } from "../../../src/runtime/group/requests.js";
import type { NodeHost, RaftError } from "../../../src/runtime/index.js";
import type { SeededRandom } from "../../../src/sim/ports/random.js";
import type { VirtualClock } from "../../../src/sim/ports/virtual-clock.js";
import { commandOf, type Ledger, type VirtualHosts } from "../../runtime/host/virtual-hosts.js";
import { pick } from "./host-plan.js";

export const TIMEOUT_MS = 5000;
const BURST_WRITES = 15;
const CONSISTENCIES = ["linearizable", "lease"] as const;

/** What only the clients of routed-clients.ts count. */
export const ROUTED = ["routedElsewhere", "routedRefused", "routedUnknown", "watchAdvanced", "watchEnded"] as const;

type Count = (what: "acknowledged" | "linearizableRead" | "leaseRead" | (typeof ROUTED)[number]) => void;

interface Write {
  readonly command: number;
  readonly group: number;
  /** The highest index that a client had observed when the write was called. */
  readonly after: Index;
  index: Index | null;
  isRefused: boolean;
}

export class HostClients {
  protected readonly world: VirtualHosts;
  protected readonly count: Count;
  /** By command. */
  readonly #writes: Write[] = [];
  /** By group number, the highest index that a write or a read has returned. */
  protected readonly observed = new Map<number, Index>();
  /** Every node that a client has used, with the clock of its process. A client may keep one after its group was removed. */
  readonly #nodes = new Map<NodeHost<Ledger>, VirtualClock>();

  /** The groups that some host has freed. No call that begins afterwards may succeed. */
  readonly #freed = new Set<number>();

  constructor(world: VirtualHosts, count: Count) {
    this.world = world;
    this.count = count;
  }

  /** Once the write is acknowledged, it is often read on every host at once, which exposes any that serves an older state. */
  write(host: string, group: string, random: SeededRandom): void {
    this.#use(host, group, (node) =>
      this.#propose(node, 4 + random.below(3000), () => {
        if (random.chance(500)) for (const { name } of this.world.hosts) this.read(name, group, random);
      }),
    );
  }

  read(host: string, group: string, random: SeededRandom, consistency = pick(random, CONSISTENCIES)): void {
    this.#use(host, group, (node) => this.#read(host, node, consistency));
  }

  #read(host: string, node: NodeHost<Ledger>, consistency: (typeof CONSISTENCIES)[number]): void {
    const after = this.#observedIn(node.number);
    const isLate = this.#freed.has(node.number);
    const query = ({ commands }: Ledger) => new Map(commands);
    submitQuery(node, consistency, TIMEOUT_MS, query, (_error, result) => {
      if (result === null) return;
      if (isLate) this.complain(node.number, `${host} serves a ${consistency} read that began after the group was freed`);
      this.count(`${consistency}Read`);
      this.checkRead(node.number, `a ${consistency} read on ${host}`, after, result.value);
    });
  }

  /** A host has freed a group. It is written and read at once wherever it still runs. Returns whether it does. */
  freed(group: number): boolean {
    this.#freed.add(group);
    const running = this.world.hosts.filter(({ host, clock }) => clock.isAlive && host.nodeOf(group)?.isUp === true);
    for (const { name, host, clock } of running) {
      const node = host.nodeOf(group) as NodeHost<Ledger>;
      clock.asNode(() => {
        for (const consistency of CONSISTENCIES) this.#read(name, node, consistency);
        this.#propose(node, 4, () => undefined);
      });
    }
    return running.length > 0;
  }

  /** Writes and reads on random hosts for a few seconds, which keeps the group awake, and its lease in use. */
  burst(group: string, random: SeededRandom): void {
    const { hosts, scheduler } = this.world;
    const span = random.between(10_000, 4_000_000);
    for (let count = 0; count < BURST_WRITES; count += 1) {
      scheduler.schedule(random.below(span), () => this.write(pick(random, hosts).name, group, random));
      scheduler.schedule(random.below(span), () => this.read(pick(random, hosts).name, group, random));
    }
  }

  /** Writes through every node of this group that a client has kept. */
  writeToOldNodes(group: number, acknowledged: () => void): void {
    for (const [node, clock] of this.#nodes) if (node.number === group) clock.asNode(() => this.#propose(node, 4, acknowledged));
  }

  /** Writes, and waits for the acknowledgement. The writer's state must then hold every write that was ever acknowledged. */
  writeAndCheck(host: string, group: string): void {
    const node = this.world.node(host, group);
    const write = this.#newWrite(node.number);
    this.world.write(host, group, write.command);
    this.#acknowledged(write);
    const commands = node.running?.runner.machine.commands ?? new Map<Index, number>();
    this.checkRead(node.number, `the state of ${host}`, this.#observedIn(node.number), commands);
  }

  /** The creation of a group was acknowledged. */
  created(_name: string, _group: number): void {}

  /** A state machine has applied a command. */
  applied(host: string, group: number, index: Index, command: number): void {
    const write = this.#writes[command];
    if (write?.group !== group) return this.complain(group, `${host} applies ${command}, which is not a command of this group`);
    write.index ??= index;
    if (write.index !== index) this.complain(group, `${command} is applied at ${write.index} and at ${index}`);
    if (write.isRefused) this.complain(group, `${command} was refused, and is applied`);
    if (index <= write.after)
      this.complain(group, `not linearizable: ${command} is applied at ${index}, but was proposed after index ${write.after}`);
  }

  /** Makes a call inside the host's process, so that it waits while the process is paused. */
  #use(name: string, group: string, call: (node: NodeHost<Ledger>) => void): void {
    const { host, clock } = this.world.at(name);
    const hosted = host.find(group);
    if (hosted?.state !== "open") return;
    this.#nodes.set(hosted.node, clock);
    clock.asNode(() => call(hosted.node));
  }

  #propose(node: NodeHost<Ledger>, bytes: number, acknowledged: () => void): void {
    const write = this.#newWrite(node.number);
    const isLate = this.#freed.has(node.number);
    submitProposal(node, commandOf(write.command, bytes), TIMEOUT_MS, (error) => {
      if (isLate && error === null) this.complain(node.number, "a write that began after the group was freed is acknowledged");
      this.ended(write, error);
      if (error === null) acknowledged();
    });
  }

  protected ended(write: Write, error: RaftError | null): void {
    write.isRefused = error?.outcome === "not-executed";
    if (write.isRefused && write.index !== null) this.complain(write.group, `${write.command} was applied, and is refused`);
    if (error === null) this.#acknowledged(write);
  }

  #newWrite(group: number): Write {
    return this.addWrite({ group, after: this.#observedIn(group) });
  }

  protected addWrite(target: Pick<Write, "after" | "group">): Write {
    const write = Object.assign(target, { command: this.#writes.length, index: null, isRefused: false });
    this.#writes.push(write);
    return write;
  }

  #acknowledged({ command, group, index }: Write): void {
    this.count("acknowledged");
    this.#observe(group, index ?? this.complain(group, `${command} is acknowledged, but was never applied`));
  }

  protected checkRead(group: number, what: string, after: Index, commands: ReadonlyMap<Index, number>): void {
    const last = Math.max(0, ...commands.keys());
    if (last < after) this.complain(group, `not linearizable: ${what} ends at index ${last}, but began after index ${after}`);
    const expected = this.#writes.filter((write) => write.group === group && write.index !== null && write.index <= last);
    if (expected.length !== commands.size || expected.some(({ index, command }) => commands.get(index ?? 0) !== command))
      this.complain(group, `not linearizable: ${what} differs from the commands that were applied up to index ${last}`);
    this.#observe(group, last);
  }

  #observedIn(group: number): Index {
    return this.observed.get(group) ?? 0;
  }

  #observe(group: number, index: Index): void {
    this.observed.set(group, Math.max(index, this.#observedIn(group)));
  }

  protected complain(group: number, text: string): never {
    return this.world.complain(`group ${group}: ${text}`);
  }
}
