/** Parses the options of `quorate get`, `put`, `del`, `txn`, `compact` and `alarm`. */

import {
  type CompactionRequest,
  type DeleteRangeRequest,
  type PutRequest,
  type RangeRequest,
  SortOrder,
  SortTarget,
} from "../../protocol/index.js";
import { endOfPrefix } from "../../protocol/keys.js";
import type { CallSettings } from "../calls/connection.js";
import { usage } from "../failure.js";
import { parseWhole, shown } from "../parsing/values.js";

export interface RangeArgs {
  readonly prefix?: true;
  readonly fromKey?: true;
}

export interface GetArgs extends RangeArgs {
  readonly rev: string;
  readonly limit: string;
  readonly keysOnly?: true;
  readonly countOnly?: true;
  readonly printValueOnly?: true;
  readonly sortBy?: string;
  readonly order?: string;
  readonly consistency: string;
}

export interface PutArgs {
  readonly prevKv?: true;
}

export interface DelArgs extends RangeArgs {
  readonly prevKv?: true;
}

/** One operation, alone or in a transaction. */
export type KvOperation =
  | { readonly kind: "range"; readonly request: RangeRequest; readonly valuesOnly: boolean }
  /** If `value` is null, the value is read from standard input. */
  | { readonly kind: "put"; readonly request: Omit<PutRequest, "value">; readonly value: Uint8Array | null }
  | { readonly kind: "deleteRange"; readonly request: DeleteRangeRequest };

export type KvCommand =
  | KvOperation
  | { readonly kind: "txn"; readonly interactive: boolean }
  | { readonly kind: "compact"; readonly request: CompactionRequest }
  | { readonly kind: "alarm"; readonly action: "list" | "disarm" };

export interface KvSettings extends CallSettings {
  readonly command: KvCommand;
}

const NOTHING = new Uint8Array(0);
/** The smallest possible key. As a range end, it means that the range is unbounded. */
const ZERO = Uint8Array.of(0);

/** Node.js replaces invalid UTF-8 in arguments with this character, so a key or value that contains it may be corrupted. */
const LOST_BYTES = "\uFFFD";

function bytesOf(what: string, text: string, remedy: string): Uint8Array {
  if (text.includes(LOST_BYTES)) throw usage(`${what} is ${shown(text)}, which is not valid UTF-8: ${remedy}`);
  return Buffer.from(text, "utf8");
}

function keyBytes(text: string): Uint8Array {
  return bytesOf("the key", text, "use an etcd client for binary keys");
}

/** Converts a key and the range options to etcd's `key` and `range_end`. */
export function rangeOf(
  key: string,
  end: string | undefined,
  args: RangeArgs,
): { readonly key: Uint8Array; readonly rangeEnd: Uint8Array } {
  const given = [end !== undefined && "a second key", args.prefix && "--prefix", args.fromKey && "--from-key"].filter(Boolean);
  if (given.length > 1) throw usage(`${given.join(" and ")} cannot be combined: each sets the end of the range`);
  const begin = keyBytes(key);
  const everything = begin.length === 0 && given.length > 0;
  if (begin.length === 0 && !everything) throw usage("the key is empty: specify a key, or add --prefix to select all keys");
  const first = everything ? ZERO : begin;
  if (args.fromKey === true) return { key: first, rangeEnd: ZERO };
  if (args.prefix === true) return { key: first, rangeEnd: endOfPrefix(begin) };
  return { key: first, rangeEnd: end === undefined ? NOTHING : keyBytes(end) };
}

/** Looks up an option's value by name, ignoring case. */
function oneOf<Value>(option: string, text: string, names: Readonly<Record<string, Value>>): Value {
  const found = Object.entries(names).find(([name]) => name === text.toUpperCase());
  if (found === undefined) throw usage(`${option} is ${shown(text)}: it must be one of ${Object.keys(names).join(", ")}`);
  return found[1];
}

const TARGETS = {
  KEY: SortTarget.KEY,
  VERSION: SortTarget.VERSION,
  CREATE: SortTarget.CREATE,
  MODIFY: SortTarget.MOD,
  VALUE: SortTarget.VALUE,
};
const ORDERS = { ASCEND: SortOrder.ASCEND, DESCEND: SortOrder.DESCEND };
const CONSISTENCIES = { L: false, S: true };

export function getOperation(key: string, end: string | undefined, args: GetArgs): KvOperation {
  if (args.keysOnly === true && args.countOnly === true) throw usage("--keys-only and --count-only cannot be combined");
  if (args.printValueOnly === true && (args.keysOnly === true || args.countOnly === true))
    throw usage(`--print-value-only and ${args.keysOnly === true ? "--keys-only" : "--count-only"} cannot be combined`);
  const request: RangeRequest = {
    ...rangeOf(key, end, args),
    limit: parseWhole("--limit", args.limit),
    revision: parseWhole("--rev", args.rev),
    sortOrder: args.order === undefined ? SortOrder.NONE : oneOf("--order", args.order, ORDERS),
    sortTarget: args.sortBy === undefined ? SortTarget.KEY : oneOf("--sort-by", args.sortBy, TARGETS),
    serializable: oneOf("--consistency", args.consistency, CONSISTENCIES),
    keysOnly: args.keysOnly === true,
    countOnly: args.countOnly === true,
    minModRevision: 0,
    maxModRevision: 0,
    minCreateRevision: 0,
    maxCreateRevision: 0,
  };
  return { kind: "range", request, valuesOnly: args.printValueOnly === true };
}

export function putOperation(key: string, value: string | undefined, args: PutArgs): KvOperation {
  if (key === "") throw usage("the key is empty: put needs a non-empty key");
  const request = { key: keyBytes(key), lease: 0n, prevKv: args.prevKv === true, ignoreValue: false, ignoreLease: false };
  const fromInput = value === undefined || value === "-";
  return { kind: "put", request, value: fromInput ? null : bytesOf("the value", value, "pass it on standard input") };
}

export function delOperation(key: string, end: string | undefined, args: DelArgs): KvOperation {
  return { kind: "deleteRange", request: { ...rangeOf(key, end, args), prevKv: args.prevKv === true } };
}
