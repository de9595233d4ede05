/** `quorate watch`: prints changes as raw bytes or JSON until it is interrupted. */

import { Calls } from "../../client/calls/calls.js";
import { range } from "../../client/data/kv.js";
import { Watches } from "../../client/data/watch/watches.js";
import type { WatchEvent } from "../../protocol/watch-client.js";
import { openChannel } from "../calls/channels.js";
import type { ExitCode } from "../failure.js";
import { bytesJson, keyValueFields } from "../kv/view.js";
import { printableJson } from "../output/table.js";
import type { WatchSettings } from "./commands.js";

/** `write` applies backpressure: it resolves when the output can accept more. */
export async function watch(settings: WatchSettings, write: (bytes: Buffer) => Promise<void>): Promise<ExitCode> {
  const calls = new Calls(await openChannel(settings));
  const shown = settings.json ? eventJson : eventText;
  const start =
    settings.startRevision > 0
      ? { revision: settings.startRevision - 1 }
      : (await range(calls, { ...settings.range, countOnly: true })).header;
  for await (const events of new Watches(calls).follow(settings.range, start)) await write(Buffer.concat(events.map(shown)));
  return 0;
}

function eventText({ isDelete, keyValue: { key, value } }: WatchEvent): Buffer {
  return Buffer.concat([Buffer.from(isDelete ? "DELETE\n" : "PUT\n"), key, NEWLINE, value, NEWLINE]);
}

const NEWLINE = Buffer.from("\n");

function eventJson({ isDelete, keyValue }: WatchEvent): Buffer {
  const { key, modRevision: revision } = keyValue;
  const event = isDelete
    ? { type: "delete", revision, key: bytesJson(key) }
    : { type: "put", revision, ...keyValueFields(keyValue, true) };
  return Buffer.from(`${printableJson(event)}\n`);
}
