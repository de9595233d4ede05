/** Three members with the real node, state machine and services, on the simulator's disks and network. */
import { openRaftNode, type RaftNode } from "@quorate/raft";
import { VirtualDisk, VirtualNetwork } from "@quorate/raft/sim";
import { importState } from "../../../../raft/src/runtime/offline/migrate.js";
import { runTask } from "../../../../raft/src/runtime/task.js";
import { Backend, createServices } from "../../../src/api/index.js";
import { LocalChannel } from "../../../src/embedded/local-channel.js";
import type { Routes } from "../../../src/server/index.js";
import { LeaderWatch } from "../../../src/server/leader-watch.js";
import { follow, untilReplayed } from "../../../src/server/member-tasks.js";
import { BoltReader, exportingToEtcd, importingFromEtcd } from "../../../src/store/etcd-snapshot/index.js";
import { inOneGo, KvMachine, type KvMachineOptions } from "../../../src/store/index.js";
import { History } from "./history.js";
import type { SimulatedProcess, World } from "./world.js";

const ELECTION_TIMEOUT_MS = 1000;
/** Heartbeats at the default rate would take much of a run's CPU time. */
const TIMING = { electionTimeoutMs: ELECTION_TIMEOUT_MS, heartbeatIntervalMs: 330 };
const MEBIBYTE = 1024 * 1024;
const SPACE = { quotaBytes: 256 * MEBIBYTE, autoCompaction: null, maxLogBytes: 256 * MEBIBYTE, maxWaitingBytes: 256 * MEBIBYTE };
const PEERS = ["a", "b", "c"].map((name, index) => ({ name, address: `10.0.0.${index + 1}:2380` }));

/** A member's process, once it accepts clients. */
export interface Server {
  readonly process: SimulatedProcess;
  readonly node: RaftNode<KvMachine>;
  readonly routes: Routes;
  readonly leaders: LeaderWatch;
  /** Each function resets one client connection. */
  readonly connections: Set<() => void>;
}

/** A snapshot in etcd's format. */
export interface Backup {
  readonly revision: number;
  readonly file: Uint8Array;
}

export class Cluster {
  readonly world: World;
  readonly history: History;
  readonly network: VirtualNetwork;
  readonly members: readonly Member[];
  /** From this time on, the cluster has recovered from all faults so far. */
  healthyFromMs = 0;
  hasCompacted = false;

  constructor(world: World) {
    this.world = world;
    this.history = new History(world);
    this.network = new VirtualNetwork(world);
    this.members = PEERS.map(({ name, address }) => new Member(this, name, address));
  }

  get token(): string {
    return `epoch-${this.history.epoch}`;
  }

  /** Sends an operator's request to any member. It may fail, for example if that member has no leader. */
  send(path: string, request: Uint8Array): void {
    const { server } = this.world.pick(this.members);
    server?.process.setImmediate(() => {
      new LocalChannel(server.routes).unary(path, request, { timeoutMs: 1000 }).catch(() => undefined);
    });
  }

  /** Does nothing if no member is running. */
  backUp(done: (backup: Backup) => void): void {
    const server = this.members.find((member) => member.server !== null)?.server;
    const save = (machine: KvMachine): Backup => ({
      revision: machine.currentRevision,
      file: Buffer.concat(Array.from(inOneGo(exportingToEtcd(machine)).chunks(), (chunk) => Buffer.from(chunk))),
    });
    server?.process.asNode(() => void server.node.read(save, { consistency: "stale" }).then(done, () => undefined));
  }

  /** Replaces the cluster, as `quorate import` does. The new log starts at index 1, so session IDs are handed out again. */
  restore({ revision, file }: Backup, bump: number): void {
    const source = { size: file.length, read: (at: number, length: number) => Uint8Array.from(file.subarray(at, at + length)) };
    const load = (): KvMachine => {
      const { machine } = inOneGo(importingFromEtcd(new BoltReader(source), Number.POSITIVE_INFINITY));
      if (bump > 0) machine.bumpRevision(bump);
      return machine;
    };
    for (const member of this.members) member.crash();
    this.history.restore(revision, revision + bump);
    for (const member of this.members) member.import(load);
  }
}

export class Member {
  readonly name: string;
  readonly address: string;
  process: SimulatedProcess | null = null;
  server: Server | null = null;
  readonly #cluster: Cluster;
  readonly #disk: VirtualDisk;

  constructor(cluster: Cluster, name: string, address: string) {
    const { scheduler, random } = cluster.world;
    this.#cluster = cluster;
    this.name = name;
    this.address = address;
    this.#disk = new VirtualDisk({ scheduler, random, location: name, syncMicros: 400, answersAtOnce: true });
  }

  /** Does nothing if the member is running. */
  start(): void {
    if (this.process !== null) return;
    const process = this.#spawn();
    process.setImmediate(() => void this.#serve(process));
  }

  crash(): void {
    this.process?.kill();
    this.#disk.kill();
    this.#cluster.network.crash(this.address);
    for (const reset of this.server?.connections ?? []) reset();
    this.process = null;
    this.server = null;
  }

  import(load: () => KvMachine): void {
    const { world, token } = this.#cluster;
    const process = this.#spawn();
    this.#disk.wipe();
    const disk = this.#disk.mount((body) => process.asNode(body));
    const member = { name: this.name, cluster: PEERS, token };
    // biome-ignore lint/correctness/useYield: the state is already in memory
    function* loading(): Generator<never, KvMachine> {
      return load();
    }
    runTask(
      () => importState(disk, { clock: process, random: world.random }, member, loading),
      (error) => {
        world.require(error === null, `the import failed: ${error?.message}`);
        this.crash();
        this.start();
      },
    );
  }

  #spawn(): SimulatedProcess {
    this.process = this.#cluster.world.spawn({ name: this.name, wallOffsetMs: 0 });
    return this.process;
  }

  /** The same assembly as in `openServer`, without its sockets. */
  async #serve(process: SimulatedProcess): Promise<void> {
    const { world, history } = this.#cluster;
    const warn = (message: string): void => world.note(`warns: ${message}`);
    const leaders = new LeaderWatch(3 * ELECTION_TIMEOUT_MS);
    let backend: Backend | null = null;
    const { pipeline, watches, authority } = createServices({
      backend: () => backend,
      leader: leaders,
      electionTimeoutMs: ELECTION_TIMEOUT_MS,
      watch: {},
      interceptors: [],
      warn,
    });
    const node = await this.#openNode(process, {
      observer: {
        changed(store) {
          history.changed(store);
          watches.hub.changed(store);
        },
      },
      onAuthState: authority.observe,
      onChange: () => backend?.storeChanged(),
    });
    backend = new Backend(node, authority, { ...SPACE, warn });
    backend.space.start();
    backend.features.start();
    backend.leases.start();
    leaders.begin(node.status());
    void follow(backend, leaders).then((reason) => world.require(false, `member ${this.name} failed: ${reason}`));
    await untilReplayed(node);
    this.server = { process, node, routes: pipeline.methods, leaders, connections: new Set() };
  }

  #openNode(process: SimulatedProcess, observers: KvMachineOptions): Promise<RaftNode<KvMachine>> {
    const { world, network, token } = this.#cluster;
    const ports = {
      clock: process,
      random: world.random,
      disk: this.#disk.mount((body) => process.asNode(body)),
      transport: network.attach(this.address, process),
    };
    const options = { id: this.name, cluster: PEERS, clusterToken: token, directory: this.name, segmentBytes: MEBIBYTE / 4 };
    return openRaftNode({ ...options, ...TIMING, stateMachine: () => new KvMachine(observers) }, { wrapPorts: () => ports });
  }
}
