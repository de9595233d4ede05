/** `store.node` for a member in another thread or process. */
import { setTimeout } from "node:timers/promises";
import type { ChangeOptions, MembershipResult, NodeEvent } from "@quorate/raft";
import { notStartedError, type StoreNode } from "../member.js";
import { type ControlClient, RECONNECT_MS } from "./client.js";
import type { MembershipMethod } from "./protocol.js";

export function remoteNode(control: ControlClient): StoreNode {
  const change = async (method: MembershipMethod, args: unknown[], given?: ChangeOptions): Promise<MembershipResult> => {
    const { signal, onProgress, ...options } = given ?? {};
    return (await control.call({ method, args, options }, signal, onProgress)) as MembershipResult;
  };
  return {
    status() {
      if (control.status === null) throw notStartedError();
      return control.status;
    },
    events: (options) => subscribe(control, options?.except ?? []),
    membership: {
      add: (members, options) => change("add", [members], options),
      remove: (names, options) => change("remove", [names], options),
      replace: (members, options) => change("replace", [members], options),
      promote: (names, options) => change("promote", [names], options),
      demote: (names, options) => change("demote", [names], options),
      readdress: (name, address, options) => change("readdress", [name, address], options),
      cancel: (options) => change("cancel", [], options),
      wait: (options) => change("wait", [], options),
    },
    transferLeadership: async ({ signal, ...options } = {}) =>
      (await control.call({ method: "transferLeadership", options }, signal)) as string,
    // If the call fails, the member has stopped, and no longer leads either.
    stepDown: () => void control.call({ method: "stepDown" }).catch(() => undefined),
    async *backup(options) {
      for await (const { item } of control.replies({ method: "backup", args: options === undefined ? [] : [options] }))
        if (typeof item === "string") yield Buffer.from(item, "base64");
    },
  };
}

/** Unlike a plain generator, this subscribes before the first `next`, and `return` interrupts a pending `next`. */
function subscribe(control: ControlClient, except: readonly string[]): AsyncIterableIterator<NodeEvent> {
  const stopped = new AbortController();
  const events = eventsOf(control, except, stopped.signal);
  let first: Promise<IteratorResult<NodeEvent>> | null = events.next();
  return {
    next() {
      const next = first ?? events.next();
      first = null;
      return next;
    },
    return() {
      stopped.abort();
      first = null;
      return events.return();
    },
    [Symbol.asyncIterator]() {
      return this;
    },
  };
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
