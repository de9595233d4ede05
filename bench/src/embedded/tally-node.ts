/** A node whose state is a `Tally`, in a plain state machine or in a versioned one. */
import type { RaftNode, ReadOptions } from "@quorate/raft";
import type { OpenOrder } from "./messages.js";
import { addToTally, type Tally, TallyMachine } from "./tally-machine.js";

export interface TallyNode {
  readonly node: RaftNode;
  readonly propose: (command: Uint8Array) => Promise<unknown>;
  readonly tally: (options: ReadOptions) => Promise<Tally>;
}

const copyOf = ({ applied, checksum }: Tally): Tally => ({ applied, checksum });

export async function openTallyNode(order: OpenOrder): Promise<TallyNode> {
  const { id, cluster, listenAddress, directory, leases = false, keepsLog = false, library = "@quorate/raft", tls } = order;
  const { defineMachine, openRaftNode } = (await import(library)) as typeof import("@quorate/raft");
  const limits = keepsLog ? { snapshotLogEntries: 1e9, snapshotLogBytes: 2 ** 36 } : {};
  const options = { id, cluster, listenAddress, directory, leases, ...limits, ...(tls === undefined ? {} : { tls }) };
  if (order.versioned !== true) {
    const node = await openRaftNode({ ...options, stateMachine: () => new TallyMachine() });
    return { node, propose: (command) => node.propose(command), tally: (asked) => node.read(copyOf, asked) };
  }
  const machine = defineMachine({ version: 1, initial: { applied: 0, checksum: 0 }, commands: { add: addToTally } });
  const node = await openRaftNode({ ...options, stateMachine: machine });
  const client = machine.client(node);
  return { node, propose: (command) => client.add(command), tally: (asked) => client.read(copyOf, asked) };
}
