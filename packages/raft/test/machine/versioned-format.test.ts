/** Stored log entries and snapshots. Later code must read them, so never regenerate the file. */
import { readFileSync } from "node:fs";
import { expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { withKey } from "../../src/machine/values/messages.js";
import { executorOf } from "../../src/runtime/api/executor.js";
import { LocalLeader, replayed, restored } from "./local.js";

const stored = JSON.parse(readFileSync(new URL("versioned-format.json", import.meta.url), "utf8")) as Record<string, string[]>;
const bytesOf = (name: string): Uint8Array[] => (stored[name] ?? []).map((text) => new Uint8Array(Buffer.from(text, "base64")));
const definition = defineMachine({ version: 2, migrations: { 2: null }, initial: {}, commands: { noop() {} } });

test.each([
  ["log", () => replayed(definition, bytesOf("log"))],
  ["snapshot", () => restored(definition, bytesOf("snapshot"))],
])("a stored %s opens with its state, version, timers and events", (_, open) => {
  const machine = open();
  expect(machine.read((state) => state)).toEqual({
    seats: new Map([["A1", { at: new Date(5) }]]),
    list: [1],
    waitlist: new Set(["ada"]),
  });
  expect(executorOf(machine)?.status()).toEqual({ version: 2, stateVersion: 2, timers: 1, events: 1 });
});

test.each([
  ["log", () => replayed(definition, bytesOf("movesLog"))],
  ["snapshot", () => restored(definition, bytesOf("movesSnapshot"))],
])("a %s in which 0.5.0 moved the elements of a long array loads without loss", (_, open) => {
  const list = Array.from({ length: 296 }, (_, index) => 5 + index).filter((each) => each !== 100);
  expect(open().read((state) => state)).toEqual({ list: [-1, ...list.toSpliced(10, 0, 14)] });
});

test.each([
  ["log", () => replayed(definition, bytesOf("batchLog"))],
  ["snapshot", () => restored(definition, bytesOf("batchSnapshot"))],
])("a %s with batch entries opens with its values, timers, events and keys", (_, open) => {
  const machine = open();
  const seat = { at: new Date(5), price: 0.5, big: 7n, tags: new Set(["\ud800"]), raw: Uint8Array.of(1), none: undefined };
  expect(machine.read((state) => state)).toEqual({ list: [2, 3], seats: new Map([["A1", seat]]) });
  expect(executorOf(machine)?.status()).toEqual({ version: 2, stateVersion: 2, timers: 1, events: 1 });
  const withBook = defineMachine({ version: 2, initial: {}, commands: { book: (_state, _seat: string) => 2 } });
  const { command, decode } = withBook.prepare("book", "A1");
  const [result] = new LocalLeader(withBook, restored(withBook, machine)).run([withKey("k", command)]);
  expect(decode(result as Uint8Array)).toBe(1);
});
