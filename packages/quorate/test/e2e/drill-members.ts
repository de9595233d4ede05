/** Servers, stores and nodes behind one interface. Each is started from a line in the form that `quorate restore` prints. */
import { runInThisContext } from "node:vm";
import { defineMachine, openRaftNode, type RaftNode } from "@quorate/raft";
import { CLI, freePorts, type Processes } from "@quorate/test-support";
import { connect, openStore, type Store } from "quorate";
import type { Reported } from "./servers.js";

export interface DrillMember {
  put(key: string): Promise<unknown>;
  /** A linearizable read. */
  keys(): Promise<readonly string[]>;
  add(address: string): Promise<unknown>;
  remove(name: string): Promise<unknown>;
  /** The state in the node's status. */
  state(): string;
  close(): Promise<unknown>;
}

export interface MemberKind {
  /** How the printed lines for this kind begin. The first is for the restored member, and the second for the others. */
  readonly prefix: string;
  /** The line for an initial member of the original cluster. */
  original(name: string, cluster: string, directory: string): string;
  /** Replaces the placeholders in a printed line. */
  fill(line: string, name: string, address: string, directory: string): string;
  /** Adds only timeouts and a client port to the line. */
  start(line: string, processes: Processes): Promise<DrillMember>;
}

const TIMING = { electionTimeoutMs: 500, heartbeatIntervalMs: 50 };
const CALL = { timeoutMs: 1000 };
const CHANGE = { timeoutMs: 30_000 };
const PREFIX = "keys/";
const text = JSON.stringify;

/** Runs a command, and returns its output. */
export async function quorate(processes: Processes, ...words: readonly string[]): Promise<readonly string[]> {
  const child = processes.node("quorate", CLI, words);
  if ((await child.ended).code !== 0) throw new Error(`quorate ${words.join(" ")} failed: ${child.errors}`);
  return child.lines.map((line) => line.trim());
}

const keySet = defineMachine({
  version: 1,
  initial: new Set<string>(),
  commands: { put: (state, key: string) => state.add(key).size },
});

type PrintedOptions = Readonly<Record<"id" | "cluster" | "directory", string>>;

/** Evaluates the argument of a printed call. */
function optionsIn(line: string): PrintedOptions {
  const source = `(stateMachine) => ${line.slice(line.indexOf("("))}`;
  return (runInThisContext(source) as (stateMachine: unknown) => PrintedOptions)(keySet);
}

function fillCall(line: string, name: string, address: string, directory: string): string {
  return line.replace("NAME", text(name)).replace("ADDRESS", text(address)).replace("DIRECTORY", text(directory));
}

function dataOf(store: Store): Pick<DrillMember, "put" | "keys"> {
  return {
    put: (key) => store.put(PREFIX + key, "", CALL),
    keys: async () => (await store.list({ prefix: PREFIX }, CALL)).map(({ key }) => key.slice(PREFIX.length)),
  };
}

function controlOf(node: Pick<RaftNode, "membership" | "status">): Pick<DrillMember, "add" | "remove" | "state"> {
  return {
    add: (address) => node.membership.add({ address }, CHANGE),
    remove: (name) => node.membership.remove(name, CHANGE),
    state: () => node.status().state,
  };
}

const server: MemberKind = {
  prefix: "quorate serve ",
  original: (name, cluster, directory) => `quorate serve --name ${name} --cluster ${cluster} --data ${directory}`,
  fill: (line, name, address, directory) =>
    line.replace("NAME", name).replace("HOST:PORT", address).replace("DIRECTORY", directory),
  async start(line, processes) {
    const endpoint = `127.0.0.1:${(await freePorts(1))[0]}`;
    const own = `--client-listen ${endpoint} --json-status --election-ms 500 --heartbeat-ms 50`;
    const child = processes.node("server", CLI, `${line} ${own}`.split(" ").slice(1));
    const isStatus = (each: string): boolean => each.includes('"type":"status"');
    let status = await child.waitForLine(isStatus, "its status");
    child.onLine((each) => {
      if (isStatus(each)) status = each;
    });
    const store = connect({ endpoints: [endpoint] });
    return {
      ...dataOf(store),
      add: (address) => quorate(processes, "member", "add", address, "--endpoints", endpoint),
      remove: (name) => quorate(processes, "member", "remove", name, "--endpoints", endpoint),
      state: () => (JSON.parse(status) as Reported).state,
      close() {
        child.kill("SIGKILL");
        return Promise.all([child.ended, store.close()]);
      },
    };
  },
};

const store: MemberKind = {
  prefix: "openStore(",
  original: (name, cluster, directory) => `openStore(${text({ name, cluster, directory })})`,
  fill: fillCall,
  async start(line) {
    const opened = await openStore({ ...optionsIn(line), ...TIMING, waitUntilReady: false });
    return { ...dataOf(opened), ...controlOf(opened.node), close: () => opened.close() };
  },
};

const node: MemberKind = {
  prefix: "openRaftNode(",
  original: (id, cluster, directory) => `openRaftNode({ ...${text({ id, cluster, directory })}, stateMachine })`,
  fill: fillCall,
  async start(line) {
    const opened = await openRaftNode({ stateMachine: keySet, ...optionsIn(line), ...TIMING });
    const client = keySet.client(opened, CALL);
    return {
      ...controlOf(opened),
      put: (key) => client.put(key),
      keys: () => client.read((state) => [...state]),
      close: () => opened.close({ handOver: false }),
    };
  },
};

export const KINDS = { server, store, node };
