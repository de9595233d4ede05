/** Reads and writes keys and values with the calls that every etcd client uses, so it works with etcd too. */

import { KV } from "../../protocol/gen/kv_pb.js";
import { AlarmRequest_AlarmAction, Maintenance } from "../../protocol/gen/maintenance_pb.js";
import {
  decodeCompactionResponse,
  decodeDeleteRangeResponse,
  decodePutResponse,
  decodeRangeResponse,
  decodeTxnResponse,
  encodeCompactionRequest,
  encodeDeleteRangeRequest,
  encodePutRequest,
  encodeRangeRequest,
  encodeTxnRequest,
  isReadOnly,
  ProtobufError,
} from "../../protocol/index.js";
import { CommandFailure, type ExitCode } from "../failure.js";
import { type Send, withFailover } from "./failover.js";
import { readBytes, readTxnText } from "./input.js";
import type { KvCommand, KvSettings } from "./settings.js";
import { parseTxn } from "./txn-text.js";
import {
  alarmsJson,
  alarmsText,
  deletedFields,
  deletedText,
  jsonLine,
  type Printed,
  putFields,
  putText,
  rangeFields,
  rangeText,
  shownOf,
  txnFields,
  txnText,
} from "./view.js";

export interface KvHost {
  /** Resolves when the output can accept more. */
  readonly write: (bytes: string | Uint8Array) => Promise<void>;
  readonly standardInput: NodeJS.ReadableStream;
  readonly isTerminal: boolean;
  /** Prompts for the next part of a transaction. */
  readonly prompt: (text: string) => void;
}

type Command<Kind extends KvCommand["kind"]> = Extract<KvCommand, { readonly kind: Kind }>;

/** How much is written at once. */
const CHUNK_BYTES = 64 * 1024;

export async function kvCommand({ timeoutMs, json, command, ...connection }: KvSettings, host: KvHost): Promise<ExitCode> {
  const send = withFailover(connection, timeoutMs);
  try {
    await writeAll(await perform(command, json, send, host), host);
    return 0;
  } catch (error) {
    if (!(error instanceof ProtobufError)) throw error;
    throw new CommandFailure(
      `the response is malformed: ${error.message}; check that the endpoint is the client port of a Quorate or etcd server`,
    );
  }
}

function perform(command: KvCommand, json: boolean, send: Send, host: KvHost): Promise<Printed> {
  switch (command.kind) {
    case "range":
      return get(command, json, send);
    case "put":
      return put(command, json, send, host);
    case "deleteRange":
      return del(command, json, send);
    case "txn":
      return txn(command, json, send, host);
    case "compact":
      return compact(command, json, send);
    case "alarm":
      return alarm(command, json, send);
  }
}

async function get({ request, valuesOnly }: Command<"range">, json: boolean, send: Send): Promise<Printed> {
  const { header, response } = decodeRangeResponse(
    await send("read", (member) => member.call(KV.method.range, encodeRangeRequest(request))),
  );
  const shown = shownOf(request, valuesOnly);
  return json ? jsonLine(header.revision, rangeFields(response, shown)) : rangeText(response, shown);
}

async function put({ request, value }: Command<"put">, json: boolean, send: Send, host: KvHost): Promise<Printed> {
  const whole = { ...request, value: value ?? (await readBytes(host.standardInput as AsyncIterable<Uint8Array>)) };
  const { header, response } = decodePutResponse(
    await send("write", (member) => member.call(KV.method.put, encodePutRequest(whole))),
  );
  return json ? jsonLine(header.revision, putFields(response)) : putText(response);
}

async function del({ request }: Command<"deleteRange">, json: boolean, send: Send): Promise<Printed> {
  const result = await send("write", (member) => member.call(KV.method.deleteRange, encodeDeleteRangeRequest(request)));
  const { header, response } = decodeDeleteRangeResponse(result);
  return json ? jsonLine(header.revision, deletedFields(response)) : deletedText(response);
}

async function txn({ interactive }: Command<"txn">, json: boolean, send: Send, host: KvHost): Promise<Printed> {
  const prompt = host.isTerminal || interactive ? host.prompt : () => {};
  const { request, valuesOnly } = await parseTxn(await readTxnText(host.standardInput, prompt));
  const result = await send(isReadOnly(request) ? "read" : "write", (member) =>
    member.call(KV.method.txn, encodeTxnRequest(request)),
  );
  const { header, response } = decodeTxnResponse(result);
  const asked = response.succeeded ? request.success : request.failure;
  const shown = (index: number) => {
    const op = asked[index];
    return op?.kind === "range" ? shownOf(op.request, valuesOnly.has(op)) : "pairs";
  };
  return json ? jsonLine(header.revision, txnFields(response, shown)) : txnText(response, shown);
}

async function compact({ request }: Command<"compact">, json: boolean, send: Send): Promise<Printed> {
  const { header } = decodeCompactionResponse(
    await send("write", (member) => member.call(KV.method.compact, encodeCompactionRequest(request))),
  );
  const { revision } = request;
  return json ? jsonLine(header.revision, [`"compacted":${revision}`]) : [`compacted revision ${revision}\n`];
}

async function alarm({ action }: Command<"alarm">, json: boolean, send: Send): Promise<Printed> {
  const { GET, DEACTIVATE } = AlarmRequest_AlarmAction;
  const { alarms } = await send("read", (member) => member.rpc(Maintenance.method.alarm, { action: GET }));
  if (action === "disarm")
    for (const { memberID, alarm: type } of alarms)
      await send("write", (member) => member.rpc(Maintenance.method.alarm, { action: DEACTIVATE, memberID, alarm: type }));
  return json ? alarmsJson(alarms) : alarmsText(alarms);
}

async function writeAll(printed: Printed, { write }: KvHost): Promise<void> {
  let chunks: Uint8Array[] = [];
  let bytes = 0;
  for (const part of printed) {
    const chunk = typeof part === "string" ? Buffer.from(part) : part;
    chunks.push(chunk);
    bytes += chunk.length;
    if (bytes < CHUNK_BYTES) continue;
    await write(Buffer.concat(chunks));
    chunks = [];
    bytes = 0;
  }
  await write(Buffer.concat(chunks));
}
