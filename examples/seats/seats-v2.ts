/** The second release allows two seats per customer instead of four, and adds a waitlist. */
import { defineMachine, Rejection } from "@quorate/raft";
import { type Booking, bookSeat, freeSeats, HOLD_MS, holdSeat } from "./rules.js";

export const seats = defineMachine({
  version: 2,
  initial: { seats: freeSeats(), waitlist: new Set<string>() },
  migrations: {
    // It only adds a key, so upgraded members keep serving reads of the seats during the deploy.
    2(state) {
      state.waitlist = new Set();
    },
  },
  // While the members are started with this variable, the migration waits and a rollback remains possible.
  holdAtVersion: process.env["HOLD_MIGRATION"] === undefined ? undefined : 1,
  events: {} as { booked: Booking },
  commands: {
    hold(state, id: string, customer: string): string {
      return holdSeat(state.seats, { id, customer }, 2, this.after(HOLD_MS, "expire", id));
    },
    book(state, id: string, code: string) {
      const { customer, timer } = bookSeat(state.seats, id, code);
      this.cancelTimer(timer);
      this.emit("booked", { id, customer });
      // Only a release that can be held has to check the version, because it then runs on the old state.
      if (this.version >= 2) state.waitlist.delete(customer);
    },
    expire(state, id: string) {
      state.seats.set(id, { status: "free" });
    },
    joinWaitlist(state, customer: string): number {
      if (this.version < 2) throw new Rejection("the waitlist is not open yet");
      return state.waitlist.add(customer).size;
    },
  },
});
