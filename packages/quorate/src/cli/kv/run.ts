/** Reads and writes keys and values with the calls that every etcd client uses, so it works with etcd too. */

import type { DescMethodUnary } from "@bufbuild/protobuf";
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

async function perform(command: KvCommand, json: boolean, send: Send, host: KvHost): Promise<Printed> {
  const call = (kind: "read" | "write", method: DescMethodUnary, request: Uint8Array): Promise<Uint8Array> =>
    send(kind, (member) => member.call(method, request));
  switch (command.kind) {
    case "range": {
      const { header, response } = decodeRangeResponse(await call("read", KV.method.range, encodeRangeRequest(command.request)));
      const shown = shownOf(command.request, command.valuesOnly);
      return json ? jsonLine(header.revision, rangeFields(response, shown)) : rangeText(response, shown);
    }
    case "put": {
      const request = { ...command.request, value: command.value ?? (await readBytes(host.standardInput)) };
      const { header, response } = decodePutResponse(await call("write", KV.method.put, encodePutRequest(request)));
      return json ? jsonLine(header.revision, putFields(response)) : putText(response);
    }
    case "deleteRange": {
      const result = await call("write", KV.method.deleteRange, encodeDeleteRangeRequest(command.request));
      const { header, response } = decodeDeleteRangeResponse(result);
      return json ? jsonLine(header.revision, deletedFields(response)) : deletedText(response);
    }
    case "txn": {
      const prompt = host.isTerminal || command.interactive ? host.prompt : () => {};
      const { request, valuesOnly } = await parseTxn(await readTxnText(host.standardInput, prompt));
      const result = await call(isReadOnly(request) ? "read" : "write", KV.method.txn, encodeTxnRequest(request));
      const { header, response } = decodeTxnResponse(result);
      const asked = response.succeeded ? request.success : request.failure;
      const shown = (index: number) => {
        const op = asked[index];
        return op?.kind === "range" ? shownOf(op.request, valuesOnly.has(op)) : "pairs";
      };
      return json ? jsonLine(header.revision, txnFields(response, shown)) : txnText(response, shown);
    }
    case "compact": {
      const { header } = decodeCompactionResponse(
        await call("write", KV.method.compact, encodeCompactionRequest(command.request)),
      );
      const { revision } = command.request;
      return json ? jsonLine(header.revision, [`"compacted":${revision}`]) : [`compacted revision ${revision}\n`];
    }
    case "alarm": {
      const { GET, DEACTIVATE } = AlarmRequest_AlarmAction;
      const { alarms } = await send("read", (member) => member.rpc(Maintenance.method.alarm, { action: GET }));
      if (command.action === "disarm")
        for (const { memberID, alarm } of alarms)
          await send("write", (member) => member.rpc(Maintenance.method.alarm, { action: DEACTIVATE, memberID, alarm }));
      return json ? alarmsJson(alarms) : alarmsText(alarms);
    }
  }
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
