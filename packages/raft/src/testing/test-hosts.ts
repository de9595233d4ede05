/** `createTestHosts`: a scripted cluster whose processes are hosts with many groups. */
import type { Raft } from "../core/raft.js";
import { checkOptionNames, invalid } from "../runtime/api/given-options.js";
import { KIND, type ObjectKinds } from "../runtime/api/object-kinds.js";
import { readOption, STRING } from "../runtime/api/option-rules.js";
import { HOST_OPTION_NAMES } from "../runtime/api/options.js";
import { checkHostOptions } from "../runtime/facade/raft-host.js";
import type { Group } from "../runtime/group/group.js";
import { submitRead } from "../runtime/group/requests.js";
import type { RaftNodeOptions, StateMachine } from "../runtime/index.js";
import { HostChecks } from "../sim/checks/host-checks.js";
import { firstAddress } from "../sim/cluster.js";
import { HostProcess } from "./host-process.js";
import type { TestHost, TestHostOptions, TestHosts, TestHostsOptions } from "./host-types.js";
import { type Cores, initialMembers, ScriptedCluster, SEGMENT_BYTES, started } from "./scripted-cluster.js";
import type { NodeOrId, WaitOptions } from "./types.js";

const FIXED_OPTIONS = new Set(["id", "address", "listenAddress", "join", "cluster", "directory", "tls", "secret", "insecure"]);
const OPTION_NAMES = HOST_OPTION_NAMES.filter((name) => !FIXED_OPTIONS.has(name));
const OWN_OPTION_NAMES = ["hosts", "seed", "now", "failOnError"];
/** A timeout describes no more groups than this. */
const MAX_DESCRIBED = 5;

/**
 * Starts real hosts on a simulated network, disks and clock, and resolves once they serve. `hostOptions` are options of
 * `openRaftHost`, or a function that returns them for the host with the given ID. See docs/guides/testing-state-machines.md.
 *
 * ```ts
 * await using testHosts = await createTestHosts({ objects: { counter }, placement: { replicas: 3 } }, { hosts: 4, seed: 7 });
 * await testHosts.host("a").objects.counter("acme").add(1);
 * ```
 */
export async function createTestHosts<Machine extends StateMachine, Kinds extends ObjectKinds = Record<never, never>>(
  hostOptions: TestHostOptions<Machine, Kinds> | ((id: string) => TestHostOptions<Machine, Kinds>),
  options: TestHostsOptions = {},
): Promise<TestHosts<Machine, Kinds>> {
  const misplaced = OPTION_NAMES.find((name) => Reflect.get(Object(options) as object, name) !== undefined);
  if (misplaced !== undefined)
    throw invalid(`${misplaced} is an option of the hosts: pass it in the first argument of createTestHosts`);
  checkOptionNames("createTestHosts", options, OWN_OPTION_NAMES);
  if (typeof hostOptions === "function" && KIND in hostOptions)
    throw invalid("createTestHosts was given a definition: pass the options of a host, such as { objects: { counter } }");
  const optionsOf = (id: string): TestHostOptions => {
    const given = typeof hostOptions === "function" ? hostOptions(id) : hostOptions;
    const own = OWN_OPTION_NAMES.find((name) => Reflect.get(Object(given) as object, name) !== undefined);
    if (own !== undefined) throw invalid(`${own} is not an option of a host: pass it in the second argument of createTestHosts`);
    checkOptionNames("createTestHosts", given, OPTION_NAMES, "{ objects: { counter } }");
    return given;
  };
  return (await started(() => new HostCluster(optionsOf, options))) as TestHosts as TestHosts<Machine, Kinds>;
}

class HostCluster extends ScriptedCluster<HostProcess> implements TestHosts {
  readonly #optionsOf: (id: string) => TestHostOptions;
  readonly #cluster: RaftNodeOptions["cluster"];
  readonly #checks = new HostChecks((text) => this.run.complain(text));

  constructor(optionsOf: (id: string) => TestHostOptions, options: TestHostsOptions) {
    super("host", options);
    this.#optionsOf = optionsOf;
    this.#cluster = initialMembers("hosts", options.hosts);
  }

  async start(): Promise<void> {
    await Promise.all(this.#cluster.map(({ name }) => this.#create(name, {}, false)));
    await this.settleFirst(this.process("a").inner.root.options);
  }

  get hosts(): TestHost[] {
    return this.alive.filter(({ isRunning }) => isRunning).map(({ host }) => host);
  }

  host(id: string): TestHost {
    return this.process(id).host;
  }

  async leader(group: string, options?: WaitOptions): Promise<TestHost> {
    readOption("the group", STRING, group);
    const find = (): string | undefined =>
      this.leaderOf(this.#coresOf((each) => each.inner.nodeOf(each.inner.knownHome({ name: group })?.group ?? -1)));
    return this.host(await this.wait(`no leader of the group ${JSON.stringify(group)} was found`, find, options));
  }

  async restart<Machine extends StateMachine, Kinds extends ObjectKinds>(
    host: NodeOrId,
    change: TestHostOptions<Machine, Kinds> = {},
  ): Promise<TestHost<Machine, Kinds>> {
    const old = this.process(host);
    checkOptionNames("restart", change, OPTION_NAMES);
    const options = { ...old.options, ...change };
    checkHostOptions(options);
    await this.replace(old, old.host.close(), () => new HostProcess(this.run, this.#checks, options, old.disk));
    return this.host(old.id) as TestHost<Machine, Kinds>;
  }

  async add<Machine extends StateMachine, Kinds extends ObjectKinds>(
    change: TestHostOptions<Machine, Kinds> = {},
  ): Promise<TestHost<Machine, Kinds>> {
    checkOptionNames("add", change, OPTION_NAMES);
    const id = this.nextId();
    await this.#create(id, change, true);
    const leader = await this.wait("the hosts elected no leader", () => this.leaderOf(this.#coresOf(({ inner }) => inner.root)));
    await this.host(leader).membership.add({ name: id, address: firstAddress(id) });
    return this.host(id) as TestHost<Machine, Kinds>;
  }

  #create(id: string, change: TestHostOptions, join: boolean): Promise<void> {
    const own = { id, join, address: firstAddress(id), directory: id, cluster: this.#cluster };
    const options = { segmentBytes: SEGMENT_BYTES, ...this.#optionsOf(id), ...change, ...own };
    checkHostOptions(options);
    return this.open(() => new HostProcess(this.run, this.#checks, options, this.newDisk(id)));
  }

  #coresOf(nodeOf: (each: HostProcess) => Group | undefined): Cores {
    return new Map(this.alive.flatMap((each) => coreOf(nodeOf(each)).map((raft) => [each.id, raft] as const)));
  }

  /** The names of the groups that have no leader, or a member that has not caught up. Group 0 has no name. */
  *#unsettled(): Generator<string | null> {
    const groups = new Map<number, string | null>();
    for (const each of this.alive)
      for (const node of each.groups) if (coreOf(node).length > 0) groups.set(node.number, node.name ?? null);
    for (const [number, name] of groups)
      if (!this.isCaughtUp(this.#coresOf(({ inner }) => (name === null ? inner.root : inner.nodeOf(number))))) yield name;
  }

  protected hasSettled(): boolean {
    return this.hosts.length > 0 && this.#unsettled().next().done === true;
  }

  protected override describe(): string[] {
    const names = [...this.#unsettled()].filter((name) => name !== null);
    const more = names.length > MAX_DESCRIBED ? ` and ${names.length - MAX_DESCRIBED} more` : "";
    const groups = `groups without a leader, or with a lagging replica: ${names.slice(0, MAX_DESCRIBED).join(", ")}${more}`;
    return [...super.describe(), ...(names.length > 0 ? [groups] : [])];
  }

  /** Followers report their results with a heartbeat response, and an idle group has no heartbeats unless it serves a read. */
  override close(): Promise<void> {
    for (const each of this.alive)
      for (const node of each.groups)
        if (coreOf(node)[0]?.role === "leader") submitRead(node, "linearizable", undefined, () => undefined);
    return super.close();
  }
}

function coreOf(node: Group | undefined): Raft[] {
  return node?.isUp === true && !node.isNonMember && node.running !== null ? [node.running.raft] : [];
}
