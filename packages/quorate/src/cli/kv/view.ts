/** The output of the key-value commands: raw bytes, or JSON with `--json`. */

import { type AlarmMember, type AlarmType, AlarmTypeSchema } from "../../protocol/gen/maintenance_pb.js";
import type {
  DeleteRangeResponse,
  KeyValue,
  PutResponse,
  RangeRequest,
  RangeResponse,
  ResponseOp,
  TxnResponse,
} from "../../protocol/index.js";
import { printableJson } from "../output/table.js";

/** Output in chunks, because a response may exceed the maximum length of a string. */
export type Printed = Iterable<string | Uint8Array>;

// ---- As text ----

/** What `get` prints for each key. */
export type Shown = "pairs" | "keys" | "values" | "count";

export function shownOf({ keysOnly, countOnly }: RangeRequest, valuesOnly: boolean): Shown {
  return countOnly ? "count" : keysOnly ? "keys" : valuesOnly ? "values" : "pairs";
}

export function* rangeText({ kvs, count }: RangeResponse, shown: Shown): Printed {
  if (shown === "count") yield `${count}\n`;
  for (const { key, value } of kvs) {
    if (shown !== "values") yield* [key, "\n"];
    if (shown !== "keys") yield* [value, "\n"];
  }
}

export function* putText({ prevKv }: PutResponse): Printed {
  yield "OK\n";
  if (prevKv !== null) yield* [prevKv.key, "\n", prevKv.value, "\n"];
}

export function* deletedText({ deleted, prevKvs }: DeleteRangeResponse): Printed {
  yield `${deleted}\n`;
  for (const { key, value } of prevKvs) yield* [key, "\n", value, "\n"];
}

/** `shown` says what to print for the get operation at each index. */
export function* txnText({ succeeded, responses }: TxnResponse, shown: (index: number) => Shown): Printed {
  yield succeeded ? "SUCCESS\n" : "FAILURE\n";
  for (const [index, op] of responses.entries()) {
    yield "\n";
    if (op.kind === "range") yield* rangeText(op.response, shown(index));
    else if (op.kind === "put") yield* putText(op.response);
    else if (op.kind === "deleteRange") yield* deletedText(op.response);
  }
}

export function alarmsText(alarms: readonly AlarmMember[]): Printed {
  return alarms.map(({ memberID, alarm }) => `memberID:${memberID} alarm:${alarmName(alarm)}\n`);
}

// ---- As JSON ----

const utf8 = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });

/** Invalid UTF-8 becomes an object instead of a string, so that its base64 form cannot be mistaken for text. */
export function bytesJson(bytes: Uint8Array): string | { readonly base64: string } {
  try {
    return utf8.decode(bytes);
  } catch {
    return { base64: Buffer.from(bytes).toString("base64") };
  }
}

export function keyValueFields(keyValue: KeyValue, withValue: boolean): object {
  const { key, value, createRevision, modRevision, version, lease } = keyValue;
  return {
    key: bytesJson(key),
    ...(withValue && { value: bytesJson(value) }),
    createRevision,
    modRevision,
    version,
    lease: lease === 0n ? null : BigInt.asUintN(64, lease).toString(16),
  };
}

function keyValueJson(keyValue: KeyValue, withValue: boolean): string {
  return printableJson(keyValueFields(keyValue, withValue));
}

function* listJson(kvs: readonly KeyValue[], withValue: boolean): Printed {
  yield "[";
  for (const [index, keyValue] of kvs.entries()) yield `${index === 0 ? "" : ","}${keyValueJson(keyValue, withValue)}`;
  yield "]";
}

/** The JSON fields of a response, without the enclosing braces. */
export function* rangeFields({ kvs, count, more }: RangeResponse, shown: Shown): Printed {
  yield `"count":${count},"more":${more}`;
  if (shown === "count") return;
  yield `,"kvs":`;
  yield* listJson(kvs, shown !== "keys");
}

export function* putFields({ prevKv }: PutResponse): Printed {
  yield `"previous":${prevKv === null ? "null" : keyValueJson(prevKv, true)}`;
}

export function* deletedFields({ deleted, prevKvs }: DeleteRangeResponse): Printed {
  yield `"deleted":${deleted},"previous":`;
  yield* listJson(prevKvs, true);
}

export function* txnFields({ succeeded, responses }: TxnResponse, shown: (index: number) => Shown): Printed {
  yield `"succeeded":${succeeded},"responses":[`;
  for (const [index, op] of responses.entries()) {
    yield index === 0 ? "{" : ",{";
    yield* responseFields(op, shown(index));
    yield "}";
  }
  yield "]";
}

function* responseFields(op: ResponseOp, shown: Shown): Printed {
  if (op.kind === "range") yield* rangeFields(op.response, shown);
  else if (op.kind === "put") yield* putFields(op.response);
  else if (op.kind === "deleteRange") yield* deletedFields(op.response);
}

/** One line with a JSON object of these fields. */
export function* jsonLine(revision: number, fields: Printed): Printed {
  yield `{"revision":${revision},`;
  yield* fields;
  yield "}\n";
}

export function alarmsJson(alarms: readonly AlarmMember[]): Printed {
  const listed = alarms.map(({ memberID, alarm }) => ({ memberId: memberID.toString(16), alarm: alarmName(alarm) }));
  return [`${printableJson({ alarms: listed })}\n`];
}

function alarmName(type: AlarmType): string {
  return AlarmTypeSchema.value[type]?.name ?? String(type);
}
