/** `quorate purge`: asks the member in a directory to purge its cluster, and shows what was out of reach. */

import { text } from "node:stream/consumers";
import type { OutOfReach, PurgeResult } from "@quorate/raft";
import { printable } from "@quorate/raft/internal";
import { httpRequest } from "../../embedded/http-request.js";
import { PURGE_PATH } from "../../server/http/local-protocol.js";
import { failureOf } from "../calls/call-failure.js";
import { socketOf } from "../calls/channels.js";
import { findNode, GRACE_MS } from "../calls/node-client.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import { printableJson } from "../output/table.js";
import type { PurgeSettings } from "./command.js";

/** A healthy cluster can have these at any time, and repeating the command would not change that. */
const EXPECTED: readonly OutOfReach["kind"][] = ["database", "session"];

export async function purge(settings: PurgeSettings, print: (line: string) => void): Promise<ExitCode> {
  const { directory, timeoutMs, json } = settings;
  const node = await findNode(settings);
  const call = node?.run({ method: "purge", options: { timeoutMs } }) ?? purgeStore(settings);
  const result = await call.catch((error: unknown) => {
    throw failureOf(error, directory, ". Repeat the command through any member");
  });
  const { members, outOfReach } = result;
  const lines = [
    `purged ${members.join(", ")}${outOfReach.length === 0 ? "" : ", but these may still hold deleted data:"}`,
    ...outOfReach.map(({ member, message }) => `  ${member}: ${message}`),
    ...(node === null ? ["A store keeps deleted values in its history until that is compacted."] : []),
  ];
  for (const line of json ? [printableJson(result)] : lines.map(printable)) print(line);
  return outOfReach.every(({ kind }) => EXPECTED.includes(kind)) ? 0 : 1;
}

async function purgeStore({ directory, timeoutMs }: PurgeSettings): Promise<PurgeResult> {
  const settings = { timeoutMs: timeoutMs + GRACE_MS, credentials: null, ...socketOf(directory, "http") };
  const { status, body } = await httpRequest(directory, `${PURGE_PATH}?timeoutMs=${timeoutMs}`, "{}", settings);
  const content = await text(body);
  if (status === 200) return JSON.parse(content) as PurgeResult;
  throw new CommandFailure(content);
}
