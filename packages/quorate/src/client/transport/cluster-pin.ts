/**
 * Decides which cluster a client uses if its endpoints belong to several, as they do when a backup was restored beside members that
 * still run. The promise is that a client does not alternate between two histories. These rules keep it:
 *
 * 1. Calls go to one cluster, the *pin*, and never to a connection that has reported another ID.
 * 2. If two clusters have a leader at the same time, other clients may have chosen differently. That is a *conflict*, which lasts
 *    until only one of them has had a leader in the last ten seconds. A conflict with the pinned cluster begins only when that
 *    cluster reports a leader after the other one has appeared, because a proxy may have switched since its previous response.
 * 3. Without a conflict, the pin moves to a cluster that has a leader once no connection to the pinned cluster remains, or that
 *    cluster has had no leader for ten seconds. An election is shorter. A cluster in which this client has never seen a leader gets
 *    only about a second.
 * 4. An endpoint that denies `Status`, or does not implement it, is used without a check. One whose `Status` fails, or takes more
 *    than two seconds, is used only while no member of the pinned cluster is connected.
 * 5. Such an endpoint, and one of another cluster, is asked again every second. The latter is also redialed periodically, in case a
 *    load balancer chose that member.
 *
 * Everything here is a pure function of the state, the endpoints' views and the time. http2/cluster-check.ts does the I/O.
 */

export const PATIENCE_MS = 10_000;
/** A cluster that was pinned without a leader gets only enough time to be asked again. */
const PROVISIONAL_MS = 500;
/** An older response is no evidence that its cluster still has a leader. */
const FRESH_MS = 2000;
/** A longer time between two steps is a pause of this process, during which no cluster could show its leader. */
const MAX_STEP_MS = 1500;
/** How long the choice of a cluster waits for the other endpoints after the first response. */
export const GATHER_MS = 100;
/** A server that rejects a token that another one accepts probably belongs to another cluster, so its login is worth a longer wait. */
const GATHER_LOGINS_MS = 3000;

/** What is known about an endpoint that is connected or being dialed. */
export type View = { readonly address: string } & Identity;

export type Identity =
  | { readonly is: "dialing" | "asking" | "loggingIn" }
  /** The server could not tell its ID, but may do so later. */
  | { readonly is: "failed" }
  /** The server, or a proxy in front of it, does not tell its ID. */
  | { readonly is: "anonymous" }
  /** `ledAt` is the time of the latest response, or null unless that response named a leader. */
  | { readonly is: "member"; readonly id: bigint; readonly ledAt: number | null };

interface Side {
  /** How much longer the cluster counts without a leader. The time runs only while there are several sides. */
  readonly leftMs: number;
  readonly addresses: readonly string[];
}

export interface Pinning {
  readonly pin: bigint | null;
  /** The clusters that have recently had a leader, by ID. */
  readonly sides: ReadonlyMap<bigint, Side>;
  /** When a cluster with a leader was last added to `sides`. */
  readonly appearedAt: number;
  readonly isConflict: boolean;
  /** Set while a cluster could be pinned, but other endpoints have yet to respond. */
  readonly gatheringSince: number | null;
  readonly at: number;
}

export const UNPINNED: Pinning = { pin: null, sides: new Map(), appearedAt: 0, isConflict: false, gatheringSince: null, at: 0 };

export function advance(state: Pinning, views: readonly View[], now: number): Pinning {
  const members = views.filter((view) => view.is === "member");
  const addressesOf = (id: bigint): string[] => members.filter((each) => each.id === id).map(({ address }) => address);
  const leading = new Set(members.filter(({ ledAt }) => ledAt !== null && now - ledAt <= FRESH_MS).map(({ id }) => id));
  const elapsedMs = state.sides.size > 1 ? Math.min(now - state.at, MAX_STEP_MS) : 0;
  const sides = new Map<bigint, Side>();
  for (const [id, side] of state.sides) if (side.leftMs > elapsedMs) sides.set(id, { ...side, leftMs: side.leftMs - elapsedMs });
  for (const id of leading) sides.set(id, { leftMs: PATIENCE_MS, addresses: addressesOf(id) });

  const { pin } = state;
  const appearedAt = [...leading].every((id) => state.sides.has(id)) ? state.appearedAt : now;
  const isPinConfirmed = members.some(({ id, ledAt }) => id === pin && ledAt !== null && ledAt >= appearedAt);
  const contenders = [...leading].filter((id) => id !== pin || isPinConfirmed);
  const isConflict = sides.size > 1 && (state.isConflict || contenders.length > 1);
  const kept = { pin, sides, appearedAt, isConflict, gatheringSince: null, at: now };
  if (isConflict || (pin !== null && sides.has(pin) && addressesOf(pin).length > 0)) return kept;

  const led = members.find(({ id, ledAt }) => id !== pin && ledAt !== null && sides.has(id));
  const chosen = led ?? (pin === null ? members[0] : undefined);
  if (chosen === undefined) return kept;
  const gatheringSince = state.gatheringSince ?? now;
  if (views.some(({ is }) => now - gatheringSince < waitMsFor(is))) return { ...kept, gatheringSince };
  if (pin !== null) sides.delete(pin);
  if (!sides.has(chosen.id)) sides.set(chosen.id, { leftMs: PROVISIONAL_MS, addresses: addressesOf(chosen.id) });
  return { ...kept, pin: chosen.id };
}

function waitMsFor(is: View["is"]): number {
  if (is === "loggingIn") return GATHER_LOGINS_MS;
  return is === "dialing" || is === "asking" ? GATHER_MS : 0;
}

/** Whether a response is due that may admit an endpoint. */
export function isPending({ gatheringSince }: Pinning, views: readonly View[]): boolean {
  return gatheringSince !== null || views.some(({ is }) => is === "asking" || is === "loggingIn");
}

/** Whether calls may use this endpoint. During a conflict, that concerns only renewals, releases and watches. */
export function admits(state: Pinning, views: readonly View[], view: View): boolean {
  const isPinned = (each: View): boolean => each.is === "member" && each.id === state.pin;
  if (view.is === "member" || state.isConflict) return isPinned(view);
  if (view.is === "anonymous") return true;
  // Whether the pinned cluster has a leader does not matter, or every election would let calls through.
  return view.is === "failed" && !views.some(isPinned) && !isPending(state, views);
}

/** Whether an endpoint must be asked again. A client whose endpoints agree asks each connection only once. */
export function isInDoubt({ pin, sides }: Pinning, view: View): boolean {
  if (view.is !== "member") return view.is === "failed";
  return view.id !== pin || sides.size > 1 || sides.get(pin)?.leftMs !== PATIENCE_MS;
}

/** Why new calls are refused, or null if they are not. */
export function describeConflict({ isConflict, sides }: Pinning): string | null {
  if (!isConflict) return null;
  const clusters = Array.from(sides, ([id, { addresses }]) => `cluster ${id.toString(16)} at ${addresses.join(", ")}`);
  return `the endpoints belong to different clusters that each have a leader (${clusters.join("; ")}): stop the members of the wrong cluster, or remove their endpoints`;
}
