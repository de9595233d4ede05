/** One of the two processes: the node that has the state, or the new one. It does what its parent orders. */
import { openRaftNode, type RaftNode } from "@quorate/raft";
import { LargeMachine } from "./large-machine.js";
import type { Answer, Order } from "./messages.js";

/** The commands after the one that makes the state, until a snapshot is due; the new member's entries are fewer than that. */
const LOG_ENTRIES = 20;

let node: RaftNode<LargeMachine> | null = null;

async function obey(order: Order): Promise<Answer> {
  if (order.type === "open") {
    const { id, address, cluster, directory } = order;
    const log = { snapshotLogEntries: LOG_ENTRIES, trailingEntries: 0 };
    const join = cluster.every(({ name }) => name !== id);
    node = await openRaftNode({ id, address, join, cluster, directory, stateMachine: () => new LargeMachine(), ...log });
    return { type: "done" };
  }
  if (node === null) throw new Error(`"${order.type}" was ordered before "open"`);
  switch (order.type) {
    case "fill":
      await fill(node, order.pieces);
      return { type: "done" };
    case "add":
      await node.membership.add({ name: order.id, address: order.address }, { timeoutMs: 600_000, force: true });
      return { type: "done" };
    case "report": {
      const { state } = node.status();
      const pieces = state === "running" ? await node.read((machine) => machine.pieces, { consistency: "stale" }) : 0;
      return { type: "report", pieces, residentMiB: process.resourceUsage().maxRSS / 1024 };
    }
    case "close":
      await node.close();
      return { type: "done" };
  }
}

async function fill(of: RaftNode<LargeMachine>, chunks: number): Promise<void> {
  const command = new Uint8Array(4);
  new DataView(command.buffer).setUint32(0, chunks);
  const { index } = await of.propose(command);
  for (let each = 0; each < LOG_ENTRIES; each += 1) await of.propose(new Uint8Array(1));
  while (of.status().firstLogIndex <= index) await new Promise((over) => setTimeout(over, 20));
}

process.on("message", (order: Order) => {
  void obey(order)
    .catch((error: unknown): Answer => ({ type: "failed", message: error instanceof Error ? error.message : String(error) }))
    .then((answer) => {
      process.send?.(answer);
      if (order.type === "close") process.disconnect?.();
    });
});

// The parent is gone, so nobody will ask for anything any more.
process.on("disconnect", () => process.exit(0));
process.on("SIGINT", () => undefined);
