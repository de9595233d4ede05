/** Test machines, test clusters and the simulator control the same sources of wall-clock time. */
import { randomUUIDv7 } from "node:crypto";
import { expect, test } from "vitest";
import { defineMachine } from "../../src/index.js";
import { withControlledGlobals, within } from "../../src/sim/ports/controlled-globals.js";
import { SeededRandom } from "../../src/sim/ports/random.js";
import { createTestCluster, createTestMachine } from "../../src/testing.js";

const NOW = Date.parse("2040-01-01T23:30:00Z");
const years = new Intl.DateTimeFormat("en", { year: "numeric", timeZone: "UTC" });

function readAll() {
  return {
    now: Date.now(),
    instant: Temporal.Now.instant().epochMilliseconds,
    zoned: Temporal.Now.zonedDateTimeISO().epochMilliseconds,
    uuid: Number.parseInt(randomUUIDv7().replace("-", "").slice(0, 12), 16),
    dateTime: Temporal.Now.plainDateTimeISO("UTC").toString({ smallestUnit: "minute" }),
    dateInTokyo: Temporal.Now.plainDateISO("Asia/Tokyo").toString(),
    hour: Temporal.Now.plainTimeISO("UTC").hour,
    years: [years.format(), years.formatToParts()[0]?.value, years.format(0), years.formatToParts(0)[0]?.value],
  };
}

function expectControlled(read: ReturnType<typeof readAll>): void {
  const { now } = read;
  expect(read).toEqual({
    now,
    instant: now,
    zoned: now,
    uuid: now,
    dateTime: "2040-01-01T23:30",
    dateInTokyo: "2040-01-02",
    hour: 23,
    years: ["2040", "2040", "1970", "1970"],
  });
}

function expectReal(): void {
  const { instant, zoned, uuid, years } = readAll();
  for (const ms of [instant, zoned, uuid]) expect(Math.abs(ms - Date.now())).toBeLessThan(3_600_000);
  expect(years).not.toContain("2040");
}

const clocks = defineMachine({ version: 1, initial: {}, commands: { readAll } });

test("a test machine controls every source, and only during its calls", async () => {
  const { client } = createTestMachine(clocks, { now: NOW });
  expectControlled(await client.readAll());
  expectControlled(await client.read(readAll));
  await expect(client.read(() => Temporal.Now.plainDateISO("nowhere"))).rejects.toThrow(RangeError);
  expectReal();
});

test("a test cluster controls every source", async () => {
  await using cluster = await createTestCluster(clocks, { nodes: 1, now: NOW });
  expectControlled(await clocks.client(await cluster.leader()).readAll());
  expectReal();
});

test("the simulator controls every source within a process, and its seed determines a UUID", () => {
  const seeded = (seed: number) => ({ wallMs: () => NOW, monotonicMs: () => 0, random: new SeededRandom(seed, 1) });
  const [once, again, other] = withControlledGlobals(() => {
    expectControlled(within(seeded(1), readAll));
    expectReal();
    return [1, 1, 2].map((seed) => within(seeded(seed), () => randomUUIDv7()));
  });
  expect(once).toMatch(/^[\da-f]{8}-[\da-f]{4}-7[\da-f]{3}-[89ab][\da-f]{3}-[\da-f]{12}$/);
  expect(again).toBe(once);
  expect(other).not.toBe(once);
  expectReal();
});
