/** A cluster of nodes, hosts or servers, which is operated only through its members' options and the quorate command. */
import assert from "node:assert/strict";
import { mkdtempSync, renameSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, type NodeStatus, openRaftHost, openRaftNode, type RaftNode } from "@quorate/raft";
import { CLI, type Processes, present } from "@quorate/test-support";
import { connect, openServer } from "quorate";
import { vi } from "vitest";

export type Kind = "node" | "host" | "server";

export interface Options {
  readonly name: string;
  readonly cluster: string;
  readonly directory: string;
  readonly peerAddress: string;
  readonly listenPeer?: string;
  readonly clusterToken?: string;
  readonly secret?: string;
  readonly join?: boolean;
}

interface Member {
  /** The flags that direct a command at this member. */
  readonly target: readonly string[];
  put(key: string): Promise<unknown>;
  keys(): Promise<readonly string[]>;
  status(): NodeStatus;
  /** Only for a host. */
  restoreGroup?(file: string): Promise<unknown>;
  close(): Promise<unknown>;
}

export const GROUP = "orders";
const COMMON = { electionTimeoutMs: 500, heartbeatIntervalMs: 50, snapshotLogEntries: 10, segmentBytes: 65_536 };
const CALL = { timeoutMs: 1000 };

const keySet = defineMachine({
  version: 1,
  initial: new Set<string>(),
  commands: { put: (state, key: string) => state.add(key).size },
});

function dataOf(node: () => Promise<RaftNode<ReturnType<typeof keySet>>>): Pick<Member, "put" | "keys"> {
  return {
    put: async (key) => keySet.client(await node(), CALL).put(key),
    keys: async () => keySet.client(await node(), CALL).read((state) => [...state]),
  };
}

const OPEN: Record<Kind, (options: Options) => Promise<Member>> = {
  async node(options) {
    const node = await openRaftNode({ ...options, stateMachine: keySet });
    const target = ["--data", options.directory];
    return { ...dataOf(async () => node), target, status: () => node.status(), close: () => node.close() };
  },
  async host(options) {
    const host = await openRaftHost({ ...options, stateMachine: () => keySet() });
    const data = dataOf(async () => host.group(GROUP) ?? host.createGroup(GROUP, CALL));
    return {
      ...data,
      restoreGroup: (file) => host.restoreGroup(GROUP, file),
      target: ["--data", options.directory],
      status: () => host.status().host,
      close: () => host.close(),
    };
  },
  async server(options) {
    const server = await openServer({ ...options, listenClient: "127.0.0.1:0" });
    const store = connect({ endpoints: [server.clientAddress] });
    return {
      target: ["--endpoints", server.clientAddress],
      put: (key) => store.put(key, "", CALL),
      keys: async () => (await store.list({ prefix: "key-" }, CALL)).map(({ key }) => key),
      status: () => server.node.status(),
      close: () => store.close().then(() => server.close()),
    };
  },
};

/** Repeats a check or an idempotent call until it succeeds. */
export function eventually<T>(call: () => T | Promise<T>): Promise<T> {
  return vi.waitFor(call, { timeout: 30_000 });
}

/** Each of the machines a to d has an address and a directory. */
export class OperatedCluster {
  readonly kind: Kind;
  readonly folder: string;
  /** The flags for each membership that a change must be made in: the hosts first, and then their group. */
  readonly scopes: readonly (readonly string[])[];
  /** The options that all members share. */
  shared: Partial<Options> = {};
  readonly #processes: Processes;
  readonly #ports: readonly number[];
  readonly #running = new Map<string, Member>();
  readonly #written: string[] = [];

  constructor(kind: Kind, processes: Processes, ports: readonly number[]) {
    this.kind = kind;
    this.folder = processes.folder();
    this.scopes = kind === "host" ? [[], ["--group", GROUP]] : [[]];
    this.#processes = processes;
    this.#ports = ports;
  }

  address(machine: string, host = "127.0.0.1"): string {
    return `${host}:${this.#ports["abcd".indexOf(machine)]}`;
  }

  list(machines: string, hostOf = (_machine: string) => "127.0.0.1"): string {
    return Array.from(machines, (name) => `${name}=${this.address(name, hostOf(name))}`).join();
  }

  at(machine: string): Member {
    return present(this.#running.get(machine), machine);
  }

  /** Starts or restarts members. */
  async start(machines: string, options: Partial<Options> = {}): Promise<void> {
    for (const name of machines) {
      await this.stop(name);
      const usual = { name, cluster: this.list("abc"), directory: join(this.folder, name), peerAddress: this.address(name) };
      this.#running.set(name, await OPEN[this.kind]({ ...COMMON, ...usual, ...this.shared, ...options }));
    }
  }

  async stop(machines: string): Promise<void> {
    for (const name of machines) {
      await this.#running.get(name)?.close();
      this.#running.delete(name);
    }
  }

  async moveAside(machines: string): Promise<void> {
    await this.stop(machines);
    for (const name of machines) renameSync(join(this.folder, name), mkdtempSync(join(this.folder, "aside-")));
  }

  /** Returns the exit code, followed by the output. */
  async quorate(...words: readonly string[]): Promise<string> {
    const child = this.#processes.node("quorate", CLI, words);
    return `${(await child.ended).code} ${child.lines.join("\n")}\n${child.errors}`;
  }

  run(machine: string, line: string, scope: readonly string[] = []): Promise<string> {
    return this.quorate(...line.split(" "), ...scope, ...this.at(machine).target);
  }

  /** Makes a change through a, which must succeed. */
  async change(line: string, scopes = this.scopes): Promise<void> {
    for (const scope of scopes) assert.match(await this.run("a", `member ${line}`, scope), /^0 /);
  }

  async expectStatus(machines: string, text: RegExp): Promise<void> {
    for (const name of machines) await eventually(async () => assert.match(await this.run(name, "status"), text));
  }

  /** Exactly these members vote. Each accepts writes, has every acknowledged write, and has no warning unless `mayWarn`. */
  async expectHealthy(machines: string, mayWarn = false): Promise<void> {
    for (const name of machines.repeat(5)) {
      const key = `key-${this.#written.length}`;
      await eventually(() => this.at(name).put(key));
      this.#written.push(key);
    }
    for (const name of machines) {
      assert.deepEqual(new Set(await eventually(() => this.at(name).keys())), new Set(this.#written));
      await eventually(() => {
        const { voters, learners, warnings } = this.at(name).status();
        assert.deepEqual({ voters, learners }, { voters: machines.split(""), learners: [] });
        if (!mayWarn) assert.deepEqual(warnings, []);
      });
    }
  }
}
