/**
 * The second release allows two seats per customer instead of four, and adds a waitlist. It also fixes a bug: the first release
 * stored names as they were typed, so "Ada" and "ada" each had their own limit.
 */
import { defineMachine, Rejection } from "@quorate/raft";
import { type Booking, bookSeat, freeSeats, HOLD_MS, holdSeat } from "./rules.js";

const normalized = (customer: string): string => customer.trim().toLowerCase();

export const seats = defineMachine({
  version: 2,
  initial: { seats: freeSeats(), waitlist: new Set<string>() },
  migrations: {
    2(state) {
      state.waitlist = new Set();
      // A migration can repair data. It takes effect once, and only when no member runs the release that has the bug.
      for (const seat of state.seats.values()) if (seat.status !== "free") seat.customer = normalized(seat.customer);
    },
  },
  // While any member is started with this variable, the migration waits and a rollback remains possible.
  holdAtVersion: process.env["HOLD_MIGRATION"] === undefined ? undefined : 1,
  events: {} as { booked: Booking },
  commands: {
    hold(state, id: string, customer: string): string {
      return holdSeat(state.seats, { id, customer: normalized(customer) }, 2, this.after(HOLD_MS, "expire", id));
    },
    book(state, id: string, code: string) {
      const { customer, timer } = bookSeat(state.seats, id, code);
      this.cancelTimer(timer);
      this.emit("booked", { id, customer });
      // This release also runs on the old state, until the migration.
      if (this.version >= 2) state.waitlist.delete(customer);
    },
    expire(state, id: string) {
      state.seats.set(id, { status: "free" });
    },
    joinWaitlist(state, customer: string): number {
      if (this.version < 2) throw new Rejection("the waitlist is not open yet");
      return state.waitlist.add(normalized(customer)).size;
    },
  },
});
