/** A node with one of the benchmarks' state machines, whose state can be summarized as a `Tally`. */
import type { RaftNode, ReadOptions } from "@quorate/raft";
import type { OpenOrder } from "./messages.js";
import { type Tally, TallyMachine } from "./tally-machine.js";
import { initialWallets, randomAccount, randomTransfer, tallyOf, transfer, WalletMachine } from "./wallets.js";

export interface TallyNode {
  readonly node: RaftNode;
  /** The wallets ignore the command, and propose a random transfer. */
  readonly propose: (command: Uint8Array) => Promise<unknown>;
  readonly read: () => Promise<unknown>;
  readonly tally: (options: ReadOptions) => Promise<Tally>;
}

const copyOf = ({ applied, checksum }: Tally): Tally => ({ applied, checksum });

export async function openTallyNode(order: OpenOrder): Promise<TallyNode> {
  const { id, cluster, listenAddress, directory, leases = false, keepsLog = false, library = "@quorate/raft", tls } = order;
  const { defineMachine, openRaftNode } = (await import(library)) as typeof import("@quorate/raft");
  const limits = keepsLog ? { snapshotLogEntries: 1e9, snapshotLogBytes: 2 ** 36 } : {};
  const options = { id, cluster, listenAddress, directory, leases, ...limits, ...(tls === undefined ? {} : { tls }) };
  if (order.machine === "versioned wallets") {
    const machine = defineMachine({ version: 1, initial: initialWallets(order.accounts), commands: { transfer } });
    const node = await openRaftNode({ ...options, stateMachine: machine });
    // The first command waits until the initial state has been logged, which takes long for a large one.
    const client = machine.client(node, order.accounts === undefined ? {} : { timeoutMs: 60_000 });
    return {
      node,
      propose: () => client.transfer(randomTransfer(order.accounts)),
      read: () => client.read((state) => state.accounts.get(randomAccount())),
      tally: (asked) => client.read(tallyOf, asked),
    };
  }
  if (order.machine === "wallets") {
    const node = await openRaftNode({ ...options, stateMachine: () => new WalletMachine() });
    return {
      node,
      propose: () => node.propose(Buffer.from(JSON.stringify(randomTransfer()))),
      read: () => node.read(({ state }) => ({ ...state.accounts.get(randomAccount()) })),
      tally: (asked) => node.read(({ state }) => tallyOf(state), asked),
    };
  }
  const node = await openRaftNode({ ...options, stateMachine: () => new TallyMachine() });
  return {
    node,
    propose: (command) => node.propose(command),
    read: () => node.read(copyOf),
    tally: (asked) => node.read(copyOf, asked),
  };
}
