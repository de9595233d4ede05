/**
 * Releases of one state machine, for the simulator to deploy over each other. The state keeps its own accounts, so that an
 * invariant notices a lost or repeated change.
 */
import { randomBytes, randomInt, randomUUID } from "node:crypto";
import { defineMachine, Rejection } from "../../../src/index.js";

export const SEATS = 12;
export const RECENT = 3;
export const PRICE = 5;
export const broken = { attempts: 0 };
/** The lowest value allowed, so that the state takes several entries, and one command can exceed it. */
export const MAX_ENTRY_BYTES = 1024;

interface Seat {
  customer: number;
  code?: string;
  at?: Date;
}

export interface BoxOffice {
  /** Differs between the releases' `initial`. */
  edition: string;
  tickets: number;
  /** The price of all tickets: in dollars, and since version 3 in cents. */
  takings: number;
  /** The last tickets, and how many have followed each. Every ticket changes and moves containers that earlier ones created. */
  recent: { ticket: number; followers: number }[];
  seats: Map<number, Seat>;
  booked: number;
  released: number;
  /** Since version 2. */
  reminders?: Reminders;
  /** Since version 3. */
  prices?: number[];
  /** Since version 5. */
  limits?: { bytes: number };
}

interface Reminders {
  pending: Map<string, { timer: number; due: number }>;
  fired: number;
  canceled: number;
  /** What commands and migrations found wrong. */
  mistakes: string[];
}

function initial(edition: string): BoxOffice {
  return { edition, tickets: 0, takings: 0, recent: [], seats: new Map(), booked: 0, released: 0 };
}

function noReminders(): Reminders {
  return { pending: new Map(), fired: 0, canceled: 0, mistakes: [] };
}

function remindersOf({ reminders }: BoxOffice): Reminders {
  if (reminders === undefined) throw new Rejection("there are no reminders before version 2");
  return reminders;
}

function take(state: BoxOffice, seat: number, booking: Seat): void {
  // Counted first, so that the rejection has a change to discard.
  state.booked += 1;
  if (state.seats.has(seat)) throw new Rejection("taken", { by: state.seats.get(seat)?.customer });
  state.seats.set(seat, booking);
}

const deterministic = {
  ticket(state: BoxOffice): number {
    state.tickets += 1;
    state.takings += PRICE;
    for (const earlier of state.recent) earlier.followers += 1;
    if (state.recent.push({ ticket: state.tickets, followers: 0 }) > RECENT) state.recent.shift();
    return state.tickets;
  },
  book: (state: BoxOffice, seat: number, customer: number): void => take(state, seat, { customer }),
  release(state: BoxOffice, seat: number): void {
    if (!state.seats.delete(seat)) throw new Rejection("free");
    state.released += 1;
  },
};

export const version1 = defineMachine({ version: 1, initial: initial("first"), commands: deterministic });

function initialOf(version: number): BoxOffice {
  return {
    ...initial(`edition ${version}`),
    reminders: noReminders(),
    ...(version >= 3 && { prices: [1] }),
    ...(version >= 5 && { limits: { bytes: MAX_ENTRY_BYTES } }),
  };
}

interface Variant {
  readonly holdAtVersion?: number;
  readonly hasHeldInitial?: true;
  readonly isBroken?: true;
  /** The steps up to this version have been deleted. */
  readonly oldest?: number;
}

/** Version 3 changes the rule for booking codes and the unit of the takings. Its migration is too large for one entry. */
function laterVersion(version: 2 | 3 | 4 | 5, { holdAtVersion, isBroken, hasHeldInitial, oldest = 1 }: Variant = {}) {
  const steps: Record<number, ((state: BoxOffice) => void) | null> = {
    2(state) {
      state.reminders = noReminders();
      state.edition = `migrated on ${new Date().toISOString()}`;
    },
    3(state) {
      if (state.prices !== undefined) state.reminders?.mistakes.push("the migration ran twice");
      state.prices = Array.from({ length: 60 }, () => Math.random());
      state.takings *= 100;
      if (!isBroken) return;
      broken.attempts += 1;
      throw new Error("a bug in the migration");
    },
    4: null,
    5: (state) => (state.limits = { bytes: MAX_ENTRY_BYTES }),
  };
  return defineMachine({
    version,
    holdAtVersion,
    initial: initialOf(version),
    heldInitial: hasHeldInitial && initialOf(holdAtVersion ?? version),
    migrations: Object.fromEntries(Object.entries(steps).filter(([step]) => Number(step) > oldest && Number(step) <= version)),
    events: {} as { reminded: number },
    commands: {
      ...deterministic,
      ticket(state) {
        // Only the held release expects to find an older state.
        const isInCents = holdAtVersion === undefined ? version >= 3 : this.version >= 3;
        if (version >= 5 && holdAtVersion === undefined && state.limits === undefined)
          state.reminders?.mistakes.push("code of version 5 ran without its limits");
        if (isInCents) state.takings += 99 * PRICE;
        return deterministic.ticket(state);
      },
      book(state, seat: number, customer: number) {
        if (this.version > version) state.reminders?.mistakes.push(`code of version ${version} ran on a later state`);
        const code = version === 2 ? randomBytes(3).toString("hex") : `${randomInt(1000)}-${Math.round(performance.now())}`;
        take(state, seat, { customer, code, at: new Date() });
        return code;
      },
      remind(state, maxDelayMs: number) {
        const { pending } = remindersOf(state);
        if (pending.size >= 8) throw new Rejection("too many reminders");
        const [id, delayMs] = [randomUUID().slice(0, 13), Math.floor(Math.random() * maxDelayMs)];
        pending.set(id, { due: Date.now() + delayMs, timer: this.after(delayMs, "fire", id) });
      },
      fire(state, id: string) {
        const reminders = remindersOf(state);
        if (this.version < Math.min(3, holdAtVersion ?? version))
          reminders.mistakes.push(`reminder ${id} fired before the migration`);
        const due = reminders.pending.get(id)?.due;
        if (due === undefined) reminders.mistakes.push(`reminder ${id} fired twice, or after it was canceled`);
        else if (Date.now() < due) reminders.mistakes.push(`reminder ${id} fired early`);
        reminders.pending.delete(id);
        reminders.fired += 1;
        this.emit("reminded", reminders.fired);
      },
      cancel(state) {
        const reminders = remindersOf(state);
        const [oldest] = reminders.pending;
        if (oldest === undefined) throw new Rejection("no reminder");
        const [id, { timer }] = oldest;
        if (!this.cancelTimer(timer) || this.cancelTimer(timer)) reminders.mistakes.push(`timer ${timer} was not canceled once`);
        reminders.pending.delete(id);
        reminders.canceled += 1;
      },
      /** Its entry may just fit. */
      echo: (_state, bytes: number) => "x".repeat(bytes),
      /** Fails after it has made changes: it throws, or its changes are too large. */
      fail(state, bytes: number) {
        state.booked += 1;
        this.after(0, "fire", "of a failed command");
        if (bytes === 0) throw new TypeError("a bug");
        state.edition = "x".repeat(bytes);
      },
    },
  });
}

export const version2 = laterVersion(2);
export const version3Held = laterVersion(3, { holdAtVersion: 2 });
export const version3Broken = laterVersion(3, { isBroken: true });
export const version3 = laterVersion(3);
/** Its step is null. */
export const version4 = laterVersion(4);
/** These add a key, and have deleted the migrations to versions 2 and 3. */
export const version5Held = laterVersion(5, { holdAtVersion: 4, hasHeldInitial: true, oldest: 3 });
export const version5 = laterVersion(5, { oldest: 3 });
