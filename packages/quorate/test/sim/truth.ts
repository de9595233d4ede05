/**
 * What the commands of a run do to a store, by a model that is too simple to be wrong in the same way: the events that there ever were, and
 * who may see them. It follows the log as the first node applies it.
 */
import type { CommittedEntry } from "@quorate/raft";
import type { LeaseRules } from "./lease-rules.js";

export const LOCK = "lock";
/** The key that the lock protects. */
export const GUARDED = "r";

export const bytes = (text: string): Uint8Array => Uint8Array.from(text, (letter) => letter.charCodeAt(0));

export type Act =
  | { readonly act: "put"; readonly keys: readonly string[]; readonly value: string; readonly lease: bigint }
  | { readonly act: "delete"; readonly low: string; readonly high: string }
  | { readonly act: "compact"; readonly revision: number }
  | { readonly act: "grant"; readonly lease: bigint; readonly ttl: number }
  | { readonly act: "renew"; readonly lease: bigint }
  | { readonly act: "revoke"; readonly lease: bigint }
  /** Becomes a candidate for the lock. With `rewrites`, a repetition writes the key again. */
  | { readonly act: "candidate"; readonly lease: bigint; readonly rewrites?: true }
  /** Writes its token to what the lock protects, or gives the lock up, if the candidate's key is still the one that it made. */
  | { readonly act: "guarded"; readonly lease: bigint; readonly token: number }
  | { readonly act: "withdraw"; readonly lease: bigint; readonly token: number }
  | { readonly act: "expire"; readonly lease: bigint; readonly renewedAt: number };

export interface TrueEvent {
  readonly revision: number;
  readonly key: string;
  /** Null: the key was deleted. */
  readonly value: string | null;
  /** What the key was before. */
  readonly before: string | null;
}

interface Version {
  readonly value: string;
  readonly created: number;
  readonly lease: bigint;
}

export class Truth {
  readonly events: TrueEvent[] = [];
  revision = 1;
  compacted = -1;
  /** What was wrong with the lock, if anything was. */
  wrongLock: string | null = null;
  /** The index of the last renewal, by lease. */
  readonly leases = new Map<bigint, number>();
  /** By index of a renewal: whether the lease was there. */
  readonly renewals = new Map<number, boolean>();
  /** The leases that have had the lock, in their order. */
  readonly turns: bigint[] = [];
  /** The revisions at which each lease became a candidate. */
  private readonly candidacies = new Map<bigint, Set<number>>();
  /** Told when leases are renewed and expire. */
  rules: LeaseRules | null = null;
  private readonly keys = new Map<string, Version>();
  private readonly acts = new Map<string, Act>();
  private applied = 0;

  /** Remembers what a command means. */
  command(act: Act, command: Uint8Array): Uint8Array {
    this.acts.set(command.join(), act);
    return command;
  }

  follow(entries: readonly CommittedEntry[]): void {
    for (const { index, term, data } of entries) {
      if (index <= this.applied) continue;
      this.applied = index;
      const act = this.acts.get(data.join());
      if (act !== undefined) this.apply(act, index, term);
    }
  }

  private apply(act: Act, index: number, term: number): void {
    if (act.act === "compact") {
      if (act.revision > this.compacted && act.revision <= this.revision) this.compacted = act.revision;
    } else if (act.act === "grant") {
      if (this.leases.has(act.lease)) return;
      this.leases.set(act.lease, index);
      this.rules?.granted(act.lease, act.ttl, index);
    } else if (act.act === "renew") {
      const isThere = this.leases.has(act.lease);
      this.renewals.set(index, isThere);
      if (!isThere) return;
      this.leases.set(act.lease, index);
      this.rules?.renewed(act.lease, index);
    } else if (act.act === "put") this.put(act.keys, act.value, act.lease);
    else if (act.act === "candidate" || act.act === "guarded" || act.act === "withdraw") this.applyLock(act);
    else if (act.act === "delete") this.delete((key) => key >= act.low && key < act.high);
    else {
      if (act.act === "expire") {
        if (this.leases.get(act.lease) !== act.renewedAt) return;
        this.rules?.expired({ id: act.lease, renewedAt: act.renewedAt }, term);
      }
      if (this.leases.delete(act.lease)) this.delete((_key, { lease }) => lease === act.lease);
    }
  }

  /** A candidate's token is the revision at which it became one. So tokens never repeat, and a later candidate has a greater one. */
  checkToken(lease: bigint, token: number): void {
    const revisions = this.candidacies.get(lease) ?? new Set();
    if (revisions.has(token)) return;
    this.wrongLock ??= `lease ${lease} has token ${token} for the lock, and became a candidate at ${[...revisions].join(", ")}`;
  }

  /** The events of some revisions, both ends included. */
  between(first: number, last: number): readonly TrueEvent[] {
    return this.events.slice(this.placeOf(first), this.placeOf(last + 1));
  }

  /** The place of the first event that is not before a revision. */
  private placeOf(revision: number): number {
    let low = 0;
    let high = this.events.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if ((this.events[middle]?.revision ?? 0) < revision) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  private applyLock(act: Extract<Act, { readonly act: "candidate" | "guarded" | "withdraw" }>): void {
    const own = `${LOCK}/${act.lease.toString(16)}`;
    const created = this.keys.get(own)?.created ?? 0;
    if (act.act === "candidate") {
      if ((created !== 0 && act.rewrites !== true) || !this.leases.has(act.lease)) return;
      this.put([own], "", act.lease);
      if (created !== 0) return;
      this.candidacies.set(act.lease, new Set(this.candidacies.get(act.lease)).add(this.revision));
    } else if (created !== act.token) return;
    else if (act.act === "withdraw") this.delete((key) => key === own);
    else {
      if (Number(this.keys.get(GUARDED)?.value ?? 0) > act.token) this.wrongLock ??= "a lock was held by two at once";
      this.put([GUARDED], `${act.token}`, 0n);
    }
  }

  private put(keys: readonly string[], value: string, lease: bigint): void {
    if (lease !== 0n && !this.leases.has(lease)) return;
    this.revision += 1;
    for (const key of keys) {
      const before = this.keys.get(key);
      this.events.push({ revision: this.revision, key, value, before: before?.value ?? null });
      this.keys.set(key, { value, lease, created: before?.created ?? this.revision });
    }
    this.noteTurn();
  }

  /** The oldest candidate has the lock. */
  private noteTurn(): void {
    const candidates = [...this.keys].filter(([key]) => key.startsWith(`${LOCK}/`));
    const [first] = candidates.sort(([, one], [, other]) => one.created - other.created);
    if (first !== undefined && first[1].lease !== this.turns.at(-1)) this.turns.push(first[1].lease);
  }

  private delete(isMeant: (key: string, version: Version) => boolean): void {
    const gone = [...this.keys].filter(([key, version]) => isMeant(key, version)).sort(([a], [b]) => (a < b ? -1 : 1));
    if (gone.length === 0) return;
    this.revision += 1;
    for (const [key, { value }] of gone) {
      this.events.push({ revision: this.revision, key, value: null, before: value });
      this.keys.delete(key);
    }
    this.noteTurn();
  }
}
