/** Describes the items of a backlog to the program. */
import type { MachineCodec } from "../values/codec.js";
import { splitCommand } from "../values/messages.js";
import { decode } from "../values/round-trip.js";
import type { Item } from "./backlog.js";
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

/** The stamp is random, so keys also differ between clusters, and after a backup has been restored. */
export function keyOf({ stamp, id }: Item): string {
  return `${stamp.toString(16).padStart(14, "0")}-${id}`;
}

export function nameOf({ message }: Item): string {
  return split(message).name;
}

function split(message: Uint8Array): NonNullable<ReturnType<typeof splitCommand>> {
  return splitCommand(message) as NonNullable<ReturnType<typeof splitCommand>>;
}
