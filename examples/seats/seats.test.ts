/** Unit tests of the seat service's rules. They run in memory, and advance the clock instead of waiting. */
import { createTestCluster, createTestMachine } from "@quorate/raft/testing";
import { expect, test } from "vitest";
import { type Booking, HOLD_MS } from "./rules.js";
import { seats as v1 } from "./seats-v1.js";
import { seats as v2 } from "./seats-v2.js";

test("a hold expires, and its code no longer books the seat", async () => {
  const machine = createTestMachine(v1);
  const code = await machine.client.hold("S1", "ada");
  expect(machine.timers()).toMatchObject([{ command: "expire", args: ["S1"], dueAt: machine.now + HOLD_MS }]);

  machine.advance(HOLD_MS - 1);
  await expect(machine.client.hold("S1", "bob")).rejects.toThrow("S1 is not free");
  machine.advance(1);
  await machine.client.hold("S1", "bob");
  await expect(machine.client.book("S1", code)).rejects.toThrow("S1 is not held with this code");
});

test("a booking records its time, and does not expire", async () => {
  const machine = createTestMachine(v1, { now: "2030-01-01T12:00:00Z" });
  await machine.client.book("S1", await machine.client.hold("S1", "ada"));
  machine.advance(HOLD_MS);

  const seat = await machine.client.read((state) => state.seats.get("S1"));
  expect(seat).toMatchObject({ status: "booked", customer: "ada", at: new Date("2030-01-01T12:00:00Z") });
});

test("a booking's event is kept until its ticket has been sent", async () => {
  const machine = createTestMachine(v1);
  await machine.client.book("S1", await machine.client.hold("S1", "ada"));
  await expect(machine.handle({ booked: () => Promise.reject(new Error("mail is down")) })).rejects.toThrow("mail is down");
  expect(machine.events()).toMatchObject([{ name: "booked" }]);

  const tickets: Booking[] = [];
  await machine.handle({ booked: (booking) => tickets.push(booking) });
  expect(tickets).toEqual([{ id: "S1", customer: "ada" }]);
  expect(machine.events()).toEqual([]);
});

test("the migration opens the waitlist, and earlier holds still expire", async () => {
  const old = createTestMachine(v1);
  for (const id of ["S1", "S2", "S3"]) await old.client.hold(id, "ada");

  const machine = old.deploy(v2);
  expect(await machine.client.joinWaitlist("bob")).toBe(1);
  await expect(machine.client.hold("S4", "ada")).rejects.toThrow("a customer may have at most 2 seats");
  machine.advance(HOLD_MS);
  expect(await machine.client.read((state) => state.seats.get("S1"))).toEqual({ status: "free" });
});

test("the second release books seats while its migration is held", async () => {
  const old = createTestMachine(v1);
  const code = await old.client.hold("S1", "ada");

  const machine = old.deploy(v2, { migrate: false });
  await expect(machine.client.joinWaitlist("bob")).rejects.toThrow("the waitlist is not open yet");
  await machine.client.book("S1", code);
  expect(machine.events()).toMatchObject([{ payload: { id: "S1", customer: "ada" } }]);
});

test("an isolated leader cannot hold a seat that the majority gives to someone else", async () => {
  await using cluster = await createTestCluster(v1, { failOnError: true });
  const old = await cluster.leader();
  cluster.partition([old]);
  await expect(v1.client(old).hold("S1", "ada")).rejects.toMatchObject({ outcome: "unknown" });
  await v1.client(await cluster.leader()).hold("S1", "bob");

  cluster.heal();
  await cluster.settle();
  expect(await v1.client(old).read((state) => state.seats.get("S1"))).toMatchObject({ customer: "bob" });
  expect(cluster.log(old)).toEqual(cluster.log(await cluster.leader()));
});

test("a ticket is sent again, with the same key, if the leader crashes while sending it", async () => {
  await using cluster = await createTestCluster(v1, { failOnError: true });
  const first = await cluster.leader();
  const keys: string[] = [];
  for (const node of cluster.nodes)
    v1.handle(node, {
      booked(_booking, { key }) {
        keys.push(key);
        if (node === first) cluster.crash(node);
      },
    });
  const client = v1.client(first);
  await client.book("S1", await client.hold("S1", "ada"));

  await cluster.settle();
  expect(keys).toEqual([keys[0], keys[0]]);
  expect(await v1.admin(await cluster.leader()).events()).toEqual([]);
});

test("a hold expires after a rolling deploy", async () => {
  await using cluster = await createTestCluster(v1, { failOnError: true });
  await v1.client(await cluster.leader()).hold("S1", "ada");
  for (const node of cluster.nodes) await cluster.restart(node, v2);

  await cluster.advance(HOLD_MS);
  const client = v2.client(await cluster.leader());
  expect(await client.read((state) => state.seats.get("S1"))).toEqual({ status: "free" });
  expect(await client.joinWaitlist("bob")).toBe(1);
});
