/** Inspects and repairs a running versioned machine through a node's public API. */
import { randomUUID } from "node:crypto";
import { bound } from "../../platform/process/async-context.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { readOption, wholeFrom } from "../../runtime/api/option-rules.js";
import { notExecuted } from "../../runtime/group/outcomes.js";
import type { MachineCodec } from "../values/codec.js";
import { decodeResult } from "../values/messages.js";
import type { Applied } from "../versioned/applied.js";
import type { Item } from "../versioned/backlog.js";
import { encodeRepair } from "../versioned/definition.js";
import type { BacklogName } from "../versioned/entries.js";
import { pendingEvent, pendingTimer } from "../versioned/pending.js";
import type { MachineAdmin, MachineAdminOptions, PageOptions, RepairContext } from "../versioned/types.js";
import type { WatchedNode } from "./watch.js";

/** Decoding this much takes some tens of milliseconds. */
const MAX_PAGE_BYTES = 4 * 1024 * 1024;

export function createAdmin(node: WatchedNode, codec: MachineCodec, options: MachineAdminOptions): MachineAdmin<unknown> {
  const read = <Result>(query: (applied: Applied) => Result): Promise<Result> =>
    node.read((machine) => query(machine as unknown as Applied), { ...options, isInternal: true });

  async function list(backlog: BacklogName, page: PageOptions = {}): Promise<Item[]> {
    const { after = 0, limit = 100 } = readMachineOptions("a page", page);
    return await read((applied) => pageOf(applied[backlog].items.values(), after, limit));
  }

  /** A function cannot be sent to another process, so the proposal carries only a token, and must not leave this node. */
  async function repair<Result>(change: (this: RepairContext, state: unknown) => Result): Promise<Result> {
    if (typeof change !== "function" || Symbol.toStringTag in change)
      throw invalid(`the repair is ${shown(change)}: it must be a synchronous function`);
    const { definition, header, isPristine } = await read((applied) => applied);
    if (header.version === 0 && !isPristine)
      throw invalid("the state has not been converted yet: wait until status().machine.stateVersion is 1");
    const { id, role, leader, currentTerm } = node.status();
    if (role !== "leader")
      throw notExecuted(
        "notLeader",
        `a repair must run on the leader: call it on ${leader?.name ?? "the leader"}, or first call node.transferLeadership({ to: ${shown(id)} })`,
        { retry: "elsewhere", leader },
      );
    const token = randomUUID();
    const handler = change.bind(definition.repairContext);
    definition.repairs.set(token, bound(handler));
    try {
      const { result } = await node.propose(encodeRepair(token), { ...options, onlyInTerm: currentTerm });
      return decodeResult(codec, result) as Result;
    } finally {
      definition.repairs.delete(token);
    }
  }

  async function discard(method: "cancelTimer" | "dropEvent", given: number): Promise<boolean> {
    const id = readOption("the ID", wholeFrom(0), given);
    return await repair(function () {
      return this[method](id);
    });
  }

  return {
    timers: async (page) => (await list("timers", page)).map((item) => pendingTimer(codec, item)),
    events: async (page) => (await list("events", page)).map((item) => pendingEvent(codec, item)),
    cancelTimer: (id) => discard("cancelTimer", id),
    dropEvent: (id) => discard("dropEvent", id),
    repair,
  };
}

function pageOf(items: Iterable<Item>, after: number, limit: number): Item[] {
  const page: Item[] = [];
  let bytes = 0;
  for (const item of items) {
    if (item.id <= after) continue;
    bytes += item.message.length;
    if (page.push(item) === limit || bytes >= MAX_PAGE_BYTES) break;
  }
  return page;
}
