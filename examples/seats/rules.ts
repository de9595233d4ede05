/** The seats, and the rules that both releases of the service share. */
import { randomUUID } from "node:crypto";
import { Rejection } from "@quorate/raft";

export type Seat =
  | { status: "free" }
  | { status: "held"; customer: string; code: string; timer: number }
  | { status: "booked"; customer: string; code: string; at: Date };

export interface Booking {
  readonly id: string;
  readonly customer: string;
}

export const HOLD_MS = Number(process.env["HOLD_MS"] ?? 30_000);

export function freeSeats(): Map<string, Seat> {
  const count = Number(process.env["SEATS"] ?? 100);
  return new Map(Array.from({ length: count }, (_, index) => [`S${index + 1}`, { status: "free" }]));
}

/** Returns the code that books the seat. */
export function holdSeat(seats: Map<string, Seat>, { id, customer }: Booking, limit: number, timer: number): string {
  if (seats.get(id)?.status !== "free") throw new Rejection(`${id} is not free`);
  const taken = [...seats.values()].filter((seat) => seat.status !== "free" && seat.customer === customer);
  if (taken.length >= limit) throw new Rejection(`a customer may have at most ${limit} seats`);
  const code = randomUUID();
  seats.set(id, { status: "held", customer, code, timer });
  return code;
}

/** Returns the hold that has become a booking. */
export function bookSeat(seats: Map<string, Seat>, id: string, code: string): { customer: string; timer: number } {
  const seat = seats.get(id);
  if (seat?.status !== "held" || seat.code !== code) throw new Rejection(`${id} is not held with this code`);
  seats.set(id, { status: "booked", customer: seat.customer, code, at: new Date() });
  return seat;
}
