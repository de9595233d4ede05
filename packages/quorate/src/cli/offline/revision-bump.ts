/**
 * Raises the revision of a store on its way into a new cluster. Clients may have seen revisions that the data lacks. If the new
 * cluster used them again, fencing tokens would go backwards, and a resumed watch would skip changes.
 *
 * The new revision is part of the snapshot from which the only member starts, so the members that join it never read a clock.
 */
import { Refusal, type StateRewrite } from "@quorate/raft";
import { KvMachine, MAX_BUMPED_REVISION } from "../../store/index.js";

/** Covers the lost writes even if the clock is behind: eleven days at 1,000 writes per second. */
const MIN_INCREASE = 1_000_000_000;

/**
 * The clock keeps a second restore of the same backup ahead of the cluster that the first one created, which can catch up only with
 * more than a million writes per second. While the minimum increase is ahead of the clock, it grows at half that rate instead, so that
 * the clock overtakes it.
 */
function defaultIncrease(machine: KvMachine): number {
  const from = machine.currentRevision;
  // A custom machine's few commands can resemble the store's. Its data must not be replaced with an empty store.
  if (from === 1 && machine.members.size === 0)
    throw new Refusal(
      "the data has no write of the key-value store, so it may belong to a custom state machine: pass --bump-revision 0 to keep it as it is. For a store, pass --bump-revision 1000000000 --mark-compacted",
    );
  const now = Date.now() * 1000;
  const elapsed = Math.max(0, now - from);
  const to = Math.max(from + MIN_INCREASE + Math.floor(elapsed / 2), now);
  if (to > MAX_BUMPED_REVISION)
    throw new Refusal(
      `the revision would rise from ${from} to ${to}, but must not exceed ${MAX_BUMPED_REVISION}: check this machine's clock, or choose an amount with --bump-revision and --mark-compacted`,
    );
  return to - from;
}

export class RevisionBump implements StateRewrite<KvMachine> {
  readonly stateMachine = (): KvMachine => new KvMachine();
  readonly #amount: number | undefined;
  /** The revision before and after the bump. Null until `change` has run. */
  revisions: { readonly from: number; readonly to: number } | null = null;

  /** `amount` is the value of `--bump-revision`, if it was given. */
  constructor(amount?: number) {
    this.#amount = amount;
  }

  change(machine: KvMachine): void {
    const from = machine.currentRevision;
    const amount = this.#amount ?? defaultIncrease(machine);
    if (amount > MAX_BUMPED_REVISION - from)
      throw new Refusal(
        `--bump-revision is ${amount}: the data is at revision ${from}, and the sum must not exceed ${MAX_BUMPED_REVISION}; choose a smaller value`,
      );
    machine.bumpRevision(amount);
    this.revisions = { from, to: machine.currentRevision };
  }

  get lines(): readonly string[] {
    const { revisions } = this;
    return revisions === null
      ? []
      : [`revision bumped from ${revisions.from} to ${revisions.to}; all earlier revisions are compacted`];
  }
}
