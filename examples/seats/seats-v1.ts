/** The first release: a customer holds a seat, and books it before the hold expires. */
import { defineMachine } from "@quorate/raft";
import { type Booking, bookSeat, freeSeats, HOLD_MS, holdSeat } from "./rules.js";

export const seats = defineMachine({
  version: 1,
  initial: { seats: freeSeats() },
  events: {} as { booked: Booking },
  commands: {
    hold(state, id: string, customer: string): string {
      // If the command is rejected, its timer is discarded with its other changes.
      return holdSeat(state.seats, { id, customer }, 4, this.after(HOLD_MS, "expire", id));
    },
    book(state, id: string, code: string) {
      const { customer, timer } = bookSeat(state.seats, id, code);
      this.cancelTimer(timer);
      this.emit("booked", { id, customer });
    },
    expire(state, id: string) {
      state.seats.set(id, { status: "free" });
    },
  },
});
