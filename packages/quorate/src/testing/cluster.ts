/// <reference lib="esnext.disposable" preserve="true" />
/** A cluster for tests: real servers with real ports and files, each in a thread of this process. */
import { join } from "node:path";
import type { Founder } from "@quorate/raft";
import { numberFrom, wholeFrom } from "@quorate/raft/internal";
import { readStoreOptions } from "../client/basics/call-options.js";
import { type Codec, connect, invalid, type Store } from "../client/index.js";
import type { ServerOptions } from "../server/index.js";
import { Control } from "./control.js";
import { freePorts } from "./free-ports.js";
import { createTemporaryDirectory, type TemporaryDirectory } from "./temporary-directory.js";
import { type ClusterNode, TestNode } from "./test-node.js";

/** Options of `startCluster`. */
export interface ClusterOptions {
  /** The number of nodes, from 1 to 15. They are named a, b, c and so on. Default 1. */
  readonly nodes?: number;
  /**
   * How long a follower waits for the leader before it starts an election. The actual timeout is random, between this value and
   * twice this value. Default 500.
   */
  readonly electionTimeoutMs?: number;
  /** The storage quota. Writes are rejected when the data exceeds this many bytes. */
  readonly quotaBytes?: number;
}

/** A running test cluster. */
export interface TestCluster extends AsyncDisposable {
  readonly nodes: readonly ClusterNode[];
  /** The client address of each node, as host:port. */
  readonly endpoints: readonly string[];
  /** Connects to the cluster over the network, like any program. The store is closed with the cluster. */
  connect(): Store;
  connect<Value, Input = Value>(codec: Codec<Value, Input>): Store<Value, Input>;
  /** The current leader, or null if no node is followed by a majority. */
  readonly leader: ClusterNode | null;
  /** Resolves with the leader as soon as there is one. Rejects after `timeoutMs` (default 30,000). */
  waitForLeader(options?: { readonly timeoutMs?: number }): Promise<ClusterNode>;
  /** Partitions these nodes from the others. Messages between the two sides are dropped. Clients can still reach both sides. */
  partition(...side: readonly ClusterNode[]): void;
  /** Heals all partitions. */
  heal(): void;
  /** Kills all nodes and deletes their data. `await using` calls this automatically. */
  close(): Promise<void>;
}

const RULES = { nodes: wholeFrom(1, 15), electionTimeoutMs: wholeFrom(10, 600_000), quotaBytes: wholeFrom(1) };

/**
 * Starts a test cluster in this process, and resolves when it has a leader and accepts writes.
 *
 * ```ts
 * await using cluster = await startCluster({ nodes: 3 });
 * await using store = connect({ endpoints: cluster.endpoints });
 * ```
 */
export async function startCluster(options: ClusterOptions = {}): Promise<TestCluster> {
  const { nodes = 1, electionTimeoutMs = 500, quotaBytes } = readStoreOptions("startCluster", RULES, options);
  const [ports, directory] = await Promise.all([freePorts(2 * nodes), createTemporaryDirectory()]);
  const members = Array.from({ length: nodes }, (_, index) => ({
    name: String.fromCharCode("a".charCodeAt(0) + index),
    address: `127.0.0.1:${ports[index]}`,
  }));
  const shared = {
    cluster: members,
    electionTimeoutMs,
    heartbeatIntervalMs: Math.max(5, Math.floor(electionTimeoutMs / 10)),
    ...(quotaBytes !== undefined && { quotaBytes }),
  };
  const servers = members.map(({ name }, index) => ({
    ...shared,
    name,
    directory: join(directory.path, name),
    listenClient: `127.0.0.1:${ports[nodes + index]}`,
  }));
  const cluster = new Cluster(servers, directory);
  try {
    await cluster.start();
    return cluster;
  } catch (error) {
    await cluster.close();
    throw error;
  }
}

class Cluster implements TestCluster {
  readonly nodes: readonly TestNode[];
  readonly #control: Control;
  readonly #directory: TemporaryDirectory;
  readonly #waiting = new Set<() => void>();
  readonly #stores: AsyncDisposable[] = [];
  #closing: Promise<void> | null = null;

  constructor(
    servers: readonly (ServerOptions & { readonly listenClient: string; readonly cluster: readonly Founder[] })[],
    directory: TemporaryDirectory,
  ) {
    const memory = Control.memoryFor(servers.length);
    const control = new Control(memory, servers.length);
    const members = servers[0]?.cluster ?? [];
    const changed = (): void => {
      for (const check of this.#waiting) check();
    };
    this.#control = control;
    this.#directory = directory;
    this.nodes = servers.map((server, index) => new TestNode({ server, index, members, memory, control, changed }));
  }

  get endpoints(): readonly string[] {
    return this.nodes.map(({ endpoint }) => endpoint);
  }

  get leader(): TestNode | null {
    const leads = (candidate: TestNode, at: number): boolean => {
      const followers = this.nodes.filter(({ leader }, from) => leader === candidate.name && !this.#isCut(from, at));
      return followers.includes(candidate) && followers.length > this.nodes.length / 2;
    };
    return this.nodes.find(leads) ?? null;
  }

  connect(): Store;
  connect<Value, Input = Value>(codec: Codec<Value, Input>): Store<Value, Input>;
  connect(codec?: Codec<unknown>): Store | Store<unknown> {
    const { endpoints } = this;
    const store = codec === undefined ? connect({ endpoints }) : connect({ endpoints, codec });
    this.#stores.push(store);
    return store;
  }

  async start(): Promise<void> {
    await Promise.all(this.nodes.map((node) => node.start()));
    await this.waitForLeader();
  }

  waitForLeader(options?: { readonly timeoutMs?: number }): Promise<TestNode> {
    return new Promise((resolve, reject) => {
      const { timeoutMs = 30_000 } = readStoreOptions("waitForLeader", { timeoutMs: numberFrom(0, 2 ** 31 - 1) }, options);
      const check = (): void => {
        const { leader } = this;
        if (leader === null) return;
        end();
        resolve(leader);
      };
      const timer = setTimeout(() => {
        end();
        const states = this.nodes.map(({ name, state, failure }) => `${name} is ${failure ?? state}`).join(", ");
        reject(new Error(`no leader was elected within ${timeoutMs} ms: ${states}`));
      }, timeoutMs);
      const end = (): void => {
        clearTimeout(timer);
        this.#waiting.delete(check);
      };
      this.#waiting.add(check);
      check();
    });
  }

  partition(...side: readonly ClusterNode[]): void {
    if (!side.every((node) => this.nodes.includes(node as TestNode)))
      throw invalid("partition takes nodes of this cluster, such as cluster.nodes[0]");
    const isHere = this.nodes.map((node) => side.includes(node));
    this.#eachLink((from, to) => {
      if (isHere[from] !== isHere[to]) this.#control.cut(from, to, true);
    });
  }

  heal(): void {
    this.#eachLink((from, to) => this.#control.cut(from, to, false));
  }

  #isCut(one: number, other: number): boolean {
    return this.#control.isCut(one, other) || this.#control.isCut(other, one);
  }

  #eachLink(body: (from: number, to: number) => void): void {
    for (const from of this.nodes.keys()) for (const to of this.nodes.keys()) body(from, to);
  }

  close(): Promise<void> {
    this.#closing ??= (async () => {
      await Promise.all(this.#stores.map((store) => store[Symbol.asyncDispose]()));
      await Promise.all(this.nodes.map((node) => node.kill()));
      await this.#directory[Symbol.asyncDispose]();
    })();
    return this.#closing;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }
}
