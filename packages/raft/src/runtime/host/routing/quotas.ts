/** The limits on pending routed calls. A host has one set for the calls that it makes, and one for those that it serves. */
import { invariant } from "../../../core/invariants.js";
import type { RaftError } from "../../api/errors.js";
import type { NodeOptions } from "../../api/options.js";
import { notExecuted } from "../../group/outcomes.js";

/** What one holder, or all of them together, have pending. */
interface Usage {
  calls: number;
  watches: number;
  bytes: number;
}

const OPTIONS = { calls: "maxPendingProposals", watches: "maxPendingReads", bytes: "maxPendingBytes" } as const;

/**
 * A holder is a group or a peer. It may use only as much as remains free of twice the limit. Alone, it therefore gets the whole limit,
 * and a group without a quorum cannot take the capacity that the other groups need.
 */
export class Quotas<Holder> {
  readonly #limits: Usage;
  readonly #total: Usage = { calls: 0, watches: 0, bytes: 0 };
  readonly #held = new Map<Holder, Usage>();

  constructor(options: NodeOptions, factor: number) {
    const limitOf = (what: keyof Usage): number => factor * options[OPTIONS[what]];
    this.#limits = { calls: limitOf("calls"), watches: limitOf("watches"), bytes: limitOf("bytes") };
  }

  /** The reason to refuse one more call or watch, or null. */
  refusal(holder: Holder, what: "calls" | "watches"): RaftError | null {
    return this.#refusal(holder, what) ?? this.#refusal(holder, "bytes");
  }

  #refusal(holder: Holder, what: keyof Usage): RaftError | null {
    const total = this.#total[what];
    if (total < this.#limits[what] || (this.#held.get(holder)?.[what] ?? 0) < 2 * this.#limits[what] - total) return null;
    const pending = what === "bytes" ? "bytes of routed calls" : `routed ${what}`;
    return notExecuted("overloaded", `${total} ${pending} are already pending (${OPTIONS[what]}): try again shortly`);
  }

  /** Counts a call with `sign` 1 when it begins, and with -1 when it ends. */
  count(holder: Holder, what: "calls" | "watches", bytes: number, sign: 1 | -1): void {
    let held = this.#held.get(holder);
    if (held === undefined) {
      held = { calls: 0, watches: 0, bytes: 0 };
      this.#held.set(holder, held);
    }
    add(held, what, bytes, sign);
    invariant(held[what] >= 0 && held.bytes >= 0, "a quota releases only what it holds", what);
    add(this.#total, what, bytes, sign);
    if (held.calls + held.watches === 0) this.#held.delete(holder);
  }
}

function add(usage: Usage, what: "calls" | "watches", bytes: number, sign: 1 | -1): void {
  usage[what] += sign;
  usage.bytes += sign * bytes;
}
