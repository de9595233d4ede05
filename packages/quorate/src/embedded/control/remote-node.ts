/** `store.node` for a member in another thread or process. */
import { setTimeout } from "node:timers/promises";
import type { NodeEvent } from "@quorate/raft";
import { interruptible, optionsOf } from "@quorate/raft/internal";
import { notStartedError, type StoreNode } from "../member.js";
import { type ControlClient, RECONNECT_MS } from "./client.js";
import { remoteMembership } from "./remote-membership.js";

export function remoteNode(control: ControlClient): StoreNode {
  return {
    status() {
      if (control.status === null) throw notStartedError();
      return control.status;
    },
    events: (options) => subscribe(control, optionsOf("events", options).except ?? []),
    membership: remoteMembership((...args) => control.call(...args)),
    async transferLeadership(given) {
      const { signal, ...options } = optionsOf("transferLeadership", given);
      return control.call({ method: "transferLeadership", options }, signal);
    },
    async purge(given) {
      const { signal, ...options } = optionsOf("purge", given);
      return control.call({ method: "purge", options }, signal);
    },
    // If the call fails, the member has stopped, and no longer leads either.
    stepDown: () => void control.call({ method: "stepDown" }).catch(() => undefined),
    backup(options) {
      const stop = new AbortController();
      return interruptible(partsOf(control, options === undefined ? [] : [options], stop.signal), stop);
    },
  };
}

async function* partsOf(control: ControlClient, args: unknown[], signal: AbortSignal): AsyncGenerator<Uint8Array, void> {
  for await (const { item } of control.replies({ method: "backup", args }, signal))
    if (typeof item === "string") yield Buffer.from(item, "base64");
}

/** Unlike a plain generator, this subscribes before the first `next`. */
function subscribe(control: ControlClient, except: readonly string[]): AsyncGenerator<NodeEvent, void> {
  const stop = new AbortController();
  const events = eventsOf(control, except, stop.signal);
  const early = [events.next()];
  return interruptible({ next: () => early.pop() ?? events.next(), return: () => events.return() }, stop);
}

async function* eventsOf(
  control: ControlClient,
  except: readonly string[],
  signal: AbortSignal,
): AsyncGenerator<NodeEvent, void> {
  for (let hasReportedGap = false; ; await setTimeout(RECONNECT_MS)) {
    try {
      for await (const { item } of control.replies({ method: "events" }, signal)) {
        if (item === undefined) continue;
        hasReportedGap = false;
        if (!except.includes((item as NodeEvent).type)) yield item as NodeEvent;
      }
    } catch {
      // The owner has stopped, or the loop has to end. Both are handled below.
    }
    if (control.isClosed || signal.aborted) return;
    // Nobody knows how many events the takeover hides.
    if (!hasReportedGap) yield { type: "dropped", count: 0 };
    hasReportedGap = true;
  }
}
