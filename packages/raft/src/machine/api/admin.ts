/** Inspects and repairs a running versioned machine. Only a repair needs the node of a replica. */
import { randomUUID } from "node:crypto";
import { ByteReader, ByteWriter } from "../../core/bytes.js";
import { bound } from "../../platform/process/async-context.js";
import { invalid, shown } from "../../runtime/api/given-options.js";
import { readMachineOptions } from "../../runtime/api/machine-options.js";
import { readOption, wholeFrom } from "../../runtime/api/option-rules.js";
import { hasPeerWithout, sendCall } from "../../runtime/api/typed-call.js";
import { routedQueryOf } from "../../runtime/facade/route.js";
import { notExecuted } from "../../runtime/group/outcomes.js";
import { encodeBuiltIn } from "../../runtime/wire/built-in-calls.js";
import { addressed } from "../../runtime/wire/object-calls.js";
import { defaultCodec, type MachineCodec } from "../values/codec.js";
import { decodeResult, isSuccess } from "../values/messages.js";
import type { Applied } from "../versioned/applied.js";
import type { Backlog, Item } from "../versioned/backlog.js";
import { encodeRepair } from "../versioned/definition.js";
import { pendingEvent, pendingTimer } from "../versioned/pending.js";
import { readItem, writeKeyedItem } from "../versioned/snapshot.js";
import type { BacklogName } from "../versioned/steps.js";
import type { MachineAdmin, MachineAdminOptions, PageOptions, RepairContext } from "../versioned/types.js";
import type { WatchedNode } from "./watch.js";

/** Decoding this much takes some tens of milliseconds. */
const MAX_PAGE_BYTES = 4 * 1024 * 1024;

/** `target` is a node or a route. `object` is present if it is the node of a shard. */
export function createAdmin(
  target: WatchedNode,
  codec: MachineCodec,
  options: MachineAdminOptions,
  object?: string,
): MachineAdmin<unknown> {
  const routed = routedQueryOf(target);
  const read = <Result>(query: (applied: Applied) => Result): Promise<Result> =>
    target.read((machine) => query(machine as unknown as Applied), { ...options, isInternal: true });

  async function list(backlog: BacklogName, page: PageOptions = {}): Promise<Item[]> {
    const { after = 0, limit = 100 } = readMachineOptions("a page", page);
    if (routed === undefined) return await read((applied) => pageOf(applied.cellOf(object)?.[backlog], after, limit));
    const { result } = await routed(encodeBuiltIn({ kind: "items", backlog, after, limit }), options);
    if (!isSuccess(result)) decodeResult(codec, result);
    const [reader, items] = [new ByteReader(result, 1), [] as Item[]];
    while (reader.remaining > 0) items.push(readItem(reader, true));
    return items;
  }

  /** A function cannot be sent to another process, so the proposal carries only a token, and must not leave this node. */
  async function repair<Result>(change: (this: RepairContext, state: unknown) => Result): Promise<Result> {
    if (typeof change !== "function" || Symbol.toStringTag in change)
      throw invalid(`the repair is ${shown(change)}: it must be a synchronous function`);
    const { definition, header, isPristine } = await read((applied) => applied);
    if (header.version === 0 && !isPristine)
      throw invalid("the state has not been converted yet: wait until status().machine.stateVersion is 1");
    const { id, role, leader, currentTerm } = target.status();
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
      const command = object === undefined ? encodeRepair(token) : addressed(object, false, encodeRepair(token));
      const { result } = await target.propose(command, { ...options, onlyInTerm: currentTerm });
      return decodeResult(codec, result) as Result;
    } finally {
      definition.repairs.delete(token);
    }
  }

  async function discard(backlog: BacklogName, given: number): Promise<boolean> {
    const id = readOption("the ID", wholeFrom(0), given);
    // A leader of release 0.14.0 does not know the command.
    if (routed === undefined && hasPeerWithout(target, "entryFormat4"))
      return await repair(function () {
        return backlog === "timers" ? this.cancelTimer(id) : this.dropEvent(id);
      });
    const { result } = await sendCall(target, encodeBuiltIn({ kind: "discard", backlog, id }), options);
    return decodeResult(defaultCodec, result) as boolean;
  }

  return {
    timers: async (page) => (await list("timers", page)).map((item) => pendingTimer(codec, item)),
    events: async (page) => (await list("events", page)).map((item) => pendingEvent(codec, item)),
    cancelTimer: (id) => discard("timers", id),
    dropEvent: (id) => discard("events", id),
    repair,
  };
}

/** The result of the built-in query `items`. */
export function encodePage(backlog: Backlog, after: number, limit: number): Uint8Array {
  const writer = new ByteWriter();
  writer.u8(0);
  for (const item of pageOf(backlog, after, limit)) writeKeyedItem(writer, item);
  return writer.finish();
}

function pageOf(backlog: Backlog | undefined, after: number, limit: number): Item[] {
  const page: Item[] = [];
  let bytes = 0;
  for (const item of backlog?.items.values() ?? []) {
    if (item.id <= after) continue;
    bytes += item.message.length;
    if (page.push(item) === limit || bytes >= MAX_PAGE_BYTES) break;
  }
  return page;
}
