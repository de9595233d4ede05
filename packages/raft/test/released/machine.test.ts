/**
 * The `defineMachine` snapshot and commands that 0.3.0 wrote must load without loss. The last six bookings are only in the log.
 */
import { readFileSync } from "node:fs";
import { defineMachine, openRaftNode } from "@quorate/raft";
import { freePorts, Processes, unpackDirectory } from "@quorate/test-support";
import { afterAll, expect, test } from "vitest";

const FILES = JSON.parse(readFileSync(new URL("machine.json", import.meta.url), "utf8")) as Record<string, string>;

const processes = new Processes();
afterAll(() => processes.endAll());

const booking = (seat: number) => ({
  tag: `t${seat % 3}`,
  price: BigInt(seat),
  at: new Date(seat * 1000),
  code: Uint8Array.of(seat),
  note: null,
});
type Booking = ReturnType<typeof booking>;

const seatsWith = (fee: bigint) =>
  defineMachine({
    version: 1,
    initial: { seats: new Map<string, Booking>(), tags: new Set<string>(), total: 0n },
    commands: {
      book(state, id: string, details: Booking) {
        state.seats.set(id, details);
        state.tags.add(details.tag);
        state.total += details.price + fee;
        return state.seats.size;
      },
    },
  });
const seats = seatsWith(0n);

test("a released version's maps, sets, dates, bytes and bigints are restored", async () => {
  const directory = processes.folder();
  unpackDirectory(FILES, directory);
  const [port] = await freePorts(1);
  const cluster = [{ name: "a", address: `127.0.0.1:${port}` }];
  // The log reaches back before the snapshot, which shows that the command has been edited. The refusal changes nothing.
  await expect(openRaftNode({ id: "a", cluster, directory, stateMachine: seatsWith(1n) })).rejects.toThrow(
    "commands or initial have changed",
  );
  await using node = await openRaftNode({ id: "a", cluster, directory, stateMachine: seats });
  expect(await seats.client(node).read((state) => state)).toEqual({
    seats: new Map(Array.from({ length: 25 }, (_, index) => [`s${index + 1}`, booking(index + 1)])),
    tags: new Set(["t0", "t1", "t2"]),
    total: 325n,
  });
});
