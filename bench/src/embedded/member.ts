/** One of the three processes: a node, and the load if this one leads. It does what its parent orders, one thing at a time. */
import { fill, runLoad, runPaced } from "./load.js";
import type { Answer, Order } from "./messages.js";
import { runReads } from "./reads.js";
import { openTallyNode, type TallyNode } from "./tally-node.js";

let member: TallyNode | null = null;

function answer(message: Answer): void {
  process.send?.(message);
}

async function obey(order: Order): Promise<void> {
  if (order.type === "open") {
    member = await openTallyNode(order);
    answer({ type: "opened" });
  } else if (member === null) {
    throw new Error(`"${order.type}" was ordered before "open"`);
  } else if (order.type === "load") {
    answer({ type: "loaded", result: await runLoad(member, order) });
  } else if (order.type === "read") {
    answer({ type: "read", result: await runReads(member.node, order) });
  } else if (order.type === "pace") {
    answer({ type: "paced", percentilesMs: await runPaced(member, order.perSecond, order.seconds) });
  } else if (order.type === "fill") {
    answer({ type: "filled", cpuMicros: await fill(member, order) });
  } else if (order.type === "serve") {
    answer({ type: "serves", entries: (await member.tally({ timeoutMs: 600_000 })).applied });
  } else if (order.type === "report") {
    const { role, state } = member.node.status();
    // Before the cluster is bootstrapped, there is no state machine to read.
    const { applied, checksum } =
      state === "founding" ? { applied: 0, checksum: 0 } : await member.tally({ consistency: "stale" });
    answer({ type: "report", role, applied, checksum });
  } else {
    await member.node.close();
    process.disconnect?.();
  }
}

process.on("message", (order: Order) => {
  obey(order).catch((error: unknown) => {
    answer({ type: "failed", message: error instanceof Error ? error.message : String(error) });
  });
});

// The parent is gone, so nobody will ask for anything any more.
process.on("disconnect", () => process.exit(0));
// Ctrl-C goes to the whole group of processes; the parent decides what becomes of its members.
process.on("SIGINT", () => undefined);
