/**
 * Checks at run time that a message has its declared type. A driver's own serialization can lose that silently: JSON turns bytes
 * into objects, and some decoders return 64-bit integers as strings. The handlers check whether the values make sense.
 */
import type { MemberRecord } from "./membership/configuration.js";
import type { MembershipChange } from "./membership/membership-change.js";
import type { AppendEntries, AppendEntriesResponse, Message, SnapshotContent } from "./message.js";
import type { Entry } from "./types.js";

type Check = (value: unknown) => boolean;
type Checks<T> = { readonly [Name in keyof T]: Check };

const isObject = (value: unknown): value is Readonly<Record<string, unknown>> => typeof value === "object" && value !== null;
const uint: Check = (value) => Number.isSafeInteger(value) && (value as number) >= 0;
const text: Check = (value) => typeof value === "string";
/** Many formats omit a field that is false. */
const flag: Check = (value) => typeof value === "boolean" || value === undefined;
/** The driver chooses these, and need not use integers. */
const requestId: Check = (value) => typeof value === "number";
/** `instanceof` fails for arrays from another realm, such as Node's buffers in Jest. */
const bytes: Check = (value) =>
  value instanceof Uint8Array || (ArrayBuffer.isView(value) && Reflect.get(value, Symbol.toStringTag) === "Uint8Array");

/** Followers would ignore an entry with other data, and so block every later one. */
export function checkCommands(commands: readonly Uint8Array[]): void {
  for (const command of commands)
    if (!bytes(command)) throw new TypeError(`a command has the type ${typeof command}: encode it as a Uint8Array`);
}

function oneOf(...values: readonly unknown[]): Check {
  return (value) => values.includes(value);
}

function nullOr(check: Check): Check {
  return (value) => value === null || check(value);
}

function listOf(check: Check): Check {
  // Unlike `every`, `findIndex` also visits holes.
  return (value) => Array.isArray(value) && value.findIndex((item) => !check(item)) === -1;
}

function struct<T>(checks: Checks<T>): Check {
  const fields = Object.entries<Check>(checks).map(([name, check]) => ({ name, check }));
  return (value) => isObject(value) && fields.every(({ name, check }) => check(value[name]));
}

function union<T extends Record<Tag, string>, Tag extends string>(
  tag: Tag,
  variants: { readonly [Each in T as Each[Tag]]: Checks<Omit<Each, Tag>> },
): Check {
  const checks = new Map<unknown, Check>(Object.entries<object>(variants).map(([name, each]) => [name, struct<object>(each)]));
  return (value) => isObject(value) && checks.get(value[tag])?.(value) === true;
}

/** Written without `struct`, which is slower, because it runs for every replicated entry. */
export function isEntry(value: unknown): boolean {
  if (!isObject(value)) return false;
  const { index, term, type, data } = value as Partial<Entry>;
  const isKnown = type === "command" || type === "session" || type === "noop" || type === "configuration";
  return isKnown && uint(index) && uint(term) && bytes(data);
}

const term = uint;
const ids = listOf(text);
/** An optional list. */
const uints: Check = (value) => value === undefined || listOf(uint)(value);
const records = listOf(struct<MemberRecord>({ id: text, name: text, address: text }));
const change = union<MembershipChange, "kind">("kind", {
  members: { add: records, addLearners: records, promote: ids, demote: ids, remove: ids },
  cancel: {},
  identify: { from: text, to: text, name: text },
  readdress: { id: text, address: text },
  leases: { on: flag },
});
const lastLog = { lastLogIndex: uint, lastLogTerm: term };
const chunk = { lastIncludedIndex: uint, lastIncludedTerm: term, offset: uint };
const content = nullOr(struct<SnapshotContent>({ length: uint, hash: text }));
const entries = listOf(isEntry);

const isOtherMessage = union<Exclude<Message, AppendEntries | AppendEntriesResponse>, "type">("type", {
  RequestPreVote: { term, proposedTerm: term, ...lastLog },
  RequestPreVoteResponse: { term, proposedTerm: term, voteGranted: flag },
  RequestVote: { term, ...lastLog, leadershipTransfer: flag },
  RequestVoteResponse: { term, voteGranted: flag },
  Heartbeat: { term, leaderCommit: uint, readRound: uint, leases: flag },
  HeartbeatResponse: { term, readRound: uint, grantsLease: flag },
  Quiesce: { term, ...lastLog },
  InstallSnapshot: { term, ...chunk, content, data: bytes, done: flag },
  InstallSnapshotResponse: { term, ...chunk, status: oneOf("continue", "installed", "rejected") },
  ReadIndexRequest: { term, requestId },
  ReadIndexResponse: { term, requestId, readIndex: nullOr(uint) },
  ProposeRequest: { term, requestId, entryType: oneOf("command", "session"), commands: listOf(bytes), apart: uints },
  ProposeResponse: { term, requestId, firstIndex: uint, counts: uints, entryTerm: term, refusal: nullOr(text) },
  ChangeRequest: { term, requestId, change, expectedIndex: nullOr(uint) },
  ChangeResponse: { term, requestId, index: uint, entryTerm: term, refusal: nullOr(text) },
  TimeoutNow: { term },
  TransferRequest: { term, requestId, target: nullOr(text) },
  TransferResponse: { term, requestId, refusal: text },
  EntryStatusRequest: { term, requestId, durableIndex: uint, index: uint, entryTerm: term },
  EntryStatusResponse: {
    term,
    requestId,
    index: uint,
    entryTerm: term,
    status: oneOf("have", "dontHave", "haveFaulty"),
    leading: flag,
    lastLogIndex: uint,
    entry: nullOr(isEntry),
  },
});

/** The two messages on the commit path bypass the table, which is several times slower. */
export function isMessage(value: unknown): boolean {
  const message = value as Message | null | undefined;
  if (message?.type === "AppendEntries") {
    const { prevLogIndex, prevLogTerm, leaderCommit, leases } = message;
    return (
      uint(message.term) &&
      uint(prevLogIndex) &&
      uint(prevLogTerm) &&
      uint(leaderCommit) &&
      flag(leases) &&
      entries(message.entries)
    );
  }
  if (message?.type === "AppendEntriesResponse") {
    const { success, prevLogIndex, matchIndex, hintIndex, hintTerm } = message;
    return uint(message.term) && flag(success) && uint(prevLogIndex) && uint(matchIndex) && uint(hintIndex) && uint(hintTerm);
  }
  return isOtherMessage(value);
}
