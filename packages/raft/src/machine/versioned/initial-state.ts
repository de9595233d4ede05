/**
 * A machine that can create objects records the state that they start with. A creation then takes a few bytes of the log, whatever the
 * size of `initial`, and a new object has the version of its shard even if the leader's code is newer.
 */
import type { LeaderContext } from "../../runtime/api/executor.js";
import { pendingMigration } from "../../runtime/api/executor.js";
import { decode } from "../values/round-trip.js";
import { StateTree } from "../values/state-tree.js";
import type { Applied } from "./applied.js";
import { type CommandBatch, OWN_BYTES, partBytesOf } from "./command-batch.js";

export class InitialState {
  readonly #applied: Applied;
  readonly #context: LeaderContext;
  /** Recorded bytes that are known to need no update. */
  #checked: Uint8Array | null = null;
  #decoded: { readonly bytes: Uint8Array; readonly tree: StateTree } | null = null;
  #loggedBytes = 0;

  constructor(applied: Applied, context: LeaderContext) {
    this.#applied = applied;
    this.#context = context;
  }

  /** The recorded state, or null if there is none. Commands only read it. */
  get tree(): StateTree | null {
    const { initial: bytes, definition } = this.#applied;
    if (bytes === null) return null;
    if (this.#decoded?.bytes !== bytes)
      this.#decoded = { bytes, tree: new StateTree(decode(definition.codec, bytes) as object, true) };
    return this.#decoded.tree;
  }

  /** This code's state for the present version. One for a later version serves too if only null steps lie between them. */
  get own(): Uint8Array | undefined {
    const { definition, header, initial } = this.#applied;
    const { initials, versioning } = definition;
    let { version } = header;
    while (initial === null && !initials.has(version) && versioning.nullSteps.has(version + 1)) version += 1;
    return initials.get(version)?.whole();
  }

  /** Editing the values of `initial` needs no new version, so each leader compares its own with the recorded one. */
  get isDue(): boolean {
    const applied = this.#applied;
    const { initial } = applied;
    if (applied.isShard ? applied.isPristine : applied.cellOf(undefined)?.isDestroyed !== true) return false;
    if ((initial !== null && initial === this.#checked) || pendingMigration(applied) !== null) return false;
    const { own } = this;
    if (own === undefined || initial === null) return own !== undefined;
    if (applied.obstacleToStart === null && Buffer.compare(own, initial) !== 0) return true;
    this.#checked = initial;
    return false;
  }

  /** Adds the next parts. Call it only if `isDue`, and the whole log is applied. */
  log(batch: CommandBatch): void {
    const own = this.own as Uint8Array;
    do {
      const bytes = own.subarray(this.#loggedBytes, this.#loggedBytes + partBytesOf(this.#context, ""));
      const [isFirst, isLast] = [this.#loggedBytes === 0, this.#loggedBytes + bytes.length === own.length];
      batch.addSteps([{ kind: "put", form: "initial", isFirst, isLast, bytes }]);
      this.#loggedBytes = isLast ? 0 : this.#loggedBytes + bytes.length;
    } while (this.#loggedBytes > 0 && batch.bytes < OWN_BYTES);
  }

  /** Entries were lost, or the version has changed. */
  reset(): void {
    this.#loggedBytes = 0;
  }
}
