/** A ledger whose commands and statements never scan the state. docs/guides/ledger.md explains it. */
import { inspect } from "node:util";
import { defineMachine, Rejection } from "@quorate/raft";

export interface Entry {
  id: number;
  key: string;
  at: number;
  from: string;
  to: string;
  amount: number;
  /** The IDs of each account's previous entry, or 0. They are the index for statements. */
  beforeFrom: number;
  beforeTo: number;
  /** Missing in old entries until the backfill has reached them. */
  currency?: string;
}

export const initial = {
  accounts: new Map<string, { balance: number; latest: number }>(),
  entries: new Map<number, Entry>(),
  idByKey: new Map<string, number>(),
  firstId: 1,
  nextId: 1,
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
  strict: true,
  initial,
  events: {} as { archived: Entry[] },
  commands: {
    transfer(state, key: string, from: string, to: string, amount: number): number {
      checkName("key", key);
      checkName("from", from);
      checkName("to", to);
      const earlier = state.entries.get(state.idByKey.get(key) ?? 0);
      if (earlier !== undefined) {
        if (earlier.from === from && earlier.to === to && earlier.amount === amount) return earlier.id;
        throw new Rejection("the key belongs to another transfer", { id: earlier.id });
      }
      if (!Number.isSafeInteger(amount) || amount <= 0 || from === to) throw new Rejection("invalid transfer");
      const id = state.nextId++;
      const post = (name: string, change: number): number => {
        const { balance, latest } = state.accounts.get(name) ?? { balance: 0, latest: 0 };
        if (balance + change < 0 && name !== "bank") throw new Rejection("insufficient funds", { balance });
        if (!Number.isSafeInteger(balance + change)) throw new Rejection("the balance is out of range");
        state.accounts.set(name, { balance: balance + change, latest: id });
        return latest;
      };
      const [beforeFrom, beforeTo] = [post(from, -amount), post(to, amount)];
      state.entries.set(id, { id, key, at: Date.now(), from, to, amount, beforeFrom, beforeTo, currency: "USD" });
      state.idByKey.set(key, id);
      return id;
    },

    archive(state, before: number): void {
      // Otherwise every entry would be archived and its key forgotten, so a retried transfer would pay twice.
      if (!Number.isFinite(before)) throw invalid("before", before, "a timestamp in milliseconds");
      const batch: Entry[] = [];
      for (; batch.length < BATCH; state.firstId += 1) {
        const entry = state.entries.get(state.firstId);
        if (entry === undefined || entry.at >= before) break;
        batch.push(entry);
        state.entries.delete(entry.id);
        state.idByKey.delete(entry.key);
      }
      if (batch.length > 0) this.emit("archived", batch);
      if (batch.length === BATCH) this.after(10, "archive", before);
    },

    backfill(state, fromId: number): void {
      if (!Number.isSafeInteger(fromId) || fromId < 1) throw invalid("fromId", fromId, "an entry ID, or 1 for all entries");
      const first = Math.max(fromId, state.firstId);
      for (let id = first; id < first + BATCH; id += 1) {
        const entry = state.entries.get(id);
        if (entry === undefined) return;
        entry.currency ??= "USD";
      }
      this.after(10, "backfill", first + BATCH);
    },
  },
});

/** A page of an account's entries, newest first. `next` starts the following page, and is 0 after the last. */
export function statement(state: typeof initial, account: string, start?: number) {
  const entries: Entry[] = [];
  let next = start ?? state.accounts.get(account)?.latest ?? 0;
  while (entries.length < 50 && next >= state.firstId) {
    const entry = state.entries.get(next);
    if (entry === undefined || (entry.from !== account && entry.to !== account)) throw new Rejection("invalid start of a page");
    entries.push(entry);
    next = entry.from === account ? entry.beforeFrom : entry.beforeTo;
  }
  return { entries, next, isNextArchived: next > 0 && next < state.firstId };
}
