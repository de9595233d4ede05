/** `--bump-revision` and `--mark-compacted` of `restore` and `recover`, as in etcdutl. */
import { Refusal, type StateRewrite } from "@quorate/raft";
import { KvMachine, MAX_BUMPED_REVISION } from "../../store/index.js";

export const NO_BUMP_WARNING =
  "without --bump-revision and --mark-compacted the new cluster may reuse revisions that clients have already seen: fencing tokens go backwards, and watchers such as kube-apiserver miss changes and keep deleted objects. Unless no such client exists, use --bump-revision 1000000000 --mark-compacted (see docs/guides/disaster.md)";

export class RevisionBump implements StateRewrite<KvMachine> {
  readonly stateMachine = (): KvMachine => new KvMachine();
  readonly #amount: number;
  /** The revision before and after the bump. Null until `change` has run. */
  revisions: { readonly from: number; readonly to: number } | null = null;

  constructor(amount: number) {
    this.#amount = amount;
  }

  change(machine: KvMachine): void {
    const from = machine.currentRevision;
    if (this.#amount > MAX_BUMPED_REVISION - from)
      throw new Refusal(
        `--bump-revision is ${this.#amount}: the data is at revision ${from}, and the sum must not exceed ${MAX_BUMPED_REVISION}; choose a smaller value`,
      );
    machine.bumpRevision(this.#amount);
    this.revisions = { from, to: machine.currentRevision };
  }

  get lines(): readonly string[] {
    const { revisions } = this;
    return revisions === null
      ? []
      : [`revision bumped from ${revisions.from} to ${revisions.to}; all earlier revisions are compacted`];
  }
}
