/**
 * A node of a test cluster, running in its own worker thread.
 *
 * To kill the node, the test terminates the thread: nothing is flushed, and its files and sockets are closed, as after kill -9.
 * To pause the node, the thread blocks on a word in shared memory: no timer fires and no socket is read, as after SIGSTOP.
 */

import { Socket } from "node:net";
import { parentPort, workerData } from "node:worker_threads";
import { WITHOUT_COMMITS } from "@quorate/raft/internal";
import { errorMessage } from "@quorate/raft/internal/helpers";
import { openServer } from "../server/index.js";
import { Control } from "./control.js";
import { CLOSE_AND_BLOCK, type FromNode, type NodeThreadData, PAUSE } from "./messages.js";
import { testPorts } from "./test-ports.js";

const { server: options, index: ownIndex, members, control: memory } = workerData as NodeThreadData;
const control = new Control(memory, members.length);

function post(message: FromNode): void {
  parentPort?.postMessage(message);
}

parentPort?.on("message", (message) => {
  if (message === CLOSE_AND_BLOCK) closeAndBlock();
  if (message !== PAUSE) return;
  post({ type: "standsStill" });
  control.blockWhilePaused(ownIndex);
});

/**
 * Node.js aborts the whole process if an HTTP/2 request arrives in a thread that is being terminated, so all connections must be
 * closed first.
 */
function closeAndBlock(): void {
  const { _getActiveHandles: handles } = process as unknown as { readonly _getActiveHandles: () => readonly unknown[] };
  for (const handle of handles()) if (handle instanceof Socket) handle.destroy();
  post({ type: "standsStill" });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0);
}

const indexes = new Map(members.flatMap(({ name, address }, at) => [[name, at] as const, [address, at] as const]));

/** Members that were added after the cluster started are never partitioned. */
function isCut(peer: string, ask: (at: number) => boolean): boolean {
  const at = indexes.get(peer);
  return at !== undefined && ask(at);
}

async function serve(): Promise<void> {
  const server = await openServer(options, {
    metrics: false,
    // The test cluster chooses the options, so the test could not follow a warning about them.
    onHazard: () => undefined,
    wrapPorts: (ports) =>
      testPorts(ports, {
        isCutTo: (peer) => isCut(peer, (at) => control.isCut(ownIndex, at)),
        isCutFrom: (peer) => isCut(peer, (at) => control.isCut(at, ownIndex)),
      }),
  });
  const postLeadership = (): void => post({ type: "leadership", leader: server.node.status().leader?.name ?? null });
  const events = server.node.events(WITHOUT_COMMITS);
  post({ type: "listening" });
  postLeadership();
  void server.failed.then((reason) => post({ type: "failed", reason }));
  for await (const { type } of events) if (type === "leaderChanged" || type === "dropped") postLeadership();
}

serve().catch((error: unknown) => post({ type: "failed", reason: errorMessage(error) }));
