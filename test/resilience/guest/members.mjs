// The four ways to embed Quorate, behind one interface. All use the default options.
import { defineMachine, openRaftHost, openRaftNode, openReplica } from "@quorate/raft";
import { openStore } from "quorate";

/**
 * @typedef {object} Member
 * @property {(number: number, signal: AbortSignal) => Promise<unknown>} write overwrites one of a hundred keys
 * @property {(signal: AbortSignal) => Promise<unknown>} read
 * @property {() => boolean} isHealthy
 * @property {() => unknown} metrics
 * @property {() => Promise<unknown>} close
 * @typedef {{ addresses: string[], place: number, directory: string }} Place
 * @typedef {import("@quorate/raft").RaftNode<ReturnType<typeof documents>>} Node
 */

const GROUPS = 20;
const PATIENCE = { timeoutMs: 60_000 };
/** Every new cluster of replicas warns that it is empty. */
const QUIET = { debug() {}, info() {}, warn() {}, error: console.error };
const SECRET = "0123456789abcdef".repeat(4);

const documents = defineMachine({
  version: 1,
  initial: /** @type {Map<number, string>} */ (new Map()),
  commands: {
    /** @param {Map<number, string>} state @param {number} key @param {string} text */
    save(state, key, text) {
      state.set(key, text);
    },
  },
});

/** @param {Place} place */
function staticOptions({ addresses, place, directory }) {
  return {
    id: `m${place}`,
    cluster: addresses.map((address, at) => ({ name: `m${at}`, address })),
    directory,
    stateMachine: documents,
  };
}

/** @param {Place} place */
function discoveryOptions({ addresses, place, directory }) {
  return {
    directory,
    discover: addresses,
    expect: addresses.length,
    peerAddress: addresses[place],
    secret: SECRET,
    logger: QUIET,
  };
}

/** @param {Node[]} nodes @param {number} bytes @returns {Pick<Member, "write" | "read">} */
function callsOn(nodes, bytes) {
  const nodeOf = (/** @type {number} */ number) => /** @type {Node} */ (nodes[number % nodes.length]);
  return {
    write: (number, signal) =>
      nodeOf(number).propose(documents.prepare("save", number % 100, `${number}`.padEnd(bytes)).command, { ...PATIENCE, signal }),
    read: (signal) => nodeOf(0).read(({ state }) => state.size, { ...PATIENCE, signal }),
  };
}

/**
 * `fill` is the number of writes after which the log has reached its bound: the trailing entries of one group, or a host's budget.
 * @type {Record<string, { fill: number, open(place: Place): Promise<Member> }>}
 */
export const KINDS = {
  node: {
    fill: 12_000,
    async open(place) {
      const node = await openRaftNode(staticOptions(place));
      return {
        ...callsOn([node], 100),
        isHealthy: () => node.status().leader !== null,
        metrics: () => node.metrics(),
        close: () => node.close(),
      };
    },
  },
  host: {
    fill: 9000,
    async open(place) {
      const host = await openRaftHost(staticOptions(place));
      const names = Array.from({ length: GROUPS }, (_, number) => `tenant-${number}`);
      const nodes = await Promise.all(names.map((name) => host.createGroup(name, PATIENCE)));
      return {
        ...callsOn(nodes, 16_000),
        isHealthy: () => nodes.every((node) => node.status().leader !== null),
        metrics: () => host.metrics(),
        close: () => host.close(),
      };
    },
  },
  replica: {
    fill: 12_000,
    async open(place) {
      const replica = await openReplica({ ...discoveryOptions(place), stateMachine: documents });
      const calls = callsOn([await replica.ready], 100);
      return {
        ...calls,
        isHealthy: () => replica.status().ready,
        metrics: () => replica.metrics(),
        close: () => replica.close(),
      };
    },
  },
  store: {
    fill: 12_000,
    async open(place) {
      const store = await openStore({ ...discoveryOptions(place), metrics: true });
      return {
        write: (number, signal) => store.put(`documents/${number % 100}`, `${number}`.padEnd(100), { ...PATIENCE, signal }),
        read: (signal) => store.get("documents/0", { ...PATIENCE, signal }),
        isHealthy: () => store.readiness().ready,
        metrics: () => store.metrics(),
        close: () => store.close(),
      };
    },
  },
};
