/** Describes the items of a backlog to the program. */
import { shown } from "../../runtime/api/given-options.js";
import type { MachineCodec } from "../values/codec.js";
import { splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import type { Item } from "./backlog.js";
import type { Cell } from "./cell.js";
import type { PendingEvent, PendingTimer } from "./types.js";

export function pendingTimer(codec: MachineCodec, { id, at, message }: Item): PendingTimer {
  const { name, args } = split(message);
  return { id, dueAt: at, command: name, args: decode(codec, args) as unknown[] };
}

export function pendingEvent(codec: MachineCodec, event: Item): PendingEvent {
  const { name, args } = split(event.message);
  const [payload] = decode(codec, args) as [unknown];
  return { id: event.id, key: keyOf(event), emittedAt: event.at, name, payload };
}

/** Both forms have a random part, so keys also differ between clusters, and after a backup has been restored. */
export function keyOf({ stamp, id, key }: Item): string {
  return key ?? `${stamp.toString(16).padStart(14, "0")}-${id}`;
}

/** Those of `keys` that belong to events of these cells. */
export function pendingKeys(cells: Iterable<Cell>, keys: readonly string[]): string[] {
  const [asked, found] = [new Set(keys), [] as string[]];
  for (const { events } of cells)
    for (const { key } of events.items.values()) if (key !== undefined && asked.has(key)) found.push(key);
  return found;
}

export function nameOf({ message }: Item): string {
  return split(message).name;
}

function split(message: Uint8Array): NonNullable<ReturnType<typeof splitCommand>> {
  return splitCommand(message) as NonNullable<ReturnType<typeof splitCommand>>;
}

/** Follows "a timer" or "an event" in a message. */
export function ofObject(name: string | undefined): string {
  return name === undefined ? "" : ` of the object ${shown(name)}`;
}
