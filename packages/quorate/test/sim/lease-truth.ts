/** An independent, minimal model of which leases exist. It follows whichever node applies each log entry first. */
import type { CommittedEntry } from "@quorate/raft";
import type { LeaseRules } from "./lease-rules.js";

export type Act =
  | { readonly act: "grant"; readonly lease: bigint; readonly ttl: number }
  | { readonly act: "renew" | "revoke"; readonly lease: bigint }
  | { readonly act: "expire"; readonly lease: bigint; readonly renewedAt: number };

export class LeaseTruth {
  /** The index of the last renewal, by lease. */
  readonly leases = new Map<bigint, number>();
  /** By index of a renewal: whether the lease existed. */
  readonly renewals = new Map<number, boolean>();
  private readonly rules: LeaseRules;
  private readonly acts = new Map<string, Act>();
  private applied = 0;

  constructor(rules: LeaseRules) {
    this.rules = rules;
  }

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
    const exists = this.leases.has(act.lease);
    if (act.act === "renew") this.renewals.set(index, exists);
    if (act.act === "grant" && !exists) {
      this.leases.set(act.lease, index);
      this.rules.granted(act.lease, act.ttl, index);
    } else if (act.act === "renew" && exists) {
      this.leases.set(act.lease, index);
      this.rules.renewed(act.lease, index);
    } else if (act.act === "expire" && this.leases.get(act.lease) === act.renewedAt) {
      this.rules.expired({ id: act.lease, renewedAt: act.renewedAt }, term);
      this.leases.delete(act.lease);
    } else if (act.act === "revoke") this.leases.delete(act.lease);
  }
}
