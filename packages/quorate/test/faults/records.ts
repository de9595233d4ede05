/** What the workload records and the checks read. Values are unique, so each stored value identifies the call that wrote it. */
import type { Change, StoreError } from "quorate";

/** A change of one key. */
export interface Event {
  readonly revision: number;
  readonly key: string;
  /** Undefined for a deletion. */
  readonly value: string | undefined;
}

/** `resolved`, or the `outcome` of the error. `declined`: compareAndSwap returned null, or delete returned false. */
export type Result = "resolved" | "declined" | StoreError["outcome"];

export type Effect = Pick<Event, "key" | "value">;

export interface Write {
  readonly method: "put" | "delete" | "compareAndSwap" | "transact";
  /** The changes that the call makes, all in one revision. A key is deleted only once, and only while it exists. */
  readonly effects: readonly Effect[];
  /** The value that the call read and depends on. */
  readonly condition?: Effect | undefined;
  readonly result: Result;
  /** The revision that the call returned. */
  readonly revision?: number | undefined;
  readonly message?: string | undefined;
}

/** A call of `lock(name, fn)`. */
export interface LockCall {
  readonly result: Result;
  /** How often `fn` ran. */
  readonly runs: number;
  readonly message?: string | undefined;
}

/** The period from the start of a holder's function until it returned or its signal fired, in ticks of a logical clock. */
export interface Tenure {
  readonly name: string;
  readonly token: number;
  readonly from: number;
  to: number;
  /** How many may hold it at once. Default 1. */
  readonly permits?: number | undefined;
}

/** One loop over `store.watch`. */
export interface Session {
  /** Undefined: the loop starts with a listing. */
  readonly after: number | undefined;
  /** A revision that was acknowledged before the loop started, and that a listing must therefore include. */
  readonly acknowledged: number;
  readonly events: Event[];
}

export interface Watch {
  readonly name: string;
  /** Whether the watch must report changes of this key. */
  readonly covers: (key: string) => boolean;
  readonly sessions: Session[];
}

/** What the calls that are built on the primitives reported. check-recipes.ts reads it. */
export interface Recipes {
  /** Each increment adds its own power of two to one of the counters, so a value shows which increments it includes. */
  readonly increments: {
    readonly key: string;
    readonly by: number;
    readonly result: Result;
    readonly value?: number | undefined;
  }[];
  /** The ticks that the scheduled job ran, with their tokens. */
  readonly ticks: { readonly tick: number; readonly token: number }[];
  /** The logical times at which a function passed to `once` started and ended, and at which a call of `once` resolved. */
  readonly onces: { readonly name: string; readonly event: "started" | "ended" | "resolved"; readonly at: number }[];
  /** The results of `leader` and `observeLeader`. `floor` is a token that had been granted or reported before the read began. */
  readonly leaders: { readonly token: number; readonly floor: number }[];
  /** The contents of a mirror or a scan, and the revision that they must be from, if it is known. */
  readonly views: { readonly revision: number | undefined; readonly entries: readonly Effect[] }[];
}

export interface Records {
  readonly recipes: Recipes;
  readonly writes: Write[];
  readonly lockCalls: LockCall[];
  readonly tenures: Tenure[];
  readonly watches: Watch[];
}

/** Large values are padded with spaces. The records keep the length of the padding instead of the padding itself. */
export function abbreviate(value: string): string {
  const text = value.trimEnd();
  return text === value ? value : `${text}+${value.length - text.length}`;
}

export function eventOf({ revision, key, value }: Change<string>): Event {
  return { revision, key, value: value === undefined ? undefined : abbreviate(value) };
}

export function describeEffect({ key, value }: Effect): string {
  return value === undefined ? `delete ${key}` : `put ${key}=${value}`;
}

export function describeEvent(event: Event | undefined): string {
  return event === undefined ? "nothing" : `${describeEffect(event)} at revision ${event.revision}`;
}
