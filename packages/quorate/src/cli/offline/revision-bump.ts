/**
 * Raises the revision of a store on its way into a new cluster. Clients may have seen revisions that the data lacks. If the new
 * cluster used them again, fencing tokens would go backwards, and a resumed watch would skip changes.
 *
 * The new revision is part of the snapshot from which the only member starts, so the members that join it never read a clock.
 */
import { Refusal, type StateRewrite } from "@quorate/raft";
import { KvMachine, MAX_BUMPED_REVISION } from "../../store/index.js";

/**
 * The new revision is the Unix time in microseconds. An earlier cluster that started at or behind the clock, including another restore
 * of the same backup, can have caught up only with more than a million writes per second. No margin is added: it would put the new
 * cluster ahead of the clock, where a later restore could not know how far it has got.
 */
function defaultIncrease(machine: KvMachine): number {
  const from = machine.currentRevision;
  // A custom machine's few commands can resemble the store's. Its data must not be replaced with an empty store.
  if (from === 1 && machine.members.size === 0)
    throw new Refusal(
      "the data has no write of the key-value store, so it may belong to a custom state machine: pass --bump-revision 0 to keep it as it is. For a store, pass --bump-revision 1000000000 --mark-compacted",
    );
  const to = Date.now() * 1000;
  if (to <= from)
    throw new Refusal(
      `the data is at revision ${from}, which is ahead of this machine's clock (${to} microseconds since 1970), so a safe revision is unknown. Nothing was changed. Correct the clock, or pass --bump-revision 1000000000 --mark-compacted, with a larger amount if clients may have seen a revision above that sum`,
    );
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
