/**
 * Lets the console of a node kill, pause and restart the nodes of `quorate dev`. Over the IPC channel, `dev` tells every node the
 * state of all processes, and a node passes on what its console asks for. Only `dev` ever sends a signal.
 */
import { z } from "zod";
import type { ProcessControl } from "../../server/console/options.js";
import type { DevProcess } from "../../server/console/wire.js";

const processList = z.object({
  type: z.literal("quorate-dev-processes"),
  processes: z.array(z.object({ name: z.string(), phase: z.enum(["running", "paused", "stopping", "stopped", "dead"]) })),
});

const processRequest = z.object({
  type: z.literal("quorate-dev-request"),
  action: z.enum(["kill", "restart", "stop", "cont"]),
  name: z.string(),
});

/** Takes the place of SIGTERM on Windows. The node closes the channel, and then stops as it does when its parent has exited. */
export const STOP_REQUEST = "quorate-dev-stop";

export type ProcessList = z.infer<typeof processList>;
export type ProcessRequest = z.infer<typeof processRequest>;

export function parseProcessRequest(message: unknown): ProcessRequest | null {
  return processRequest.safeParse(message).data ?? null;
}

/** Gives the console's response time to leave, in case the request kills or pauses this very node. */
const RESPONSE_MS = 50;

/** The node's side. It offers no processes unless the parent is `quorate dev`. */
export function linkToDev(): ProcessControl {
  let processes: readonly DevProcess[] | null = null;
  process.on("message", (message) => {
    if (message === STOP_REQUEST && process.connected) process.disconnect?.();
    processes = processList.safeParse(message).data?.processes ?? processes;
  });
  return {
    list: () => processes,
    request(action, name) {
      const request: ProcessRequest = { type: "quorate-dev-request", action, name };
      setTimeout(() => process.send?.(request, undefined, undefined, () => {}), RESPONSE_MS);
    },
  };
}
