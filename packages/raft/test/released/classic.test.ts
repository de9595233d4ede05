/**
 * What a classic machine of release 0.13.0 stored must open under a versioned definition. Each directory has a snapshot followed by
 * log entries, one of which was rejected, and its process was killed. The backup is of the first directory, and has entries too.
 */
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { defineMachine, inspectDirectory, openRaftNode, Rejection, restoreDirectory } from "@quorate/raft";
import { freePorts, GENEROUS_MS, Processes, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

type Files = Record<string, string>;
const STORED = JSON.parse(readFileSync(new URL("classic-0.13.0.json", import.meta.url), "utf8")) as {
  directory: Files;
  backup: string;
  /** Killed after the conversion was logged, but before the snapshot that completes it. */
  conversionLogged: Files;
  /** Killed after ten parts of a larger state were logged, and before the last. Seats 10 to 25 have long notes. */
  conversionPartlyLogged: Files;
};

const processes = new Processes();
afterAll(() => processes.endAll());

const booking = (seat: number, note: string | null = null) => ({
  tag: `t${seat % 3}`,
  price: BigInt(seat),
  at: new Date(seat * 1000),
  code: Uint8Array.of(seat),
  note,
});
type Booking = ReturnType<typeof booking>;

const sold: Record<string, number> = {};
const seatsWith = (fee: bigint) =>
  defineMachine({
    version: 1,
    initial: { seats: new Map<string, Booking>(), tags: new Set<string>(), total: 0n, sold },
    commands: {
      book(state, id: string, details: Booking) {
        if (state.seats.has(id)) throw new Rejection("taken");
        state.seats.set(id, details);
        state.tags.add(details.tag);
        state.total += details.price + fee;
        state.sold[details.tag] = (state.sold[details.tag] ?? 0) + 1;
        return state.seats.size;
      },
      cancel(state, id: string) {
        state.seats.delete(id);
      },
      annotate(state, id: string, length: number) {
        (state.seats.get(id) as Booking).note = "x".repeat(length);
      },
    },
  });
const seats = seatsWith(0n);

/** Expects the exact state after the conversion, and again after a write and a restart. */
async function expectConverted(directory: string, { hasNotes = false, clusterToken = "" } = {}): Promise<void> {
  const numbers = Array.from({ length: 26 }, (_, index) => index + 1).filter((seat) => seat !== 2);
  const noteOf = (seat: number) => (hasNotes && seat >= 10 && seat <= 25 ? "x".repeat(400_000) : null);
  const expected = {
    seats: new Map(numbers.map((seat) => [`s${seat}`, booking(seat, noteOf(seat))])),
    tags: new Set(["t0", "t1", "t2"]),
    total: 351n,
    sold: { t0: 8, t1: 9, t2: 9 },
  };
  const cluster = (await freePorts(1)).map((port) => ({ name: "a", address: `127.0.0.1:${port}` }));
  for (const cancelled of ["s1", "s3"]) {
    await using node = await openRaftNode({ id: "a", cluster, clusterToken, directory, stateMachine: seats });
    await expect.poll(() => node.status().machine?.stateVersion, { timeout: GENEROUS_MS }).toBe(1);
    const client = seats.client(node, { timeoutMs: GENEROUS_MS });
    expect(await client.read((state) => state)).toEqual(expected);
    await client.cancel(cancelled);
    expected.seats.delete(cancelled);
  }
}

test.each([
  { name: "directory", parts: 0, hasNotes: false },
  { name: "conversionLogged", parts: 1, hasNotes: false },
  { name: "conversionPartlyLogged", parts: 10, hasNotes: true },
] as const)("$name opens with the exact state", async ({ name, parts, hasNotes }) => {
  const directory = processes.folder();
  unpackDirectory(STORED[name], directory);
  const { entries } = await inspectDirectory(directory, { from: 1, to: 100 });
  expect(entries.filter(({ data }) => Buffer.from(data ?? []).includes("versioned state"))).toHaveLength(parts);
  await expectConverted(directory, { hasNotes });
});

test("the backup is restored with the exact state", async () => {
  const root = processes.folder();
  unpackDirectory({ backup: STORED.backup }, root);
  await restoreDirectory(join(root, "backup"), join(root, "data"), { name: "a", address: "127.0.0.1:1", token: "restored" });
  await expectConverted(join(root, "data"), { clusterToken: "restored" });
});

test("an edited command is refused, and the directory still opens with the original one", async () => {
  const directory = processes.folder();
  unpackDirectory(STORED.directory, directory);
  const cluster = (await freePorts(1)).map((port) => ({ name: "a", address: `127.0.0.1:${port}` }));
  await expect(openRaftNode({ id: "a", cluster, directory, stateMachine: seatsWith(1n) })).rejects.toMatchObject({
    code: "dataDirectory",
    message: expect.stringContaining("restore the original code"),
  });
  await expectConverted(directory);
});
