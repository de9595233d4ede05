/** Frees compacted memory, one step per turn. Resolves when that is done. */
import { setImmediate } from "node:timers";
import type { RaftNode } from "@quorate/raft";
import type { KvMachine } from "../../store/index.js";

export async function freeCompacted(node: RaftNode<KvMachine>): Promise<void> {
  for (;;) {
    const busy = await node.read(
      (machine) => {
        machine.sweep();
        return machine.sweeping;
      },
      { consistency: "stale" },
    );
    if (!busy) return;
    await new Promise<void>((resolve) => {
      setImmediate(resolve);
    });
  }
}
