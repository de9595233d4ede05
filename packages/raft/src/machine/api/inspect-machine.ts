/** Describes a versioned machine for `quorate group show`. It runs no query or migration, so it also works while a migration is pending. */
import type { MachineInspection } from "../../runtime/api/named-calls.js";
import { abbreviate } from "../values/abbreviate.js";
import type { MachineCodec } from "../values/codec.js";
import { splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import type { Backlog } from "../versioned/backlog.js";
import type { BaseMachine } from "../versioned/base-machine.js";
import type { Cell } from "../versioned/cell.js";

const MAX_STATE_BYTES = 64 * 1024;
/** For timers, and for events. */
const MAX_ITEMS = 20;
const MAX_ITEM_BYTES = 1024;
/** Larger arguments are not even decoded. */
const MAX_DECODED_BYTES = 256 * 1024;

export function inspectMachine(machine: BaseMachine, cell: Cell, codec: MachineCodec): MachineInspection {
  const { tree, timers, events, isDestroyed } = cell;
  const state = abbreviate(isDestroyed ? null : tree.root, MAX_STATE_BYTES);
  let truncated = !state.isComplete;

  function first({ items }: Backlog, select: (args: unknown[]) => unknown) {
    const described: { readonly id: number; readonly at: string; readonly name: string; readonly json: unknown }[] = [];
    for (const { id, at, message } of items.values()) {
      if (described.length === MAX_ITEMS) break;
      const { name = "", args = message } = splitCommand(message) ?? {};
      const { json, isComplete } =
        args.length > MAX_DECODED_BYTES
          ? { json: `… ${args.length} bytes`, isComplete: false }
          : abbreviate(select(decode(codec, args) as unknown[]), MAX_ITEM_BYTES);
      truncated ||= !isComplete;
      described.push({ id, at: new Date(at).toISOString(), name, json });
    }
    truncated ||= described.length < items.size;
    return described;
  }

  return {
    version: machine.code.version,
    stateVersion: machine.versionOf(cell),
    state: state.json,
    timerCount: timers.items.size,
    timers: first(timers, (args) => args).map(({ id, at, name, json }) => ({ id, dueAt: at, command: name, args: json })),
    eventCount: events.items.size,
    events: first(events, ([payload]) => payload).map(({ id, at, name, json }) => ({ id, emittedAt: at, name, payload: json })),
    truncated,
  };
}
