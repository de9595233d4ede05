/** A ledger whose commands and statements never scan the state. README.md explains it. */
import { randomBytes } from "node:crypto";
import { inspect } from "node:util";
import { defineMachine, Rejection } from "@quorate/raft";

export interface Entry {
  /** The position, and a random suffix, because a restored backup assigns the positions after it a second time. */
  id: string;
  key: string;
  at: number;
  from: string;
  to: string;
  amount: number;
  /** The IDs of each account's previous entry, or null. They are the index for statements. */
  beforeFrom: string | null;
  beforeTo: string | null;
  /** Missing in old entries until the backfill has reached them. */
  currency?: string;
}

export const initial = {
  accounts: new Map<string, { balance: number; latest: string }>(),
  /** By position, from `first` up to `next`. */
  entries: new Map<number, Entry>(),
  positionByKey: new Map<string, number>(),
  first: 1,
  next: 1,
  /** The limit for entries and accounts together. Without one, the ledger would grow until every member runs out of heap. */
  maxRecords: 500_000,
};

const BATCH = 200;
/**
 * A batch of `archive` must fit in `maxEntryBytes` (2 MiB), or it fails on every attempt. Each entry contributes two account
 * names and its key twice, and a JSON escape takes 6 bytes, so these strings take at most 200 * 4 * 128 * 6 bytes, or 600 KiB.
 */
const MAX_NAME_LENGTH = 128;

function invalid(argument: string, value: unknown, expected: string): Rejection {
  return new Rejection(`${argument} is ${inspect(value, { maxStringLength: 40, depth: -1 })}: pass ${expected}`);
}

function checkName(argument: string, value: unknown): void {
  if (typeof value !== "string" || value === "" || value.length > MAX_NAME_LENGTH)
    throw invalid(argument, value, `a string of 1 to ${MAX_NAME_LENGTH} characters`);
}

export const ledger = defineMachine({
  version: 1,
  initial,
  events: {} as { archived: Entry[] },
  // While the archive is down, its batches stay in memory too.
  limits: { events: 2500 },
  commands: {
    transfer(state, key: string, from: string, to: string, amount: number): string {
      checkName("key", key);
      checkName("from", from);
      checkName("to", to);
      const earlier = state.entries.get(state.positionByKey.get(key) ?? 0);
      if (earlier !== undefined) {
        if (earlier.from === from && earlier.to === to && earlier.amount === amount) return earlier.id;
        throw new Rejection("the key belongs to another transfer", { id: earlier.id });
      }
      if (!Number.isSafeInteger(amount) || amount <= 0 || from === to) throw new Rejection("invalid transfer");
      const position = state.next++;
      const id = `${position}-${randomBytes(8).toString("hex")}`;
      const post = (name: string, change: number): string | null => {
        const { balance, latest } = state.accounts.get(name) ?? { balance: 0, latest: null };
        if (balance + change < 0 && name !== "bank") throw new Rejection("insufficient funds", { balance });
        if (!Number.isSafeInteger(balance + change)) throw new Rejection("the balance is out of range");
        state.accounts.set(name, { balance: balance + change, latest: id });
        return latest;
      };
      const [beforeFrom, beforeTo] = [post(from, -amount), post(to, amount)];
      state.entries.set(position, { id, key, at: Date.now(), from, to, amount, beforeFrom, beforeTo, currency: "USD" });
      state.positionByKey.set(key, position);
      if (state.entries.size + state.accounts.size > state.maxRecords)
        throw new Rejection(`the ledger is full (${state.maxRecords} records): archive old entries, or raise maxRecords`);
      return id;
    },

    archive(state, before: number): void {
      // Otherwise every entry would be archived and its key forgotten, so a retried transfer would pay twice.
      if (!Number.isFinite(before)) throw invalid("before", before, "a timestamp in milliseconds");
      const batch: Entry[] = [];
      for (; batch.length < BATCH; state.first += 1) {
        const entry = state.entries.get(state.first);
        if (entry === undefined || entry.at >= before) break;
        batch.push(entry);
        state.entries.delete(state.first);
        state.positionByKey.delete(entry.key);
      }
      if (batch.length > 0) this.emit("archived", batch);
      if (batch.length === BATCH) this.after(10, "archive", before);
    },

    backfill(state, start: number): void {
      if (!Number.isSafeInteger(start) || start < 1) throw invalid("start", start, "a position, or 1 for all entries");
      const first = Math.max(start, state.first);
      for (let position = first; position < first + BATCH; position += 1) {
        const entry = state.entries.get(position);
        if (entry === undefined) return;
        entry.currency ??= "USD";
      }
      this.after(10, "backfill", first + BATCH);
    },
  },
});

/** A page of an account's entries, newest first. `next` starts the following page, and is null after the last. */
export function statement(state: typeof initial, account: string, start?: string | null) {
  const entries: Entry[] = [];
  let next = start === undefined ? (state.accounts.get(account)?.latest ?? null) : start;
  const isArchived = (id: string): boolean => Number.parseInt(id, 10) < state.first;
  while (entries.length < 50 && next !== null && !isArchived(next)) {
    const entry = state.entries.get(Number.parseInt(next, 10));
    if (entry?.id !== next || (entry.from !== account && entry.to !== account)) throw new Rejection("invalid start of a page");
    entries.push(entry);
    next = entry.from === account ? entry.beforeFrom : entry.beforeTo;
  }
  return { entries, next, isNextArchived: next !== null && isArchived(next) };
}
