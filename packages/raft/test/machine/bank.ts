/** Releases of a bank, in which code that runs on a state of another version gives a wrong balance. */
import { defineMachine } from "../../src/index.js";

export const DEPOSIT = 5;

interface Bank {
  /** In dollars, and since version 3 in cents. */
  balance: number;
  deposits: Set<number>;
  /** Since version 2. */
  notes?: string[];
}

function release(
  version: 1 | 2 | 3,
  { holdAtVersion, isBroken, hasSteps = true }: { holdAtVersion?: number; isBroken?: true; hasSteps?: boolean } = {},
) {
  const unit = (state: Bank): number => (version === 3 && (holdAtVersion === undefined || "isInCents" in state) ? 100 : 1);
  const statement = (state: Bank) => ({ dollars: state.balance / unit(state), deposits: state.deposits.size, version });
  const toCents = (state: Bank): void => {
    Object.assign(state, { balance: state.balance * 100, isInCents: true });
    if (isBroken) throw new Error("a bug in the migration");
  };
  const initial: Bank = { balance: 0, deposits: new Set(), ...(version > 1 && { notes: [] }) };
  const definition = defineMachine({
    version,
    holdAtVersion,
    initial,
    migrations: {
      ...(hasSteps && version > 1 && { 2: (state: Bank) => (state.notes = []) }),
      ...(hasSteps && version > 2 && { 3: toCents }),
    },
    events: {} as { announced: number },
    commands: {
      deposit(state, id: number) {
        state.balance += DEPOSIT * unit(state);
        state.deposits.add(id);
        return statement(state);
      },
      depositLater(_state, id: number, delayMs: number): void {
        this.after(delayMs, "deposit", id);
      },
      announce(state): void {
        this.emit("announced", state.balance);
      },
    },
    queries: { statement, deposits: (state) => [...state.deposits] },
  });
  return Object.assign(definition, { statement });
}

export const dollars = release(1);
/** Its migration only adds a key. */
export const withNotes = release(2);
export const cents = release(3);
export const heldCents = release(3, { holdAtVersion: 2 });
export const brokenCents = release(3, { isBroken: true });
/** Every state has been migrated, so it has no steps. */
export const onlyCents = release(3, { hasSteps: false });
export type Release = typeof dollars;
