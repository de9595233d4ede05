/** `createTestCluster`: a scripted cluster whose processes are the nodes of one group. */
import type { MessageType } from "../core/message.js";
import type { Entry } from "../core/types.js";
import { checkOptionNames, invalid, shown } from "../runtime/api/given-options.js";
import { checkFactory } from "../runtime/api/machine-factory.js";
import { checkNodeOptions, OPTION_NAMES } from "../runtime/api/options.js";
import type { RaftNodeOptions, StateMachine } from "../runtime/index.js";
import { firstAddress } from "../sim/cluster.js";
import { MESSAGES, printTrace } from "../sim/reference/trace-lines.js";
import { describeEntry } from "./describe-entry.js";
import { NodeProcess } from "./node-process.js";
import { type Cores, initialMembers, ScriptedCluster, SEGMENT_BYTES, started } from "./scripted-cluster.js";
import type { NodeOrId, RestartOptions, SentMessage, TestCluster, TestClusterOptions, TestNode, WaitOptions } from "./types.js";

type Factory = (id: string) => StateMachine;

/**
 * Starts a cluster of real nodes on a simulated network, disks and clock, and resolves once it has a leader. `stateMachine` is a
 * definition, or a function that creates a `StateMachine` for the node with the given ID. See
 * docs/guides/testing-state-machines.md.
 *
 * ```ts
 * await using cluster = await createTestCluster(counter, { seed: 7 });
 * cluster.crash(await cluster.leader());
 * await counter.client(await cluster.leader()).add(1);
 * ```
 */
export async function createTestCluster<Machine extends StateMachine>(
  stateMachine: (id: string) => Machine,
  options: TestClusterOptions = {},
): Promise<TestCluster<Machine>> {
  const misplaced = OPTION_NAMES.find((name) => Reflect.get(Object(options) as object, name) !== undefined);
  if (misplaced !== undefined) throw invalid(`createTestCluster has no option ${misplaced}: pass it in nodeOptions`);
  checkOptionNames("createTestCluster", options, ["nodes", "seed", "now", "failOnError", "nodeOptions"]);
  return (await started(() => new NodeCluster(stateMachine, options))) as TestCluster<StateMachine> as TestCluster<Machine>;
}

class NodeCluster extends ScriptedCluster<NodeProcess> implements TestCluster<StateMachine> {
  readonly #factory: Factory;
  readonly #common: Omit<RaftNodeOptions, "id" | "directory" | "stateMachine">;

  constructor(factory: Factory, options: TestClusterOptions) {
    super("node", options);
    const { nodes, nodeOptions } = options;
    checkOptionNames("nodeOptions", nodeOptions ?? {}, OPTION_NAMES);
    this.#factory = factory;
    this.#common = { segmentBytes: SEGMENT_BYTES, ...nodeOptions, cluster: initialMembers("nodes", nodes) };
  }

  async start(): Promise<void> {
    await Promise.all(this.#common.cluster.map(({ name }) => this.#create(name, this.#factory, false)));
    await this.settleFirst(checkNodeOptions(this.process("a").options));
  }

  // ---- Nodes ----

  get nodes(): TestNode[] {
    // A removed node runs on until it hears of its removal, so the other nodes' configurations count too.
    const committed = [...this.processes.values()].flatMap(({ raft }) => raft?.configurationAt(raft.commitIndex) ?? []);
    const isRemoved = ({ raft }: NodeProcess): boolean =>
      committed.some(
        ({ index, configuration }) =>
          index > (raft?.memberAt ?? index) && configuration.members.every(({ id }) => id !== raft?.id),
      );
    return this.alive.filter((each) => !isRemoved(each)).map(({ node }) => node);
  }

  node<Current extends StateMachine>(id: string): TestNode<Current> {
    return this.process(id).node as TestNode<Current>;
  }

  async restart<Next extends StateMachine>(
    node: NodeOrId,
    change: ((id: string) => Next) | RestartOptions<Next> = {},
  ): Promise<TestNode<Next>> {
    const old = this.process(node);
    if (typeof change !== "function") checkOptionNames("restart", change, ["stateMachine", "nodeOptions"]);
    if (typeof change !== "function" && "apply" in change) checkFactory(change);
    const { stateMachine: factory, nodeOptions }: RestartOptions<Next> =
      typeof change === "function" ? { stateMachine: change } : change;
    checkOptionNames("nodeOptions", nodeOptions ?? {}, OPTION_NAMES);
    const stateMachine = factory === undefined ? old.options.stateMachine : machineOf(old.id, factory);
    const options = { ...old.options, ...nodeOptions, id: old.id, stateMachine };
    checkNodeOptions(options);
    await this.replace(old, old.node.close(), () => new NodeProcess(this.run, options, old.disk));
    return this.node(old.id);
  }

  async add<Next extends StateMachine>(factory?: (id: string) => Next): Promise<TestNode<Next>> {
    const id = this.nextId();
    await this.#create(id, factory ?? this.#factory, true);
    await (await this.leader()).membership.add({ name: id, address: firstAddress(id) });
    return this.node(id);
  }

  async #create(id: string, factory: Factory, join: boolean): Promise<void> {
    const own = { id, join, address: firstAddress(id), directory: id, stateMachine: machineOf(id, factory) };
    await this.open(() => new NodeProcess(this.run, { ...this.#common, ...own }, this.newDisk(id)));
  }

  async leader<Current extends StateMachine>(options?: WaitOptions): Promise<TestNode<Current>> {
    return this.node(await this.wait("no leader was elected", () => this.leaderOf(this.#cores), options));
  }

  protected hasSettled(): boolean {
    return this.isCaughtUp(this.#cores);
  }

  get #cores(): Cores {
    return new Map(this.alive.flatMap(({ id, running }) => (running === null ? [] : [[id, running]])));
  }

  // ---- Status ----

  log(node: NodeOrId): Entry[] {
    const { id, raft, isAlive } = this.process(node);
    if (!isAlive) throw invalid(`${id} is down: restart it to see what its disk has kept`);
    if (raft === null) return [];
    return Array.from({ length: raft.lastLogIndex - raft.logStart.index }, (_, offset) => {
      const { index, term, type, data } = raft.entryAt(raft.logStart.index + 1 + offset) as Entry;
      return { index, term, type, data: new Uint8Array(data) };
    });
  }

  describeLog(node: NodeOrId): string[] {
    return this.log(node).map(describeEntry);
  }

  messages<Type extends MessageType>(...types: readonly Type[]): SentMessage<Type>[] {
    for (const type of types)
      if (!Object.hasOwn(MESSAGES, type))
        throw invalid(`the message type is ${shown(type)}: use ${Object.keys(MESSAGES).join(", ")}`);
    const { messages } = this.run.history;
    return messages.filter(({ type }) => types.length === 0 || types.includes(type as Type)) as SentMessage<Type>[];
  }

  trace(): string {
    return printTrace(this.run.history.records, this.run.failure?.message);
  }
}

function machineOf(id: string, factory: Factory): () => StateMachine {
  checkFactory(factory);
  return () => factory(id);
}
