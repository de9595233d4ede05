/** Unit tests of the ledger. They run in memory, and advance the clock instead of waiting. */
import { createTestMachine } from "@quorate/raft/testing";
import { expect, test } from "vitest";
import { type Entry, ledger, statement } from "./ledger.js";

/** Ada gets the entries at odd positions, and Bob the others. */
async function withEntries(count: number) {
  const machine = createTestMachine(ledger);
  for (let id = 1; id <= count; id += 1) await machine.client.transfer(`key-${id}`, "bank", id % 2 === 1 ? "ada" : "bob", 10);
  return machine;
}

test("a repeated key moves money once, and a rejected transfer leaves no trace", async () => {
  const { client } = await withEntries(1);
  expect(await client.transfer("key-1", "bank", "ada", 10)).toMatch(/^1-/);
  await expect(client.transfer("key-1", "bank", "ada", 99)).rejects.toThrow("another transfer");
  await expect(client.transfer("constructor", "ada", "bob", 11)).rejects.toMatchObject({ details: { balance: 10 } });
  expect(await client.transfer("constructor", "ada", "bob", 10)).toMatch(/^2-/);
});

test("the pages of a statement are not shifted by new entries, and show no other account", async () => {
  const { client } = await withEntries(120);
  const first = await client.read((state) => statement(state, "ada"));
  await client.transfer("new", "ada", "bob", 1);
  const second = await client.read((state) => statement(state, "ada", first.next));
  expect([...first.entries, ...second.entries].map(({ id }) => Number.parseInt(id, 10))).toEqual(
    Array.from({ length: 60 }, (_, back) => 119 - 2 * back),
  );
  expect(second.next).toBe(null);
  await expect(client.read((state) => statement(state, "bob", first.next))).rejects.toThrow("invalid start");
});

test("old entries reach the archive even if it fails at first", async () => {
  const machine = await withEntries(250);
  machine.advance(1000);
  await machine.client.transfer("new", "ada", "bob", 1);
  await machine.client.archive(machine.now);
  machine.advance(1000);
  await expect(machine.handle({ archived: () => Promise.reject(new Error("down")) })).rejects.toThrow("down");
  const archive: Entry[] = [];
  await machine.handle({ archived: (batch) => archive.push(...batch) });
  expect(new Set(archive.map(({ id }) => id)).size).toBe(250);
  expect(await machine.client.read((state) => [state.entries.size, state.positionByKey.size])).toEqual([1, 1]);
  expect(await machine.client.read((state) => statement(state, "ada"))).toMatchObject({
    next: archive.find(({ key }) => key === "key-249")?.id,
    isNextArchived: true,
  });
});

test("a transfer after a restore overwrites no archived entry", async () => {
  const machine = await withEntries(1);
  const backup = await machine.client.read((state) => state);
  const archive = new Map<string, string>();
  for (const key of ["lost", "later"]) {
    await machine.admin.repair((state) => void Object.assign(state, structuredClone(backup)));
    await machine.client.transfer(key, "ada", "bob", 1);
    await machine.client.archive(machine.now + 1);
    await machine.handle({ archived: (batch) => batch.map((entry) => archive.set(entry.id, entry.key)) });
  }
  expect([...archive.values()]).toEqual(["key-1", "lost", "later"]);
});

test("a full ledger rejects new transfers until it is archived, but still answers retries", async () => {
  const { client, admin, now } = await withEntries(2);
  await admin.repair((state) => void Object.assign(state, { maxRecords: 6 }));
  await expect(client.transfer("third", "ada", "a new account", 1)).rejects.toThrow("the ledger is full (6 records)");
  const id = await client.transfer("third", "ada", "bob", 1);
  await expect(client.transfer("fourth", "ada", "bob", 9)).rejects.toThrow("the ledger is full");
  expect(await client.transfer("third", "ada", "bob", 1)).toBe(id);
  await client.archive(now + 1);
  expect(await client.transfer("fourth", "ada", "bob", 9)).toMatch(/^4-/);
});

test.each([undefined, 7, "", "x".repeat(129)])("an invalid key or account name is rejected (%#)", async (value) => {
  const { client } = await withEntries(0);
  const name = value as string;
  await expect(client.transfer(name, "bank", "ada", 1)).rejects.toThrow(/key is .+: pass a string of 1 to 128/);
  await expect(client.transfer("key", name, "ada", 1)).rejects.toThrow(/from is .+: pass a string/);
  await expect(client.transfer("key", "bank", name, 1)).rejects.toThrow(/to is .+: pass a string/);
});

test.each([undefined, Number.NaN, Number.POSITIVE_INFINITY])("archive(%s) is rejected, and forgets no key", async (before) => {
  const { client } = await withEntries(1);
  await expect(client.archive(before as number)).rejects.toThrow(`before is ${before}: pass a timestamp`);
  expect(await client.transfer("key-1", "bank", "ada", 10)).toMatch(/^1-/);
});

test("a full batch with the longest names can be archived, even if JSON escapes them", async () => {
  const machine = createTestMachine(ledger);
  const longest = (name: string) => name.padEnd(128, "\0");
  await machine.client.transfer(longest("0"), "bank", longest("a"), 200);
  for (let id = 1; id < 200; id += 1) await machine.client.transfer(longest(`${id}`), longest("a"), longest("b"), 1);
  await machine.client.archive(machine.now + 1);
  const archive: Entry[] = [];
  await machine.handle({ archived: (batch) => archive.push(...batch) });
  expect(archive).toHaveLength(200);
  expect(JSON.stringify([archive, archive.map(({ key }) => key)]).length).toBeLessThan(1024 * 1024);
});

test.each([undefined, Number.NaN, 0, 1.5])("backfill(%s) is rejected, and sets no timer", async (start) => {
  const machine = await withEntries(1);
  await expect(machine.client.backfill(start as number)).rejects.toThrow(`start is ${start}: pass a position`);
  expect(machine.timers()).toEqual([]);
});

test("a backfill lets transfers pass, and continues after a restart", async () => {
  let machine = await withEntries(250);
  const missing = () => machine.client.read((state) => [...state.entries.values()].filter(({ currency }) => !currency).length);
  await machine.admin.repair((state) => {
    for (const entry of state.entries.values()) delete entry.currency;
  });
  await machine.client.backfill(1);
  expect([await machine.client.transfer("new", "ada", "bob", 1), await missing()]).toEqual([expect.stringMatching(/^251-/), 50]);
  machine = machine.deploy(ledger);
  machine.advance(1000);
  expect([await missing(), machine.timers()]).toEqual([0, []]);
});
